/**
 * What Redis Sentinel's own suite plays, with clusterduck in Sentinel's place; and all of it again with a leader that dies at
 * a step of the failover. Source: https://github.com/redis/redis/tree/7.0/tests/sentinel/tests (names of scenarios).
 */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import { Redis } from "ioredis";

import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { effort } from "../support/effort.js";
import { runProgram } from "../support/program.js";
import type { LoggedEvent, RunningProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisServer, RedisServerOptions } from "../support/redis-server.js";
import { until } from "../support/until.js";

const LAST_STEPS_MS = 1_000;
/** After a failover that a busy machine has caused, the next one waits for a minute. */
const PATIENCE_MS = 120_000;

type Stage = {
  readonly tier: CoordinatorTier;
  readonly cluster: string;
  readonly servers: readonly [RedisServer, RedisServer, RedisServer];
  /** One of `servers`, also after it was started again. */
  readonly client: (server: RedisServer) => Redis;
  readonly restart: (server: RedisServer, options?: RedisServerOptions) => Promise<RedisServer>;
};

type Scenario = {
  readonly name: string;
  /** Of all its servers. */
  readonly config?: NonNullable<RedisServerOptions["config"]>;
  /** More of its cluster's check, in YAML's flow style. */
  readonly check?: string;
  readonly host?: string;
  readonly play: (stage: Stage) => Promise<void>;
};

