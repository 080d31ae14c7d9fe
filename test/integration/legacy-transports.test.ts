/** Three coordinators form one tier with the `transports` settings from the original clusterduck's README. */
import assert from "node:assert/strict";
import { copyFile, mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { longTest } from "../support/effort.js";
import { atEnd } from "../support/at-end.js";
import { temporaryFolder } from "../support/coordinator-program.js";
import { eventually } from "../support/coordinator-tier.js";
import { runDuckctl } from "../support/duckctl.js";
import { freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";

type Row = { readonly id: string; readonly role: string; readonly state: string };
type Instance = {
  readonly id: string;
  readonly folder: string;
  readonly file: string;
  readonly grpc: string;
};

/** The README's own lines. `bootstrap` lists one or more other instances. */
const README = (own: number, others: readonly number[]): string => `transports:
  - type: raft
    address: tls://127.0.0.1:${own}
    bootstrap: [ ${others.map((port) => `tls://127.0.0.1:${port}`).join(", ")} ]
`;
/** Adds the `tls` key from the README's table of parameters. */
const WITH_TLS = (own: number, others: readonly number[]): string =>
  `transports: [{type: raft, address: "tls://127.0.0.1:${own}", tls: "clusterduck.%s", bootstrap: [${others
    .map((port) => `"tls://127.0.0.1:${port}"`)
    .join(", ")}]}]\n`;

longTest("three instances that list each other form one tier with the README's configuration", async (t) => {
  const ports = await freePorts(3);
  const instances = await prepare(t, (at) => README(ports[at] ?? 0, others(ports, at)));

  const programs = instances.map((each) => start(t, each));
  await Promise.all(programs.map((each) => each.event(({ event }) => event === "coordinator.started")));

  await assertOneTier(instances, {});
});

longTest(
  "three instances with keys from gen-tls form one tier over TLS, and duckctl connects with the generated client certificate",
  async (t) => {
    const ports = await freePorts(3);
    const instances = await prepare(t, (at) => WITH_TLS(ports[at] ?? 0, others(ports, at)));
    const [first] = instances;
    assert.ok(first);
    for (const [at, { folder, file }] of instances.entries()) {
      // All instances need the same CA, so copy its two files before they generate their own keys.
      if (at > 0)
        for (const name of ["clusterduck.ca", "clusterduck.ca.key"])
          await copyFile(join(first.folder, name), join(folder, name));
      const genTls = runProgram("duck-coordinator", ["gen-tls", "-c", file]);
      assert.equal(await genTls.ended, 0, genTls.text());
    }

    const programs = instances.map((each) => start(t, each));
    await Promise.all(programs.map((each) => each.event(({ event }) => event === "coordinator.started")));

    const name = (kind: string): string => join(first.folder, `clusterduck${kind}`);
    await assertOneTier(instances, {
      DUCK_CACERT: name(".ca"),
      DUCK_CERT: name("-client.crt"),
      DUCK_KEY: name("-client.key"),
    });
    // On the coordinator's host and as its user, duckctl needs no certificate, because it uses the Unix socket.
    const { code, err } = await runDuckctl(["status"], { env: { DUCK_SERVER: first.grpc } });
    assert.equal(code, 0, err);
  },
);

longTest(
  "instances that share one bootstrap address and a passphrase find each other in any start order",
  async (t) => {
    const ports = await freePorts(3);
    const [first = 0] = ports;
    const instances = await prepare(t, (at) =>
      README(ports[at] ?? 0, at === 0 ? [] : [first]).replace(
        "type: raft",
        "type: raft\n    passphrase: what all the ducks know",
      ),
    );

    // The bootstrap instance starts last, so the others must wait for it.
    const programs: RunningProgram[] = [];
    for (const each of [...instances].reverse()) programs.push(start(t, each));
    await Promise.all(programs.map((each) => each.event(({ event }) => event === "coordinator.started")));

    await assertOneTier(instances, {});
  },
);

longTest("tls:// on a non-loopback address requires the original's default certificate files", async (t) => {
  const [port = 0] = await freePorts(1);
  const [instance] = await prepare(t, () => README(port, []).replace("127.0.0.1", "0.0.0.0"), 1);
  assert.ok(instance);

  const without = start(t, instance);
  assert.equal(await without.ended, 2);
  assert.match(without.text(), /clusterduck\.ca": the file does not exist/);
  const genTls = runProgram("duck-coordinator", ["gen-tls", "-c", instance.file]);
  assert.equal(await genTls.ended, 0, genTls.text());

  await start(t, instance).event(({ event }) => event === "coordinator.started");
});

function others(ports: readonly number[], at: number): readonly number[] {
  return ports.filter((_port, index) => index !== at);
}

async function prepare(
  t: TestContext,
  transports: (at: number) => string,
  count = 3,
): Promise<readonly Instance[]> {
  const home = temporaryFolder(t);
  const ports = await freePorts(count);
  return Promise.all(
    ports.map(async (port, at) => {
      const id = `c${at + 1}`;
      const folder = join(home, id);
      await mkdir(folder);
      const file = join(folder, "clusterduck.yaml");
      const own = `coordinator: {id: ${id}, data_dir: data, listen: ${port}, http: off}\n`;
      await writeFile(file, `clusters: {web: {type: clusterduck-http}}\n${own}${transports(at)}`);
      return { id, folder, file, grpc: `127.0.0.1:${port}` };
    }),
  );
}

function start(t: TestContext, { file }: Instance): RunningProgram {
  const program = runProgram("duck-coordinator", ["-c", file]);
  atEnd(t, () => program.kill());
  return program;
}

async function assertOneTier(
  instances: readonly Instance[],
  env: Readonly<Record<string, string>>,
): Promise<void> {
  await eventually("all vote and answer", async () => {
    const server = instances.map(({ grpc }) => grpc).join(",");
    const { out } = await runDuckctl(["coordinators", "list", "-o", "json"], {
      env: { ...env, DUCK_SERVER: server },
    });
    const rows = JSON.parse(out || "[]") as Row[];
    return (
      rows.length === instances.length &&
      rows.every(({ role, state }) => role !== "learner" && state === "answers")
    );
  });
  // The passphrase stays in the local file and is not part of the replicated configuration.
  const [first] = instances;
  const out = await eventually("the leader's configuration", async () => {
    const shown = await runDuckctl(["config", "show"], { env: { ...env, DUCK_SERVER: first?.grpc ?? "" } });
    return shown.out.includes("clusterduck-http") && shown.out;
  });
  assert.doesNotMatch(out, /what all the ducks know/);
  assert.match(await readFile(first?.file ?? "", "utf8"), /tls:\/\//);
}
