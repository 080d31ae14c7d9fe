/**
 * Only one Redis server of a cluster accepts writes, whichever process is paused, resumed, restarted or partitioned.
 */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { LocalRedis } from "../../modules/redis/fencing/local-redis.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { longTest } from "../support/effort.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisServer } from "../support/redis-server.js";
import { until } from "../support/until.js";

test("a paused primary is replaced, and is fenced when it resumes", async (t) => {
  const { tier, servers } = await startFencedCluster(t);
  const [old, ...others] = servers;
  const oldClient = client(t, old);
  await oldClient.set("before", "1");
  for (const replica of others.map((each) => client(t, each)))
    await until(async () => (await valueOf(replica, "before")) === "1", "the replicas have it");
  await old.kill("SIGSTOP");

  const next = await newPrimary(t, others);
  await old.kill("SIGCONT");

  await untilFenced(t, oldClient);
  await until(async () => (await valueOf(oldClient, "next")) === "1", "it follows the new primary");
  const primary = client(t, next);
  await until(async () => (await valueOf(primary, "before")) === "1", "the new primary has the data");
  await eventually("the failover is done", async () =>
    new RegExp(`${next.addr} .*done`).test((await tier.duckctl("failovers", "list")).out),
  );
});

longTest(
  "a primary that is lost with its agent is replaced after its lease expires, and is fenced when it returns",
  async (t) => {
    const { servers, agents } = await startFencedCluster(t);
    const [old, ...others] = servers;
    const oldClient = client(t, old);
    agents[0].signal("SIGSTOP");
    await old.kill("SIGSTOP");

    await newPrimary(t, others);
    agents[0].signal("SIGCONT");
    await old.kill("SIGCONT");

    await untilFenced(t, oldClient);
    await until(async () => (await valueOf(oldClient, "next")) === "1", "it follows the new primary");
  },
);

longTest("a primary whose host was lost before all coordinators restarted is also replaced", async (t) => {
  const { tier, servers, agents } = await startFencedCluster(t);
  const [old, ...others] = servers;
  const oldClient = client(t, old);
  agents[0].signal("SIGSTOP");
  await old.kill("SIGSTOP");
  await Promise.all(tier.members.map(({ program }) => program().kill()));

  for (const member of tier.members) member.launch();

  await newPrimary(t, others);
  agents[0].signal("SIGCONT");
  await old.kill("SIGCONT");
  await untilFenced(t, oldClient);
});

for (const isAgentRunning of [true, false])
  longTest(
    `a primary that restarts empty does not erase its replicas' data${isAgentRunning ? "" : ", even while its agent is paused"}`,
    async (t) => {
      // Long enough for a paused agent's stream to time out before the failover.
      const { servers, agents } = await startFencedCluster(t, "5s");
      const [old, ...others] = servers;
      await client(t, old).set("before", "1");
      await until(
        async () =>
          (await Promise.all(others.map((each) => valueOf(client(t, each), "before")))).join() === "1,1",
        "all have it",
      );

      if (!isAgentRunning) agents[0].signal("SIGSTOP");
      await old.kill("SIGKILL");
      const back = await startRedis({ port: old.port });
      atEnd(t, () => back.stop());

      await newPrimary(t, isAgentRunning ? servers : others);
      agents[0].signal("SIGCONT");
      for (const each of servers)
        await until(
          async () => (await valueOf(client(t, each), "before")) === "1",
          `${each.addr} has its data`,
        );
    },
  );

for (const program of ["redis-server", "valkey-server"] as const)
  longTest(`an agent tells a promoted ${program} from one that has restarted as a primary`, async (t) => {
    const dir = await temporaryFolder(t);
    const wasPromoted = async ({ addr }: RedisServer): Promise<boolean> => {
      const memory = { read: () => ({ runId: "" }), update: () => undefined };
      const local = new LocalRedis({ addr, checks: [], clock: systemClock, memory, onLoss: () => undefined });
      return local.wasPromoted(await local.status()).finally(() => local.close());
    };
    const first = await startRedis({ program, dir, config: { replicaof: "127.0.0.1 0" } });
    atEnd(t, () => first.stop());
    await client(t, first).replicaof("NO", "ONE");
    assert.equal(await wasPromoted(first), true);

    // The first sync erases the previous replication ID.
    const replica = await startRedis({ program, config: { replicaof: `127.0.0.1 ${first.port}` } });
    atEnd(t, () => replica.stop());
    await client(t, first).set("before", "1");
    await until(async () => (await valueOf(client(t, replica), "before")) === "1", "the replica has synced");
    assert.equal(await wasPromoted(first), true);

    await client(t, first).save();
    await first.stop();
    const second = await startRedis({ program, dir, waitFor: "ready" });
    atEnd(t, () => second.stop());
    // The agent's test of its rights is a REPLICAOF too.
    assert.deepEqual([await wasPromoted(second), await wasPromoted(second)], [false, false]);
  });

