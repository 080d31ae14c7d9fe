/** Hints that ask the operator to repair, start or wait for something, each followed to a clean status. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe } from "node:test";
import { Redis } from "ioredis";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { followHint, problemAppears, problemClears, runHint } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { startProblemTier } from "../support/problem-tier.js";
import { send, start } from "../support/readiness.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const INFO = "type: info, every: 100ms, timeout: 5s";

// These tests mostly wait for timers.
void describe("cluster hints", { concurrency: true }, () => {
  longTest("a check that is locked out gets the new password", async (t) => {
    const redis = await start(t);
    const yaml = (login = ""): string =>
      `clusters: {cache: {type: redis, nodes: ["${redis.addr}"], health_checks: [{${INFO}, ${login}}]}}`;
    const tier = await startProblemTier(t, yaml());
    await problemClears(tier);

    const admin = new Redis(redis.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());
    await admin.config("SET", "requirepass", "secret");
    await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");

    await followHint(tier, /is inconclusive, so the node stays healthy/, {
      after: (output) => {
        assert.match(output, /NOAUTH/);
        return tier.apply(yaml("password: secret"));
      },
    });
    await problemClears(tier);
  });

  longTest("a cluster whose nodes are all down gets one started, and then the other", async (t) => {
    const ports = [await freePort(), await freePort()];
    const nodes = JSON.stringify(ports.map((port) => `127.0.0.1:${port}`));
    const checks = "[{type: http, every: 100ms, timeout: 5s}]";
    const tier = await startProblemTier(
      t,
      `clusters: {web: {type: http, nodes: ${nodes}, health_checks: ${checks}}}`,
    );
    const startNode = (at: number) => async (output: string) => {
      assert.match(output, /refused/);
      const web = await startWebServer(ports[at]);
      atEnd(t, () => web.stop());
    };
    await problemAppears(tier, /2 nodes are down/);

    await followHint(tier, /No nodes in rotation/, { after: startNode(0) });
    await followHint(tier, /^node web.*down/, { after: startNode(1) });

    await problemClears(tier);
  });

  longTest("a drain continues when an eligible replica starts on another host", async (t) => {
    const primary = await start(t);
    const replica = await start(t, { replicaof: `127.0.0.1 ${primary.port}` });
    const tier = await startProblemTier(t, `clusters: {cache: {type: redis, health_checks: [{${INFO}}]}}`);
    for (const [id, { addr }] of Object.entries({ first: primary, second: replica }))
      startTestAgent(t, tier, `agent: {id: ${id}, nodes: [{cluster: cache, addr: "${addr}"}]}`);
    await tier.eventually(
      ["nodes", "list"],
      ({ out }) => out.match(/ healthy .*(primary|replica)/g)?.length === 2,
    );
    await send(replica, "CONFIG", "SET", "replica-priority", "0");
    await tier.duckctl("agents", "drain", "first", "--within", "1ms");

    assert.match((await problemAppears(tier, /Cannot drain the host/)).hint, /^Start or enable a replica/);
    await replica.kill("SIGKILL");
    const eligible = await start(t, { replicaof: `127.0.0.1 ${primary.port}` }, { port: replica.port });

    await problemClears(tier);
    assert.equal(await send(eligible, "SET", "key", "1"), "OK");
  });

  longTest("a dead primary that saves its data is restarted instead of replaced", async (t) => {
    const [saving, dir] = [{ appendonly: "yes", appendfsync: "always" }, await temporaryFolder(t)];
    const primary = await start(t, saving, { dir });
    const replica = await start(t, { replicaof: `127.0.0.1 ${primary.port}` });
    const nodes = JSON.stringify([primary.addr, replica.addr]);
    const tier = await startProblemTier(
      t,
      `clusters: {cache: {type: redis, nodes: ${nodes}, health_checks: [{${INFO}, require_role: primary}]}}`,
    );
    await send(primary, "SET", "key", "1");
    await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
    await primary.kill("SIGKILL");

    await until(async () => {
      const { hint } = await problemAppears(tier, /No (healthy primary|primary is available)/);
      return hint.includes("Or restart the primary, but only if it saves its data");
    }, "the primary is known to be dead");
    const restarted = await start(t, saving, { dir, port: primary.port });

    await problemClears(tier);
    assert.equal(await send(restarted, "INCR", "key"), "2");
  });

  longTest("a hung primary that responds again stays the primary", async (t) => {
    const primary = await start(t);
    const replica = await start(t, { replicaof: `127.0.0.1 ${primary.port}` });
    const nodes = JSON.stringify([primary.addr, replica.addr]);
    const checks = "[{type: info, every: 100ms, timeout: 1s, require_role: primary}]";
    const tier = await startProblemTier(
      t,
      `clusters: {cache: {type: redis, nodes: ${nodes}, health_checks: ${checks}}}`,
    );
    await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
    await primary.kill("SIGSTOP");

    const { hint } = await problemAppears(tier, /No (healthy primary|primary is available)/);
    assert.match(hint, /^Restore the connection/);
    await primary.kill("SIGCONT");

    await problemClears(tier);
    assert.equal(await send(primary, "SET", "key", "1"), "OK");
  });

  longTest("a run that keeps failing succeeds by itself once its cause is fixed", async (t) => {
    const action = "{type: shell, retries: 20, commands: [cat FOLDER/ready]}";
    const tier = await startProblemTier(
      t,
      `clusters: {web: {type: tcp, triggers: [{name: sync, on: [primary], do: [${action}]}]}}`,
    );
    await succeed(tier, "triggers", "run", "web", "sync");

    await followHint(tier, /keeps failing/, {
      after: (output) => {
        assert.match(output, /ready/);
        return writeFile(join(tier.folder, "ready"), "");
      },
    });

    assert.match(await succeed(tier, "triggers", "runs", "web", "sync"), /succeeded/);
  });

  longTest("a pool shows a starting server, and grows past max_per_agent with another agent", async (t) => {
    const checks = "health_checks: [{type: tcp, every: 100ms, timeout: 5s}]";
    const pool = "min_active_nodes: 2, pool: {start: serve, max_per_agent: 1}";
    const tier = await startProblemTier(t, `clusters: {web: {type: tcp, ${checks}, ${pool}}}`);
    const [script, ready] = [join(tier.folder, "server.cjs"), join(tier.folder, "ready")];
    // A pool server outlives its agent, so this one exits when the test's folder is removed.
    await writeFile(
      script,
      `const { existsSync } = require("fs"), server = require("net").createServer((socket) => socket.destroy());
setInterval(() => {
  if (!existsSync(__filename)) process.exit();
  if (existsSync(${JSON.stringify(ready)}) && !server.listening) server.listen(process.argv[2], "127.0.0.1");
}, 100);`,
    );
    const startAgent = async (id: string, command: string): Promise<void> => {
      const port = await freePort();
      const settings = { command: [process.execPath, script, "{port}"], ports: `${port}-${port}` };
      startTestAgent(t, tier, JSON.stringify({ agent: { id, commands: { [command]: settings } } }));
    };
    await startAgent("first", "serve");

    const starting = await problemAppears(tier, /starting 1 server/);
    assert.match(await runHint(tier, starting.hint), /serve on agent "first": starting/);
    await writeFile(ready, "");
    const { hint } = await problemAppears(tier, /1 of 2 required nodes: max_per_agent \(1\) is reached/);
    await startAgent("second", /another agent that has the command "(.*?)"/.exec(hint)?.[1] ?? "");

    await problemClears(tier);
  });
});
