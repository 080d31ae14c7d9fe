/** `failover: observe` and the search for Sentinels, with real servers and the built programs. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { inspectCluster } from "../../modules/redis/readiness/inspect.js";
import { checkSentinels } from "../../modules/redis/readiness/checklist.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { axeViolations, cardOf, openPage, startBrowser } from "../support/browser.js";
import { aCheck } from "../support/decision-fixtures.js";
import { rightsForObserving } from "../support/docs/observing-rights.js";
import { runDuckctl } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { untilWatched } from "../support/lease-terms.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { runProgram } from "../support/program.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

function call({ port }, ...command) {
  const client = new Redis(port, "127.0.0.1", { enableReadyCheck: false }).on("error", () => undefined);
  return client.call(...command).finally(() => client.disconnect());
}

/** A primary and a replica, under a Sentinel that fails over only on request. */
async function startServers(t, rights) {
  const config = { user: `duck on >secret ${rights}`, "repl-diskless-sync-delay": "0" };
  const primary = await startRedis({ config });
  const replica = await startRedis({ config: { ...config, replicaof: `127.0.0.1 ${primary.port}` } });
  atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
  await until(async () => /state=online/.test(await call(primary, "INFO")), "the replica is in sync");
  const sentinel = await startRealSentinel(t, [
    `sentinel monitor cache 127.0.0.1 ${primary.port} 1`,
    "sentinel down-after-milliseconds cache 600000",
  ]);
  await until(
    async () => /pubsub_channels:1/.test(await call(replica, "INFO")),
    "the Sentinel monitors both",
  );
  return { primary, replica, sentinel };
}

test("with read rights, false alarms and Sentinel's failovers are recorded and shown, and no command is denied", async (t) => {
  const { primary, replica, sentinel } = await startServers(t, rightsForObserving().join(" "));
  // A queue worker makes the health check probe for a write pause.
  call(primary, "BLPOP", "queue", "0").catch(() => undefined);
  const folder = await temporaryFolder(t);
  const [file, listen, http] = [
    join(folder, "c.yaml"),
    `127.0.0.1:${await freePort()}`,
    `127.0.0.1:${await freePort()}`,
  ];
  await writeFile(
    file,
    `clusters:
  cache:
    type: redis
    failover: observe
    nodes: ["${primary.addr}", "${replica.addr}"]
    health_checks: [{type: info, every: 500ms, username: duck, password: secret}]
coordinator: {id: c1, data_dir: coordinator, listen: "${listen}", http: "${http}"}
agent: {id: a1, state_dir: agent, coordinators: ["${listen}"], dns: false, http: false}
`,
  );
  let [coordinator, agent] = ["duck-coordinator", "duck-agent"].map((name) => runProgram(name, ["-c", file]));
  atEnd(t, () => Promise.all([coordinator.kill(), agent.kill()]));
  const duckctl = (...args) => runDuckctl(["-s", listen, ...args]);
  const history = ["initial: done"];
  const untilListed = async (...added) => {
    history.push(...added);
    let listed;
    await until(
      async () => {
        const all = JSON.parse((await duckctl("failovers", "list", "-o", "json")).out || "[]");
        listed = all.map(({ kind, outcome }) => `${kind}: ${outcome}`).reverse();
        return listed.join() === history.join();
      },
      () => `the history is ${history.join()}, not ${listed}`,
    );
  };
  await untilListed();
  await untilWatched(join(folder, "agent"), [replica.addr]);
  await until(
    async () => /Would promote: 127/.test((await duckctl("failovers", "check", "cache")).out),
    "a replica is eligible",
  );
  assert.match((await duckctl("failovers", "check", "cache")).out, /failed +commands .* forbids REPLICAOF/);
  assert.match((await duckctl("nodes", "promote", "cache", replica.addr)).err, /has failover: observe/);

  await primary.kill("SIGSTOP");
  await untilListed("would fail over: pending");
  await primary.kill("SIGCONT");
  history.pop();
  await untilListed("would fail over: false alarm");

  // Only the agent can know of this fence, and it restarts before it can report it.
  await coordinator.kill();
  await replica.kill("SIGSTOP");
  await agent.event(({ event, addr }) => event === "guard.would_fence" && addr === primary.addr);
  assert.equal(await call(primary, "SET", "key", "value"), "OK");
  await replica.kill("SIGCONT");
  await until(
    async () =>
      /"outcome": ?"primary"/.test(await readFile(join(folder, "agent", "assignment.json"), "utf8")),
    "the end is saved",
  );
  await agent.kill();
  [coordinator, agent] = ["duck-coordinator", "duck-agent"].map((name) => runProgram(name, ["-c", file]));
  await untilListed("would fence: false alarm");

  // Both servers are primaries without replicas for a while, so only Sentinel's hello identifies the new one.
  await until(
    () => call(sentinel, "SENTINEL", "FAILOVER", "cache").then(Boolean, () => false),
    "Sentinel fails over",
  );
  await untilListed("failover: done", "would fence: differs");
  assert.match(
    (await duckctl("failovers", "list")).out,
    /failover \(observed\).*Sentinel promoted it; clusterduck would have kept/,
  );
  assert.match(
    (await duckctl("clusters", "list", "-o", "json")).out,
    new RegExp(`"primary": "${replica.addr}"`),
  );

  const page = await openPage(await startBrowser(t), `http://${http}/cache`);
  const card = cardOf(page, "Observation");
  await card.getByText("1 real failover, 0 missed, 2 false alarms.").waitFor();
  assert.equal(await card.getByRole("row").count(), history.length + 1);
  assert.deepEqual([await axeViolations(page), page.complaints], [[], []]);

  await sentinel.kill();
  await duckctl("failovers", "check", "cache");
  assert.match((await duckctl("status")).out, /No Sentinel monitors these servers/);
  for (const server of [primary, replica]) assert.deepEqual(await call(server, "ACL", "LOG"), []);
});