longTest(
  "a primary accepts writes through an agent restart, and without coordinators while all replicas replicate from it; other nodes are fenced",
  async (t) => {
    const { tier, servers, agents } = await startFencedCluster(t);
    const [primary, one, two] = servers;
    const writer = startWriter(client(t, primary, 60_000));
    atEnd(t, () => writer.stop());

    // The agent may close this connection when it fences the server.
    await client(t, one)
      .replicaof("NO", "ONE")
      .catch(() => undefined);
    await untilFenced(t, client(t, one));
    await until(
      async () =>
        /^slave,.*,connected,/.test(
          String(
            await client(t, one)
              .role()
              .catch(() => ""),
          ),
        ),
      "it follows again",
    );
    await agents[0].kill();
    await startAgent(t, tier, "a1", [primary]);
    await writer.forMs(3_600);
    for (const { program } of tier.members) await program().kill();
    await writer.forMs(3_600);
    assert.deepEqual(writer.refused, [], "writes went on all the time");

    await two.kill("SIGKILL");
    await untilFenced(t, client(t, primary));
    for (const member of tier.members) member.launch();
    await until(
      () =>
        client(t, primary)
          .set("again", "1")
          .then(
            () => true,
            () => false,
          ),
      "the primary accepts writes again",
    );
  },
);

/** Resolves with the server that accepts writes. */
function newPrimary(t: TestContext, servers: readonly RedisServer[]): Promise<RedisServer> {
  const beganMs = performance.now();
  const clients = servers.map((server) => client(t, server));
  return until(async () => {
    const taken = await Promise.all(clients.map((each) => each.set("next", "1").catch(() => "")));
    if (taken.includes("OK"))
      t.diagnostic(`writes again after ${Math.round(performance.now() - beganMs)} ms`);
    return servers[taken.indexOf("OK")] ?? false;
  }, "one of them takes writes");
}

async function untilFenced(t: TestContext, oldClient: Redis): Promise<void> {
  const beganMs = performance.now();
  const isRefused = (): Promise<boolean> =>
    oldClient.set("lost", "1").then(
      () => false,
      (thrown: Error) => thrown.message.startsWith("READONLY"),
    );
  await until(isRefused, "it takes no writes");
  t.diagnostic(`fenced after ${Math.round(performance.now() - beganMs)} ms`);
}

/** Also resolves with null while the client is reconnecting. */
function valueOf(redis: Redis, key: string): Promise<string | null> {
  return redis.get(key).catch(() => null);
}

function startWriter(redis: Redis) {
  const refused: string[] = [];
  let isOver = false;
  const writing = (async () => {
    while (!isOver) {
      await redis.set("written", "1").catch((thrown: Error) => refused.push(thrown.message));
      await delay(5);
    }
  })();
  return {
    refused,
    /** A fixed wait, because no event signals that writes were never refused. */
    forMs: (durationMs: number) => delay(durationMs),
    stop: () => {
      isOver = true;
      return writing;
    },
  };
}

async function startFencedCluster(
  t: TestContext,
  downAfter = "1s",
): Promise<{
  readonly tier: CoordinatorTier;
  readonly servers: readonly [RedisServer, RedisServer, RedisServer];
  readonly agents: readonly [RunningProgram, RunningProgram];
}> {
  const first = await startRedis();
  const config = { replicaof: `127.0.0.1 ${first.port}` };
  const servers = [first, await startRedis({ config }), await startRedis({ config })] as const;
  atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters:
  cache: {type: redis, failover: auto, failover_policy: {down_after: ${downAfter}}, health_checks: [{type: info, every: 500ms}]}`,
  });
  // Simulates two hosts: the first server has its own agent.
  const agents: readonly [RunningProgram, RunningProgram] = [
    await startAgent(t, tier, "a1", [first]),
    await startAgent(t, tier, "a2", servers.slice(1)),
  ];
  await eventually(
    "a chosen primary",
    async () =>
      /done/.test((await tier.duckctl("failovers", "list")).out) &&
      /^(healthy (primary|replica) ){3}$/.test(await statesAndRoles(tier)),
  );
  await agents[0].event(({ event }) => event === "guard.granted");
  await eventually("both replicas are promotable, and all agents fence", async () => {
    const { out } = await tier.duckctl("failovers", "check", "cache");
    return (
      out.includes("eligible for promotion: 2 of 2") &&
      out.includes("An agent runs on the host of every node")
    );
  });
  return { tier, servers, agents };
}

/** Returns each node's state and role. An agent fences a replica only after it has observed it in that role. */
async function statesAndRoles(tier: CoordinatorTier): Promise<string> {
  const { out } = await tier.duckctl("nodes", "list", "-o", "json");
  const nodes = JSON.parse(out || "[]") as { state: string; role: string }[];
  return nodes.map(({ state, role }) => `${state} ${role} `).join("");
}

async function startAgent(
  t: TestContext,
  tier: CoordinatorTier,
  id: string,
  localServers: readonly RedisServer[],
): Promise<RunningProgram> {
  const file = join(tier.folder, `${id}.yaml`);
  const coordinators = tier.members.map(({ grpc }) => grpc);
  const nodes = localServers.map(({ addr }) => ({ cluster: "cache", addr }));
  await writeFile(file, `agent: ${JSON.stringify({ id, state_dir: id, coordinators, nodes })}\n`);
  const program = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => program.kill());
  return program;
}

function client(t: TestContext, server: RedisServer, commandTimeout = 1_000): Redis {
  const redis = new Redis(server.port, "127.0.0.1", {
    maxRetriesPerRequest: 0,
    commandTimeout,
    enableOfflineQueue: true,
  });
  redis.on("error", () => undefined);
  atEnd(t, () => redis.disconnect());
  return redis;
}
