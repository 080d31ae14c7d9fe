/** A second address of a server, such as a load balancer's port, is added to the server's cluster. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { startFakeServer } from "../support/fake-server.js";
import { problemAppears, problemClears } from "../support/follow-hint.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";

longTest("the agent of a proxy's port never fences the server behind it", (t) =>
  switchOverBehindProxy(t, false),
);

longTest("a proxy's port is recognized before its agent has reported", (t) => switchOverBehindProxy(t, true));

async function switchOverBehindProxy(t, isAgentLate: boolean) {
  const redis = await startManagedRedis(t);
  let target = redis.primary;
  let isOpen = !isAgentLate;
  const proxy = await startFakeServer((client) => {
    if (!isOpen) return void client.destroy();
    const upstream = connect(Number(target.addr.split(":")[1]), "127.0.0.1").on("error", () => undefined);
    client.on("close", () => upstream.destroy()).pipe(upstream);
    upstream.on("close", () => client.destroy()).pipe(client);
  });
  atEnd(t, () => proxy.stop());
  const file = join(redis.folder, "a2.yaml");
  const declare = (nodes: string) =>
    writeFile(
      file,
      `agent: {id: a2, state_dir: a2, coordinators: ["${redis.listen}"], dns: false, http: false, nodes: [${nodes}]}`,
    );
  await declare(`{cluster: cache, addr: "${proxy.addr}"}`);
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  if (isAgentLate) {
    await agent.event(({ event, nodes }) => event === "agent.assigned" && nodes === 1);
    agent.signal("SIGSTOP");
    isOpen = true;
    await redis.sees(["nodes", "list"], new RegExp(`${proxy.addr} +healthy`));
  }
  const duplicate = new RegExp(`ignores ${proxy.addr}, because it is the same Redis server as`);
  await problemAppears(redis, duplicate);
  await redis.sees(["nodes", "list"], new RegExp(`${proxy.addr} .*the same server as ${redis.primary.addr}`));

  for (const next of [redis.replica, redis.primary]) {
    const old = target;
    await redis.succeed("nodes", "promote", "cache", next.addr);
    // A proxy that follows late shows a replica at its address for a while.
    await until(old.isInSync, "the former primary is a replica");
    await delay(2_000);
    agent.signal("SIGCONT");
    if (isAgentLate) await delay(2_000);
    assert.match((await redis.duckctl("status")).out, duplicate);
    target = next;
    for (const socket of proxy.sockets) socket.destroy();
    for (let round = 0; round < 30; round++) {
      assert.ok(await next.isWritable(), JSON.stringify(agent.events.slice(-5), null, 2));
      await delay(100);
    }
  }

  await declare("");
  agent.signal("SIGHUP");
  await problemClears(redis, /same Redis server/);
  assert.equal(await redis.primary.keys(), 100);
}

longTest("a replica's second address takes its place when the first one is removed", async (t) => {
  const redis = await startManagedRedis(t);
  const byName = redis.replica.addr.replace("127.0.0.1", "localhost");
  await redis.succeed("nodes", "add", "cache", byName);
  await redis.sees(["nodes", "list"], new RegExp(`${byName} +healthy`));

  await redis.succeed("nodes", "remove", "cache", redis.replica.addr, "--yes");

  await redis.sees(["failovers", "check", "cache"], /^(?![^]*has not saved)[^]*Would promote: localhost/);
  await redis.primary.kill("SIGKILL");
  await until(redis.replica.isWritable, "the replica is promoted");
  assert.equal(await redis.replica.keys(), 100);
  await redis.sees(["nodes", "list"], new RegExp(`${byName} +healthy .* primary`));
});