test("a Sentinel is found with either right, suspected with none, and not confused with another subscriber", async (t) => {
  const { primary, replica, sentinel } = await startServers(t, "");
  const checks = [aCheck({ type: "info", options: { username: "duck", password: "secret" } })];
  const statusWith = async (rights) => {
    for (const server of [primary, replica])
      await call(server, "ACL", "SETUSER", "duck", "-@all", "resetchannels", ...rights.split(" "));
    const inspection = await inspectCluster([primary.addr, replica.addr], {
      checks,
      clock: systemClock,
      signal: t.signal,
    });
    assert.equal(inspection.servers.length, 2);
    const [{ result, message, isInStatus }] = checkSentinels({ failover: "auto" }, inspection);
    return isInStatus ? `${result}: ${message}` : "";
  };

  assert.match(
    await statusWith("+info +subscribe allchannels"),
    new RegExp(`^failed: The Sentinel at 127.0.0.1:${sentinel.port}`),
  );
  assert.match(await statusWith("+@all"), /^failed: A Sentinel still manages/);
  assert.match(await statusWith("+info"), /^warning: A Sentinel may manage/);

  await sentinel.kill();
  const application = new Redis(primary.port, "127.0.0.1");
  atEnd(t, () => application.disconnect());
  await application.subscribe("news");
  for (const rights of ["+info +subscribe allchannels", "+@all", "+info"])
    assert.equal(await statusWith(rights), "");
});

test("status reports a Sentinel that returns to a cluster with failover: auto, until it stops", async (t) => {
  const cluster = await startManagedRedis(t);
  const isReported = async () => /Sentinel at \S+ still manages/.test((await cluster.duckctl("status")).out);

  const sentinel = await startRealSentinel(t, [
    `sentinel monitor old ${cluster.primary.addr.replace(":", " ")} 1`,
  ]);
  await cluster.sees(["failovers", "check", "cache"], /failed +sentinel/);
  assert.equal(await isReported(), true);
  await sentinel.kill();

  await until(async () => !(await isReported()), "the problem is gone");
});