const SCENARIOS: readonly Scenario[] = [
  {
    name: "basic failover: a crashed primary is replaced, the others are re-pointed, and it returns as a replica",
    play: async ({ servers: [old, ...others], client, restart }) => {
      await old.kill("SIGKILL");
      await followed(client, others, others);
      await followed(client, [await restart(old), ...others], others);
    },
  },
  {
    name: "a primary that stands still is replaced",
    play: async ({ servers: [old, ...others], client }) => {
      await old.kill("SIGSTOP");
      await led(client, others);
      await old.kill("SIGCONT");
      await followed(client, [old, ...others], others);
    },
  },
  {
    name: "a coordinator is dead during the failover",
    play: async ({ tier, servers: [old, ...others], client }) => {
      const leader = await tier.leader();
      const follower = tier.members.find((member) => member !== leader);
      await follower?.program().kill();
      await old.kill("SIGKILL");
      await led(client, others);
      await follower?.start();
    },
  },
  {
    name: "a replica that was absent during the failover is re-pointed when it is back",
    play: async ({ servers: [old, one, two], client, restart }) => {
      await two.kill("SIGKILL");
      await old.kill("SIGKILL");
      await led(client, [one]);
      await followed(client, [await restart(two, { config: { replicaof: `127.0.0.1 ${old.port}` } })], [one]);
    },
  },
  {
    name: "settings change at runtime, and the next failover goes by them",
    play: async ({ tier, cluster, servers: [old, ...others], client }) => {
      await tier.duckctl("nodes", "disable", cluster, old.addr, "--reason", "test");
      await old.kill("SIGKILL");
      const isKept = async (): Promise<boolean> =>
        /down/.test((await tier.duckctl("nodes", "get", cluster, old.addr)).out);
      await until(isKept, "it is down, and nobody replaces what an operator has set aside");
      assert.equal(await leaderOf(client, others), null);
      await tier.duckctl("nodes", "enable", cluster, old.addr);
      await led(client, others);
    },
  },
  {
    name: "a password is changed on one server after the other, and a failover works in between",
    config: { requirepass: "old", masterauth: "old" },
    check: ", password: [new, old]",
    play: async ({ servers: [old, one, two], client }) => {
      await client(one).config("SET", "requirepass", "new");
      // A server that is fenced hangs up.
      client(one).options.password = "new";
      await old.kill("SIGKILL");
      await followed(client, [one, two], [one, two]);
    },
  },
  {
    name: "the replica that wishes it most is selected, and never one that refuses",
    play: async ({ servers: [old, one, two], client }) => {
      await client(one).config("SET", "replica-priority", "0");
      await old.kill("SIGKILL");
      assert.equal(await led(client, [one, two]), two);
    },
  },
  {
    name: "manual failover: no write is lost",
    play: async ({ tier, cluster, servers: [old, one, two], client }) => {
      await client(old).set("last", "1");
      const promote = () => tier.duckctl("nodes", "promote", cluster, one.addr);
      const { err } = await promote();
      // Whoever led the change died before it had begun with it.
      if (err !== "") assert.match(err, /The primary is who it was/);
      if (err !== "") assert.equal((await promote()).err, "");
      assert.equal(await client(one).get("last"), "1");
      await followed(client, [old, two], [one]);
    },
  },
  {
    name: "a primary that reports itself as a replica is replaced",
    play: async ({ servers, client }) => {
      const [old, one] = servers;
      await client(old).replicaof("127.0.0.1", one.port);
      await followed(client, servers, servers);
    },
  },
  {
    name: "MISCONF: a primary that cannot save its data is replaced",
    config: { save: "3600 1", "enable-protected-configs": "yes" },
    play: async ({ servers: [old, ...others], client }) => {
      const primary = client(old);
      await primary.config("SET", "dir", "/proc");
      await primary.set("key", "1");
      await primary.bgsave();
      await until(
        () =>
          primary.set("key", "2").then(
            () => false,
            (thrown: Error) => thrown.message.startsWith("MISCONF"),
          ),
        "it refuses writes",
      );
      await led(client, others);
    },
  },
  {
    name: "a primary that starts again with PING renamed, so that nobody can follow it",
    play: async ({ servers: [old, ...others], client, restart }) => {
      await old.kill("SIGKILL");
      const back = await restart(old, { config: { "rename-command": "PING NOBODY-KNOWS" } });
      await followed(client, [back, ...others], others);
    },
  },
  {
    name: "host names instead of addresses",
    host: "localhost",
    play: async ({ servers: [old, ...others], client }) => {
      await old.kill("SIGKILL");
      await followed(client, others, others);
    },
  },
  {
    name: "a user with no more rights than the documentation asks for",
    config: {
      user: "duck on >secret ~* &* -@all +ping +role +info +replicaof +wait +client +config|get +config|set +config|rewrite +psync +replconf",
    },
    check: ", username: duck, password: secret",
    play: async ({ servers: [old, ...others], client }) => {
      await old.kill("SIGKILL");
      await followed(client, others, others);
    },
  },
  {
    name: "a fast reboot into a slow load: the others do not wait for it",
    config: { appendonly: "yes" },
    play: async ({ servers: [old, ...others], client, restart }) => {
      const primary = client(old);
      await primary.call("DEBUG", "POPULATE", "20000");
      await primary.set("last", "1");
      await primary.call("DEBUG", "SET-ACTIVE-EXPIRE", "1");
      await primary.bgrewriteaof();
      await until(
        async () => /aof_rewrite_in_progress:0/.test(await primary.info("persistence")),
        "it has saved",
      );
      await old.kill("SIGKILL");
      const back = await restart(old, {
        config: {
          appendonly: "yes",
          "key-load-delay": "100",
          "loading-process-events-interval-bytes": "1024",
        },
      });
      const next = await led(client, others);
      assert.equal(await client(next).get("last"), "1");
      await client(back)
        .config("SET", "key-load-delay", "0")
        .catch(() => undefined);
      await followed(client, [back], others);
    },
  },
  {
    name: "no failover without a majority, and at once when it is back",
    play: async ({ tier, servers: [old, ...others], client }) => {
      const [, ...most] = tier.members;
      await Promise.all(most.map((member) => member.program().kill()));
      await old.kill("SIGKILL");
      await delay(5_000);
      assert.equal(await leaderOf(client, others), null);
      // The failover, and with it the next death of one of them, may come before it says that it has started.
      for (const member of most) member.launch();
      await led(client, others);
    },
  },
];

/** Resolves when a step is done, or with false when `signal` aborts. */
type Step = (stage: Stage, leader: string, signal: AbortSignal) => Promise<boolean>;

/** After which the leader of the coordinators dies, and so in the middle of the next one: the first is while it fences. */
const STEPS = {
  election: committed("failover.started"),
  promotion: seenInRoles((roles) => roles.some(([role]) => role === "master")),
  "the switch of clients": committed("failover"),
  "re-pointing": seenInRoles((roles, ports) => roles.some(([, , port]) => ports.includes(Number(port)))),
} satisfies Readonly<Record<string, Step>>;

/** In each of them every scenario has another step, and every step has some scenarios. `ROUNDS=4` plays all with all. */
const ROUNDS = Array.from({ length: effort("ROUNDS", { usual: 1, all: 1 }) }, (_, at) => at);

