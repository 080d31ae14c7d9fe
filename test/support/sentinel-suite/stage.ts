/** The coordinators, agent and three Redis servers on which a scenario runs. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "../at-end.js";
import { eventually, startCoordinatorTier } from "../coordinator-tier.js";
import type { CoordinatorTier } from "../coordinator-tier.js";
import { runProgram } from "../program.js";
import type { LoggedEvent, RunningProgram } from "../program.js";
import { startRedis } from "../redis-server.js";
import type { RedisServer, RedisServerOptions } from "../redis-server.js";
import { until } from "../until.js";

/** Allows for a spurious failover on a busy machine. */
const FAILOVER_TIMEOUT_MS = 120_000;

export type SentinelStage = {
  readonly tier: CoordinatorTier;
  readonly cluster: string;
  readonly servers: readonly [RedisServer, RedisServer, RedisServer];
  /** Returns the client for one of `servers`. It reconnects after a restart. */
  readonly client: (server: RedisServer) => Redis;
  readonly restart: (server: RedisServer, options?: RedisServerOptions) => Promise<RedisServer>;
};

export type SentinelScenario = {
  readonly name: string;
  /** Redis directives for all servers. */
  readonly config?: NonNullable<RedisServerOptions["config"]>;
  /** Extra keys for the cluster's health check, in YAML flow style with a leading comma. */
  readonly check?: string;
  readonly host?: string;
  readonly play: (stage: SentinelStage) => Promise<void>;
};

/**
 * Starts the coordinators and an agent. The returned function replaces their cluster with a new one for a scenario.
 */
export async function startStages(
  t: TestContext,
): Promise<(scenario: SentinelScenario, context: TestContext) => Promise<SentinelStage>> {
  const tier = await startCoordinatorTier(t, { yaml: "clusters: {}" });
  const file = join(tier.folder, "agent.yaml");
  const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
  await writeFile(file, `agent: {id: a1, state_dir: agent, coordinators: ${coordinators}}\n`);
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  await tier.settled();

  let count = 0;
  return async (scenario, context) => {
    const stage = { ...(await startServers(scenario, context)), tier, cluster: `s${count++}` };
    await prepare(stage, agent, scenario);
    return stage;
  };
}

/** Runs a scenario. A failure includes the cluster's events and status. */
export async function play(scenario: SentinelScenario, stage: SentinelStage): Promise<void> {
  try {
    await scenario.play(stage);
  } catch (cause) {
    const events = await stage.tier.duckctl("events", "--cluster", stage.cluster, "--since", "5m");
    const status = await stage.tier.duckctl("status");
    throw new Error(`${String(cause)}\n${events.out}${status.out}`, { cause });
  }
}

/**
 * Configures the scenario's cluster as the only one. Waits until all nodes are healthy, the agent has a lease, and the
 * first server is the primary.
 */
async function prepare(
  { tier, cluster, servers, client }: SentinelStage,
  agent: RunningProgram,
  { check = "", host = "127.0.0.1" }: SentinelScenario,
): Promise<void> {
  const addrs = servers.map(({ port }) => `${host}:${port}`);
  const [first = ""] = addrs;
  const file = join(tier.folder, "clusters.yaml");
  const checks = `[{type: info, every: 300ms${check}}]`;
  await writeFile(
    file,
    `clusters: {${cluster}: {type: redis, failover: auto, failover_policy: {down_after: 1s}, nodes: ${JSON.stringify(addrs)}, health_checks: ${checks}}}\n`,
  );
  const succeeds = async (...args: readonly string[]): Promise<boolean> =>
    (await tier.duckctl(...args)).code === 0;
  await eventually("the configuration", () => succeeds("config", "apply", file, "--yes"));
  const isLeaseGranted = ({ event, addr }: LoggedEvent): boolean =>
    event === "guard.granted" && addrs.includes(String(addr));
  await agent.event(isLeaseGranted);
  await eventually("all are healthy", async () => {
    const nodes = JSON.parse((await tier.duckctl("nodes", "list", "-o", "json")).out || "[]") as ListedNode[];
    return nodes.filter(({ state }) => state === "healthy").length === servers.length;
  });
  const primary = client(servers[0]);
  await eventually(`${first} leads, and all have its data`, async () => {
    // On a busy machine, a failover may have promoted another server in the meantime.
    if (!(await succeeds("nodes", "promote", cluster, first))) return false;
    // In an empty cluster, a primary that restarts without data would be as good as its replicas.
    const replicaCount = await primary
      .set("first", "1")
      .then(() => primary.wait(2, 500))
      .catch(() => 0);
    return replicaCount === 2;
  });
}

type ListedNode = { readonly state: string };

async function startServers(
  { config = {}, host = "127.0.0.1" }: SentinelScenario,
  context: TestContext,
): Promise<Pick<SentinelStage, "servers" | "client" | "restart">> {
  const start = async (options: RedisServerOptions): Promise<RedisServer> => {
    const server = await startRedis(options);
    atEnd(context, () => server.stop());
    return server;
  };
  const first = await start({ config });
  const replica = { config: { ...config, replicaof: `${host} ${first.port}` } };
  const clients = new Map<number, Redis>();
  const password = "requirepass" in config ? "old" : undefined;
  return {
    servers: [first, await start(replica), await start(replica)],
    client: ({ port }) => {
      const cached = clients.get(port);
      if (cached !== undefined) return cached;
      const redis = new Redis(port, "127.0.0.1", {
        maxRetriesPerRequest: null,
        commandTimeout: 2_000,
        retryStrategy: () => 50,
        ...(password === undefined ? {} : { password }),
      });
      redis.on("error", () => undefined);
      atEnd(context, () => redis.disconnect());
      clients.set(port, redis);
      return redis;
    },
    restart: (server, more = {}) => start({ port: server.port, dir: server.dir, ...more }),
  };
}

/** The server that accepts a write now, or null if none does. */
export async function writableServer(
  client: SentinelStage["client"],
  among: readonly RedisServer[],
): Promise<RedisServer | null> {
  const replies = await Promise.all(
    among.map((server) =>
      client(server)
        .set("taken", "1")
        .catch(() => ""),
    ),
  );
  return among[replies.indexOf("OK")] ?? null;
}

export function waitForPrimary(
  client: SentinelStage["client"],
  among: readonly RedisServer[],
): Promise<RedisServer> {
  return until(
    async () => (await writableServer(client, among)) ?? false,
    "one of them takes writes",
    FAILOVER_TIMEOUT_MS,
  );
}

/**
 * Resolves with the primary in `among` once all `servers` replicate from it. It need not be the first server that
 * accepts writes: if the leader dies before it confirms a promotion, that server is fenced again.
 */
export function waitForReplication(
  client: SentinelStage["client"],
  servers: readonly RedisServer[],
  among: readonly RedisServer[],
): Promise<RedisServer> {
  let roles: readonly string[] = [];
  const roleOf = (server: RedisServer): Promise<string> => client(server).role().then(String, String);
  return until(
    async () => {
      const primary = await writableServer(client, among);
      roles = await Promise.all(servers.map(roleOf));
      const following = new RegExp(`^slave,[^,]*,${primary?.port},connected`);
      return (
        servers.every(({ port }, at) => port === primary?.port || following.test(roles[at] ?? "")) && primary
      );
    },
    () => `one leads and all follow it:\n${servers.map(({ addr }, at) => `${addr} ${roles[at]}`).join("\n")}`,
    FAILOVER_TIMEOUT_MS,
  );
}
