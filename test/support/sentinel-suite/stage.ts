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

/** After a failover that a busy machine has caused, the next one waits for a minute. */
const PATIENCE_MS = 120_000;

export type Stage = {
  readonly tier: CoordinatorTier;
  readonly cluster: string;
  readonly servers: readonly [RedisServer, RedisServer, RedisServer];
  /** One of `servers`, also after it was started again. */
  readonly client: (server: RedisServer) => Redis;
  readonly restart: (server: RedisServer, options?: RedisServerOptions) => Promise<RedisServer>;
};

export type Scenario = {
  readonly name: string;
  /** Of all its servers. */
  readonly config?: NonNullable<RedisServerOptions["config"]>;
  /** More of its cluster's check, in YAML's flow style. */
  readonly check?: string;
  readonly host?: string;
  readonly play: (stage: Stage) => Promise<void>;
};

/**
 * Starts the coordinators and an agent. The returned function replaces their cluster with a new one for a scenario.
 */
export async function startStages(
  t: TestContext,
): Promise<(scenario: Scenario, context: TestContext) => Promise<Stage>> {
  const tier = await startCoordinatorTier(t, { yaml: "clusters: {}" });
  const file = join(tier.folder, "agent.yaml");
  const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
  await writeFile(file, `agent: {id: a1, state_dir: agent, coordinators: ${coordinators}}\n`);
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  await tier.settled();

  let count = 0;
  return async (scenario, context) => {
    const stage = { ...(await cast(scenario, context)), tier, cluster: `s${count++}` };
    await prepare(stage, agent, scenario);
    return stage;
  };
}

/** Plays a scenario. A failure includes the cluster's events and status. */
export async function play(scenario: Scenario, stage: Stage): Promise<void> {
  try {
    await scenario.play(stage);
  } catch (cause) {
    const events = await stage.tier.duckctl("events", "--cluster", stage.cluster, "--since", "5m");
    const status = await stage.tier.duckctl("status");
    throw new Error(`${String(cause)}\n${events.out}${status.out}`, { cause });
  }
}

/** Its cluster is the only one, all is well with it, and the first server leads under the eyes of the agent. */
async function prepare(
  { tier, cluster, servers, client }: Stage,
  agent: RunningProgram,
  { check = "", host = "127.0.0.1" }: Scenario,
): Promise<void> {
  const addrs = servers.map(({ port }) => `${host}:${port}`);
  const [first = ""] = addrs;
  const file = join(tier.folder, "clusters.yaml");
  const checks = `[{type: info, every: 300ms${check}}]`;
  await writeFile(
    file,
    `clusters: {${cluster}: {type: redis, failover: auto, nodes: ${JSON.stringify(addrs)}, health_checks: ${checks}}}\n`,
  );
  const succeeds = async (...args: readonly string[]): Promise<boolean> =>
    (await tier.duckctl(...args)).code === 0;
  await eventually("the configuration", () => succeeds("config", "apply", file, "--yes"));
  const isOurs = ({ event, addr }: LoggedEvent): boolean =>
    event === "guard.granted" && addrs.includes(String(addr));
  await agent.event(isOurs);
  await eventually("all are healthy", async () => {
    const nodes = JSON.parse((await tier.duckctl("nodes", "list", "-o", "json")).out || "[]") as Listed[];
    return nodes.filter(({ state }) => state === "healthy").length === servers.length;
  });
  const primary = client(servers[0]);
  await eventually(`${first} leads, and all have its data`, async () => {
    // On a busy machine another one may have taken over meanwhile.
    if (!(await succeeds("nodes", "promote", cluster, first))) return false;
    // In an empty cluster, a primary that restarts without data would be as good as its replicas.
    const having = await primary
      .set("first", "1")
      .then(() => primary.wait(2, 500))
      .catch(() => 0);
    return having === 2;
  });
}

type Listed = { readonly state: string };

async function cast(
  { config = {}, host = "127.0.0.1" }: Scenario,
  context: TestContext,
): Promise<Pick<Stage, "servers" | "client" | "restart">> {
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
      const known = clients.get(port);
      if (known !== undefined) return known;
      const made = new Redis(port, "127.0.0.1", {
        maxRetriesPerRequest: null,
        commandTimeout: 2_000,
        retryStrategy: () => 50,
        ...(password === undefined ? {} : { password }),
      });
      made.on("error", () => undefined);
      atEnd(context, () => made.disconnect());
      clients.set(port, made);
      return made;
    },
    restart: (server, more = {}) => start({ port: server.port, dir: server.dir, ...more }),
  };
}

/** Who of them takes writes; null: nobody does now. */
export async function leaderOf(
  client: Stage["client"],
  among: readonly RedisServer[],
): Promise<RedisServer | null> {
  const taken = await Promise.all(
    among.map((server) =>
      client(server)
        .set("taken", "1")
        .catch(() => ""),
    ),
  );
  return among[taken.indexOf("OK")] ?? null;
}

export function led(client: Stage["client"], among: readonly RedisServer[]): Promise<RedisServer> {
  return until(async () => (await leaderOf(client, among)) ?? false, "one of them takes writes", PATIENCE_MS);
}

/**
 * Resolves with the one of `among` that takes writes and that all of `servers` follow. That need not be the first to take some:
 * one whose promotion a dying leader never confirms is fenced again.
 */
export function followed(
  client: Stage["client"],
  servers: readonly RedisServer[],
  among: readonly RedisServer[],
): Promise<RedisServer> {
  let roles: readonly string[] = [];
  const roleOf = (server: RedisServer): Promise<string> => client(server).role().then(String, String);
  return until(
    async () => {
      const primary = await leaderOf(client, among);
      roles = await Promise.all(servers.map(roleOf));
      const following = new RegExp(`^slave,[^,]*,${primary?.port},connected`);
      return (
        servers.every(({ port }, at) => port === primary?.port || following.test(roles[at] ?? "")) && primary
      );
    },
    () => `one leads and all follow it:\n${servers.map(({ addr }, at) => `${addr} ${roles[at]}`).join("\n")}`,
    PATIENCE_MS,
  );
}
