/** `npm run chaos` on fixed seeds with the built programs, and the lab's faults on real servers. */
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";

import { WRITES_KEY } from "../chaos/real/client.js";
import { RealServer } from "../chaos/real/server.js";
import { PLAIN_SETUP } from "../chaos/scene.js";
import type { Setup } from "../chaos/schedule.js";
import { ROOT, runNode } from "../simulation/mutant-tree.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { needProgram } from "../support/needs.js";
import { createNetwork, namespacesProblem } from "../support/netns.js";
import { RedisHost } from "../support/redis-hosts.js";
import { until } from "../support/until.js";

const skip = (await namespacesProblem()) ?? false;

describe("chaos", { skip }, () => {
  test("three hosts: an isolated primary is fenced and backed up, where Sentinel has two writers", async (t) => {
    const { output, log } = await playCleanly(t, "--seeds 23 --faults 3,4");

    assert.match(output, /^ {4}one-writer +0 +1$/m);
    assert.match(output, /^ {4}last-copy +0 +1$/m);
    assert.match(log, /^Backups at the end: [1-9]\d* writes/m);
  });

  test("with a witness: a host that loses power is replaced", async (t) => {
    await playCleanly(t, "--seeds 40 --faults 2 --no-sentinel");
  });

  test("in zones: a stalled primary is replaced while a replica's host is frozen", async (t) => {
    await playCleanly(t, "--seeds 48 --faults 3,4 --no-sentinel");
  });

  test("traffic: no proxy is worse than a plain HAProxy when a server fails for good", async (t) => {
    for (const name of ["haproxy", "nginx", "envoy"] as const) needProgram(name);
    const args = [
      ..."--traffic --seeds 522 --faults 2 --no-shrink --logs".split(" "),
      await temporaryFolder(t),
    ];

    const output = await runNode(ROOT, ["test/chaos/chaos-program.ts", ...args]);

    const [, sent, rival] =
      /^seed \d+: ok: bad requests of (\d+):.* plain-haproxy (\d+)/m.exec(output) ?? assert.fail(output);
    // The fault took effect, and the rival is a working proxy.
    assert.ok(Number(rival) > 0 && Number(rival) < Number(sent) / 2, output);
  });

  test("a power loss discards the unsynced end of an AOF, unless every write is synced", async (t) => {
    for (const [persistence, kept] of [
      ["aof-everysec", ["synced"]],
      ["aof-always", ["synced", "unsynced"]],
    ] as const) {
      const [server] = await startPair(t, { persistence });
      await server.host.call("RPUSH", "list", "synced");
      server.sync();
      await server.host.call("RPUSH", "list", "unsynced");

      await server.host.powerOff();
      server.loseUnsyncedData();
      server.launch({});

      await until(async () => (await server.host.info("loading")) === "0", "Redis has restarted");
      assert.deepEqual(await server.host.call("LRANGE", "list", "0", "-1"), kept);
    }
  });

  test("a power loss keeps the AOF up to the last write that WAITAOF was sent for", async (t) => {
    const [server] = await startPair(t, { persistence: "aof-everysec" });
    server.sync();
    for (const id of ["1", "2", "23"]) await server.host.call("RPUSH", WRITES_KEY, id);

    await server.host.powerOff();
    server.loseUnsyncedData(new Set([2]));
    server.launch({});

    await until(async () => (await server.host.info("loading")) === "0", "Redis has restarted");
    assert.deepEqual(await server.host.call("LRANGE", WRITES_KEY, "0", "-1"), ["1", "2"]);
  });

  // The simulated server does the same.
  test("Valkey with flush-before-load loses its data in a failed full sync, and keeps its offset", async (t) => {
    const [primary, replica] = await startPair(t, {
      server: "valkey",
      persistence: "none",
      disklessLoad: "flush-before-load",
    });
    await primary.fill();
    await primary.host.call("CONFIG", "SET", "rdb-key-save-delay", "5000");
    await until(async () => (await replica.host.call("DBSIZE")) === 2_000, "the replica has the keys");
    const [id, offset] = [
      await replica.host.info("master_replid"),
      await replica.host.info("master_repl_offset"),
    ];

    await primary.overflowReplicas();
    await until(
      async () => (await replica.host.info("loading")) === "1",
      "the replica loads from its socket",
    );
    await primary.host.stop("SIGKILL", "redis");

    await until(async () => (await replica.host.call("DBSIZE")) === 0, "the replica is empty");
    assert.equal(await replica.host.info("master_replid"), id);
    assert.ok(Number(await replica.host.info("master_repl_offset")) >= Number(offset));
    assert.equal(await replica.host.info("repl_backlog_active"), "0");
  });
});

/** Asserts that the primary changed, that writes were confirmed, and that clusterduck violated no rule. */
async function playCleanly(t: TestContext, options: string): Promise<{ output: string; log: string }> {
  needProgram("redis-server");
  needProgram("valkey-server");
  const folder = await temporaryFolder(t);
  const args = [...options.split(" "), "--no-shrink", "--all-logs", "--logs", folder];

  const output = await runNode(ROOT, ["test/chaos/chaos-program.ts", ...args]);

  const name = readdirSync(folder).find((each) => !each.includes("sentinel")) ?? assert.fail(output);
  const log = readFileSync(join(folder, name), "utf8");
  assert.match(output, /^seed \d+: ok:/m, `${output}\n${log}`);
  assert.doesNotMatch(output, /could not be played/);
  assert.match(output, /^Failovers and switchovers +[1-9]/m);
  assert.match(output, /^Writes confirmed by WAIT 1 +[1-9]/m);
  // Rule 6 depends on recognizing this line in duckctl's output.
  assert.match(log, /STATUS No problems$/m);
  return { output, log };
}

async function startPair(
  t: TestContext,
  changes: Partial<Setup>,
): Promise<readonly [RealServer, RealServer]> {
  const setup = { ...PLAIN_SETUP, startsFenced: false, ...changes };
  needProgram(`${setup.server}-server`);
  const folder = await temporaryFolder(t);
  const network = await createNetwork(["h1", "h2"]);
  atEnd(t, () => network.close());
  const primary = new RealServer(new RedisHost(t, network, "h1", join(folder, "h1")), setup, undefined);
  const replica = new RealServer(new RedisHost(t, network, "h2", join(folder, "h2")), setup, primary.host);
  for (const server of [primary, replica]) server.launch({});
  await until(() => replica.host.replicatesFrom(primary.host), "the replica is in sync");
  return [primary, replica];
}
