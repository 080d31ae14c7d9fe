/** A primary with 100 keys and its replica, under `failover: auto` with a real coordinator and agent. */
import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd } from "./at-end.js";
import { DATA_PARENT } from "./data-parent.js";
import { runDuckctl } from "./duckctl.js";
import { freePort } from "./free-port.js";
import { READY_FOR_FAILOVER, untilWatched } from "./lease-terms.js";
import { runProgram } from "./program.js";
import { startRedis } from "./redis-server.js";
import { until } from "./until.js";

type Config = Readonly<Record<string, string>>;

type Options = {
  /** Redis directives for both servers. */
  readonly config?: Config;
  /** YAML in flow style: the `failover_policy`, more keys of the check, and more keys of the cluster. */
  readonly policy?: string;
  readonly check?: string;
  readonly more?: string;
  /** More keys of the agent. */
  readonly agent?: string;
  /** The check's interval. */
  readonly every?: string;
};

export async function startManagedRedis(
  t: Pick<TestContext, "after">,
  { config = {}, policy = "{}", check = "", more = "", agent: agentKeys = "", every = "300ms" }: Options = {},
) {
  const folder = await mkdtemp(join(DATA_PARENT, "duck-managed-"));
  atEnd(t, () => rm(folder, { recursive: true, force: true, maxRetries: 20 }));
  const primary = await restartable(t, await mkdtemp(join(folder, "a-")), config);
  const replicaof = primary.addr.replace(":", " ");
  const replica = await restartable(t, await mkdtemp(join(folder, "b-")), { ...config, replicaof });
  await primary.fill(100);
  await until(async () => (await replica.keys()) === 100, "the replica is in sync");

  const [file, listen] = [join(folder, "clusterduck.yaml"), `127.0.0.1:${await freePort()}`];
  await writeFile(
    file,
    `clusters:
  cache:
    type: redis
    failover: auto
    failover_policy: ${policy}
    nodes: ["${primary.addr}", "${replica.addr}"]
    health_checks: [{type: info, require_role: primary, every: ${every}, ${check}}]
    ${more}
coordinator: {id: c1, data_dir: coordinator, listen: "${listen}", http: "127.0.0.1:0"}
agent: {id: a1, state_dir: agent, coordinators: ["${listen}"], dns: false, http: false, ${agentKeys}}
`,
  );
  let coordinator = runProgram("duck-coordinator", ["-c", file]);
  let agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => Promise.all([coordinator.kill(), agent.kill()]));
  const duckctl = (...args: readonly string[]) => runDuckctl(args, { env: { DUCK_SERVER: listen } });
  const sees = async (args: readonly string[], pattern: RegExp): Promise<void> => {
    let out = "";
    await until(
      async () => pattern.test((out = (await duckctl(...args)).out)),
      () => `duckctl ${args.join(" ")} shows ${pattern}:\n${out}`,
    );
  };
  await agent.event(({ event }) => event === "guard.granted");
  await sees(["nodes", "list"], new RegExp(`${replica.addr} +healthy .* replica`));
  await untilWatched(join(folder, "agent"), [replica.addr]);
  await sees(["failovers", "check", "cache"], READY_FOR_FAILOVER);

  return {
    folder,
    listen,
    primary,
    replica,
    duckctl,
    sees,
    succeed: async (...args: readonly string[]): Promise<string> => {
      const { code, out, err } = await duckctl(...args);
      assert.equal(code, 0, err);
      return out;
    },
    /** Breaks replication by giving the replica wrong credentials. Both servers stay reachable. */
    breakLink: async (): Promise<void> => {
      await primary.call("WAIT", "1", "0");
      await replica.call("CONFIG", "SET", "masteruser", "gone", "masterauth", "gone");
      await primary.call("CLIENT", "KILL", "TYPE", "replica");
    },
    pids: () => ({ agent: agent.pid, coordinator: coordinator.pid }),
    firstAgent: agent,
    stopAgent: () => agent.kill(),
    restartAgent: async (): Promise<void> => {
      await agent.kill();
      agent = runProgram("duck-agent", ["-c", file]);
      await agent.event(({ event }) => event === "agent.started");
    },
    stopCoordinator: () => coordinator.kill(),
    /** @param snapshot A backup to restore first. */
    restartCoordinator: async (snapshot?: string): Promise<void> => {
      await coordinator.kill();
      if (snapshot !== undefined)
        await runProgram("duck-coordinator", ["snapshot", "restore", snapshot, "--yes", "-c", file]).ended;
      coordinator = runProgram("duck-coordinator", ["-c", file]);
    },
    /** Starts a server that is not part of the cluster. */
    startOther: (dir: string) => restartable(t, dir, {}),
  };
}

async function restartable(t: Pick<TestContext, "after">, dir: string, config: Config) {
  let server = await startRedis({ dir, config, waitFor: "ready" });
  atEnd(t, () => server.stop());
  const { port, addr } = server;
  /** Each call has its own connection, because fencing closes them. */
  const call = async (name: string, ...args: readonly (string | Buffer)[]): Promise<unknown> => {
    const options = { retryStrategy: () => null, enableReadyCheck: false, maxRetriesPerRequest: 0 };
    const client = new Redis(port, "127.0.0.1", options).on("error", () => undefined);
    return client.call(name, ...args).finally(() => client.disconnect());
  };
  return {
    addr,
    call,
    fill: (count: number) =>
      call(
        "EVAL",
        "local n = redis.call('dbsize') for i = 1, ARGV[1] do redis.call('set', n + i, i) end",
        "0",
        String(count),
      ),
    keys: () => call("DBSIZE").catch(() => -1),
    isWritable: () =>
      call("DEL", "absent").then(
        () => true,
        () => false,
      ),
    isInSync: async () =>
      String(await call("INFO", "replication").catch(() => "")).includes("master_link_status:up"),
    kill: async (signal: "SIGKILL" | "SIGTERM"): Promise<void> => {
      if (signal === "SIGTERM") await call("SHUTDOWN").catch(() => undefined);
      await server.kill("SIGKILL");
    },
    start: async ({ isWiped = false } = {}): Promise<void> => {
      if (isWiped) dir = await mkdtemp(`${dir}-`);
      server = await startRedis({ port, dir, config });
    },
  };
}
