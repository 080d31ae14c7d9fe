/** Problems of files, agents, triggers and coordinators: each appears, is resolved as its hint says, and clears. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { atEnd } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import type { CliResult } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import {
  commandsIn,
  followHint,
  problemAppears,
  problemClears,
  runHint,
  shownProblems,
} from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { startInstallation } from "../support/installation.js";
import { runProgram } from "../support/program.js";
import { DAY_MS } from "../support/tls.js";
import { runToEnd as run } from "../support/run-to-end.js";
import { until } from "../support/until.js";

const CLUSTERS = `clusters:
  open: {type: tcp, pass_without_checks: true, triggers: [{name: sync, on: [primary], do: [{type: shell, retries: 0, commands: [cat FOLDER/ready]}]}]}
`;
const CACHE = '  cache: {type: tcp, pass_without_checks: true, nodes: ["127.0.0.1:1"]}\n';

longTest(
  "the problems of one installation clear when their hints are followed",
  { concurrency: true },
  async (t) => {
    const { tls, tier, member, startAgent } = await startInstallation(t, CLUSTERS);
    await tier.settled();
    const original = readFileSync(member.file, "utf8");
    const edit = (clusters: string): void =>
      writeFileSync(member.file, original.replace("clusters:\n", `clusters:\n${clusters}`));
    const reload = (): Promise<CliResult> =>
      run("duck-coordinator", ["reload", "-c", member.file, "--pid", String(member.program().pid)]);
    const clusters = async (): Promise<string> =>
      (await succeed(tier, "clusters", "list", "-o", "name")).trim().split("\n").sort().join();
    const agentStatus = async (id: string): Promise<string> =>
      (await run("duck-agent", ["status", "-c", join(tier.folder, `${id}.yaml`)])).out;

    const coordinatorFile = t.test("a coordinator's file", { concurrency: false }, async (file) => {
      await file.test("an edit needs a reload", async () => {
        edit(CACHE);
        await followHint(tier, /c1: .*needs a reload/, { run });
        assert.match(await clusters(), /cache/);
      });

      await file.test(
        "a restored file: the first choice keeps the cluster, also through later edits",
        async () => {
          edit("");
          await problemAppears(tier, /a reload would fail.*removes cluster "cache"/);
          assert.equal((await reload()).code, 2);
          const { hint } = await problemAppears(
            tier,
            /rejected.*removes cluster "cache" with 1 node \(1 in rotation\)/,
          );
          assert.match(hint, /^To keep .* To delete .*--yes/);

          await runHint(tier, commandsIn(hint)[0] ?? "", { run });

          await problemClears(tier, /c1: /);
          edit("  later: {type: tcp}\n");
          assert.equal((await reload()).code, 0);
          assert.equal(await clusters(), "cache,later,open");
        },
      );

      await file.test("a conflict: the hint keeps the running setting", async () => {
        const applied = join(tier.folder, "applied.yaml");
        writeFileSync(
          applied,
          (await succeed(tier, "config", "show")).replace(/later: \{ ?type: tcp/, "later: {type: http"),
        );
        await succeed(tier, "config", "apply", applied);
        edit("  later: {type: grpc}\n");
        await reload();

        await followHint(tier, /c1: .*changed both/, { only: /--keep/, run });

        assert.match(await succeed(tier, "config", "show"), /later: \{ ?type: http/);
      });

      await file.test("a rejected file shows its current error, and the second choice deletes", async () => {
        edit("  later: {type: grcp}\n");
        await reload();
        await problemAppears(tier, /rejected.*grcp/);
        const invalid = await run("duck-coordinator", ["status", "-c", member.file]);
        assert.match(invalid.out, /^c1 is running [^]*rejected.*grcp/);
        assert.equal(invalid.code, 2);

        edit(`${CACHE}  later: {type: grpc, nodez: []}\n`);
        await problemAppears(tier, /rejected.*nodez/);
        const fix = (): void => edit(`${CACHE}  later: {type: grpc}\n`);
        await followHint(tier, /c1: .*rejected/, { before: fix });
        await followHint(tier, /c1: .*needs a reload/, { run });

        edit("  later: {type: grpc}\n");
        await followHint(tier, /removes cluster "cache"/, { only: /--yes/, run });
        assert.equal(await clusters(), "later,open");
      });

      await file.test("a conflict: the last choice of the hint applies the file", async () => {
        edit("  later: {type: redis}\n");
        await reload();

        await followHint(tier, /c1: .*changed both/, { only: /config apply/ });

        await problemClears(tier, /c1: /);
        assert.match(await succeed(tier, "config", "show"), /later: \{ ?type: redis/);
      });
    });

    const agentReports = t.test(
      "an agent's reports follow their causes, and end with its connection",
      async () => {
        const [file, targets] = [join(tier.folder, "a1.yaml"), join(tier.folder, "targets.json")];
        writeFileSync(targets, "not JSON");
        const port = await freePort();
        const agent = await startAgent("a1", {
          nodes: [{ cluster: "typo", addr: "127.0.0.1:2" }],
          sources: [{ type: "file", path: targets, cluster: "open" }],
          consul_api: port,
        });
        await problemAppears(tier, /a1: .*targets\.json/);
        assert.match(await agentStatus("a1"), /warning: .*targets\.json/);
        writeFileSync(targets, "[]");
        await problemClears(tier, /a1: .*targets\.json/);

        const settings = readFileSync(file, "utf8");
        await followHint(tier, /a1: .*no cluster "typo"/, {
          after: async () => {
            writeFileSync(file, settings.replace("typo", "open"));
            const before = async () => assert.match(await agentStatus("a1"), /warning: .*needs a reload/);
            await followHint(tier, /a1: .*needs a reload/, { before, run });
          },
        });

        await fetch(`http://127.0.0.1:${port}/v1/agent/service/register`, { method: "PUT", body: "{}" });
        await problemAppears(tier, /a1: The Consul API/);
        writeFileSync(file, settings.replace('"nodes"', '"nodez"'));
        const invalid = await run("duck-agent", ["status", "-c", file]);
        assert.match(invalid.out, /^agent +a1, [^]*warning: .*nodez[^]* connected /);
        assert.equal(invalid.code, 2);
        agent.signal("SIGHUP");
        await problemAppears(tier, /a1: .*rejected.*nodez/);
        await agent.kill();
        assert.match((await run("duck-agent", ["status", "-c", file])).err, /nodez/);
        const { hint } = await problemAppears(tier, /a1: .*disconnected/);
        assert.match(hint, /^Start the agent .* delete the agent and its 1 node: /);
        assert.equal((await shownProblems(tier))?.filter(({ subject }) => subject === "agent a1").length, 1);

        writeFileSync(file, settings.replace("typo", "open"));
        const restarted = runProgram("duck-agent", ["-c", file]);
        atEnd(t, () => restarted.kill());
        await problemClears(tier, /a1: /);
        assert.doesNotMatch(await agentStatus("a1"), /warning/);
      },
    );

    const lostAgent = t.test("a lost agent leaves no pending nodes behind, and can be removed", async () => {
      const agent = await startAgent("a2", { nodes: [{ cluster: "typo", addr: "127.0.0.1:3" }] });
      await problemAppears(tier, /a2: .*no cluster "typo"/);

      await agent.kill();

      await problemClears(tier, /a2: .*no cluster/);
      await followHint(tier, /a2: .*disconnected/, { only: /^duckctl/ });
    });

    const trigger = t.test("a failed trigger is run again", async () => {
      await succeed(tier, "triggers", "run", "open", "sync");

      await followHint(tier, /trigger open\/sync: Run .* failed/, {
        before: () => writeFileSync(join(tier.folder, "ready"), ""),
      });

      await until(
        async () => /succeeded/.test(await succeed(tier, "triggers", "runs", "open", "sync")),
        "a successful run",
      );
    });

    const certificate = t.test("an agent's expiring certificate is renewed", async () => {
      const files = await tls.issue("agent", "a3", {
        wallMs: Date.now() - 9 * DAY_MS,
        lifetimeMs: 10 * DAY_MS,
      });
      const dir = join(tier.folder, "ca");
      mkdirSync(dir);
      writeFileSync(join(dir, "ca.crt"), tls.ca);
      writeFileSync(join(dir, "ca.key"), tls.caKey, { mode: 0o600 });
      const own = {
        ca: join(dir, "ca.crt"),
        cert: join(dir, "agent-a3.crt"),
        key: join(dir, "agent-a3.key"),
      };
      for (const part of ["cert", "key"] as const) copyFileSync(files[part], own[part]);
      await startAgent("a3", { tls: own });
      const { hint } = await problemAppears(tier, /a3: The certificate .* expires/);

      await runHint({ duckctl: (...args) => tier.duckctl(...args, "--dir", dir) }, hint);

      await problemClears(tier, /a3: /);
    });

    const taken = t.test("of two agents that declare one node, either can give it up", async () => {
      const nodes = [{ cluster: "open", addr: "127.0.0.1:7" }];
      const owner = await startAgent("a4", { nodes });
      await until(async () => (await succeed(tier, "nodes", "list")).includes("127.0.0.1:7"), "a4's node");
      await startAgent("a5", { nodes });
      await problemAppears(tier, /a5: .*which agent "a4" has already declared/);

      const file = join(tier.folder, "a4.yaml");
      writeFileSync(file, readFileSync(file, "utf8").replace(JSON.stringify(nodes), "[]"));
      owner.signal("SIGHUP");

      await problemClears(tier, /a[45]: /);
      await until(
        async () => /^a5 +connected .* 1 /m.test(await succeed(tier, "agents", "list")),
        "a5's node",
      );
    });

    const notCertified = t.test("a new certificate adds a cluster, and keeps the limit", async () => {
      const dir = join(tier.folder, "limited");
      mkdirSync(dir);
      writeFileSync(join(dir, "ca.crt"), tls.ca);
      writeFileSync(join(dir, "ca.key"), tls.caKey, { mode: 0o600 });
      const duckctl = (...args: readonly string[]) => tier.duckctl(...args, "--dir", dir);
      const issue = (...flags: readonly string[]) =>
        succeed({ duckctl }, "tls", "issue", "agent", "a6", "--cluster", "shop", ...flags);
      await issue();
      const own = {
        ca: join(dir, "ca.crt"),
        cert: join(dir, "agent-a6.crt"),
        key: join(dir, "agent-a6.key"),
      };
      const agent = await startAgent("a6", { tls: own, nodes: [{ cluster: "open", addr: "127.0.0.1:8" }] });
      const follow = async (): Promise<void> => {
        const { hint } = await problemAppears(tier, /a6: .*does not cover cluster "open"/);
        await runHint({ duckctl }, hint);
        await problemClears(tier, /a6: |127\.0\.0\.1:8\b/);
        await until(
          async () => /127\.0\.0\.1:8 +healthy/.test(await succeed(tier, "nodes", "list")),
          "a6's node",
        );
      };

      await follow();
      // The certificate loses the cluster in which the agent has a node.
      await issue("--replace");
      agent.signal("SIGHUP");
      await follow();

      const shown = await succeed(tier, "tls", "show", own.cert);
      for (const cluster of [/open/, /shop/]) assert.match(shown, cluster);
    });

    await Promise.all([coordinatorFile, agentReports, lostAgent, trigger, certificate, taken, notCertified]);
    await problemClears(tier);
  },
);

longTest("missing coordinators are started or removed as the hints say", async (t) => {
  const tier = await startCoordinatorTier(t, { yaml: "clusters: {web: {type: tcp}}" });
  await tier.settled();
  const leader = await tier.leader();
  const [first, second] = tier.members.filter((member) => member !== leader);
  assert.ok(first !== undefined && second !== undefined);
  const operator = (answer: string) => ({
    duckctl: (...args: readonly string[]) =>
      runDuckctl(args, { env: { DUCK_SERVER: leader.grpc }, prompt: async () => answer }),
  });

  // A stalled coordinator keeps its connection, but cannot withdraw its report.
  const text = readFileSync(first.file, "utf8");
  writeFileSync(first.file, text.replace("tcp", "tpc"));
  await problemAppears(operator(""), /tpc/);
  first.program().signal("SIGSTOP");
  writeFileSync(first.file, text);
  await problemClears(operator(""), /tpc/);

  await Promise.all([first.program().kill(), second.program().kill()]);
  const noLeader = await problemAppears(operator(""), /No leader.*a quorum needs 2/);
  assert.match(noLeader.hint, /^(Start the unreachable|Try again)/);
  await first.start();
  await problemClears(operator(""), /No leader/);

  const { hint } = await followHint(
    operator(second.id),
    new RegExp(`^coordinators: ${second.id} [^,]*unreachable[^,]*$`),
    { only: /^duckctl/ },
  );
  assert.match(hint, /^Start duck-coordinator .* permanently/);

  await followHint(operator(first.id), /2 voting coordinators tolerate no more/, {
    only: /remove/,
    fill: { ID: first.id },
  });
  await problemClears(operator(""));
});