for (const round of [null, ...ROUNDS]) {
  void test(
    round === null ? "as Redis Sentinel's suite has it" : `with crashes, round ${round + 1}`,
    async (t) => {
      const tier = await startCoordinatorTier(t, { yaml: "clusters: {}" });
      const file = join(tier.folder, "agent.yaml");
      const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
      await writeFile(file, `agent: {id: a1, state_dir: agent, coordinators: ${coordinators}}\n`);
      const agent = runProgram("duck-agent", ["-c", file]);
      atEnd(t, () => agent.kill());
      await tier.settled();

      let killed = 0;
      for (const [at, scenario] of SCENARIOS.entries()) {
        const steps = Object.entries(STEPS);
        // The planned change begins with the earliest, where it has most to lose.
        const [moment, step] = (round === null ? undefined : steps[(at + round + 1) % steps.length]) ?? [];
        await t.test(
          `${scenario.name}${moment === undefined ? "" : `; crash after ${moment}`}`,
          async (context) => {
            const stage = { ...(await cast(scenario, context)), tier, cluster: `s${at}` };
            await prepare(stage, agent, scenario);
            const hasStruck = step === undefined ? null : await killAfter(step, stage);
            try {
              await scenario.play(stage);
            } catch (thrown) {
              context.diagnostic(
                (await tier.duckctl("events", "--cluster", stage.cluster, "--since", "5m")).out,
              );
              throw thrown;
            } finally {
              if ((await hasStruck?.()) === true) killed++;
            }
          },
        );
      }
      // In one nobody leads, and one changes nothing before it ends.
      if (round !== null) assert.ok(killed >= SCENARIOS.length - 3, `${killed} leaders have died`);
    },
  );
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
    // Where nobody has data, whoever comes back without any is as good as the others.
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
  const options = { "repl-diskless-sync-delay": "0", ...config };
  const first = await start({ config: options });
  const replica = { config: { ...options, replicaof: `${host} ${first.port}` } };
  const clients = new Map<number, Redis>();
  const password = "requirepass" in config ? "old" : undefined;
  return {
    servers: [first, await start(replica), await start(replica)],
    client: ({ port }) => {
      const known = clients.get(port);
      if (known !== undefined) return known;
      const made = new Redis(port, "127.0.0.1", {
        ...{ maxRetriesPerRequest: null, commandTimeout: 2_000, retryStrategy: () => 50 },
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
async function leaderOf(client: Stage["client"], among: readonly RedisServer[]): Promise<RedisServer | null> {
  const taken = await Promise.all(
    among.map((server) =>
      client(server)
        .set("taken", "1")
        .catch(() => ""),
    ),
  );
  return among[taken.indexOf("OK")] ?? null;
}

function led(client: Stage["client"], among: readonly RedisServer[]): Promise<RedisServer> {
  return until(async () => (await leaderOf(client, among)) ?? false, "one of them takes writes", PATIENCE_MS);
}

/**
 * Resolves with the one of `among` that takes writes and that all of `servers` follow. That need not be the first to take some:
 * one whose promotion a dying leader never confirms is fenced again.
 */
function followed(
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

/** SIGKILL to the leader. Returns what waits until it is back, and tells whether it came to that. */
async function killAfter(step: Step, stage: Stage): Promise<() => Promise<boolean>> {
  const leader = await stage.tier.leader();
  const ending = new AbortController();
  const struck = step(stage, leader.grpc, ending.signal).then(async (isSo) => {
    if (!isSo) return false;
    await leader.program().kill();
    await leader.start();
    return true;
  });
  return () => {
    // A scenario may be over before the last steps are, and in some there is nobody to re-point.
    const timer = setTimeout(() => ending.abort(), LAST_STEPS_MS);
    return struck.finally(() => clearTimeout(timer));
  };
}

function committed(type: string): Step {
  return async ({ cluster }, leader, signal) => {
    const control = createGrpcClient(ControlService, leader);
    const request = { follow: true, cluster, types: [type], sinceTime: timestampNow() };
    try {
      for await (const { event } of control.call.watchEvents(request, { signal }))
        if (event?.type === type) return true;
    } catch {
      // The scenario has killed it, or is over.
    } finally {
      control.close();
    }
    return false;
  };
}

/** @param isDone Gets what those that were replicas answer to ROLE, and their ports. */
function seenInRoles(isDone: (roles: readonly unknown[][], ports: readonly number[]) => boolean): Step {
  return async ({ servers: [, ...others], client }, _leader, signal) => {
    const ports = others.map(({ port }) => port);
    const roleOf = (server: RedisServer): Promise<unknown[]> =>
      client(server)
        .role()
        .catch(() => []);
    while (!signal.aborted) {
      if (isDone(await Promise.all(others.map(roleOf)), ports)) return true;
      await delay(1);
    }
    return false;
  };
}
