/** Runs clusterduck on `RedisHosts`: an agent on every host, and the cluster `cache` under `failover: auto`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { atEnd } from "./at-end.js";
import { runDuckctl } from "./duckctl.js";
import { READY_FOR_FAILOVER, fencingMemories } from "./lease-terms.js";
import { runProgram } from "./program.js";
import type { RunningProgram } from "./program.js";
import { SENTINEL_PORT } from "./redis-hosts.js";
import type { CleanupContext, RedisHost, RedisHosts } from "./redis-hosts.js";
import { createTlsTier } from "./tls.js";
import { until } from "./until.js";
import type { FencingMemory } from "../../agent/state-store.js";

const GRPC_PORT = 7400;
const RAFT_PORT = 9910;

export type ManagedHostsOptions = {
  /** The indexes of the hosts that run a coordinator. Default: the first three. */
  readonly coordinatorsOn?: readonly number[];
  /** The cluster's `failover_policy`, and the section `balancers`. */
  readonly policy?: Readonly<Record<string, string | number | boolean>>;
  readonly balancers?: object;
  /** The hosts with a Redis server and an agent. Default: all. */
  readonly servers?: readonly RedisHost[];
  readonly zoneOf?: (host: RedisHost) => string;
  /** A command that execs each program. */
  readonly wrapper?: readonly string[];
  /** The built checkout whose programs run. Default: this one. */
  readonly root?: string | undefined;
  /** Called at every start of a program. */
  readonly onLaunch?: (host: RedisHost, service: "agent" | "coordinator", running: RunningProgram) => void;
};

/** Resolves when both replicas can be promoted. */
export async function manageHosts(
  context: CleanupContext,
  { hosts }: RedisHosts,
  options: ManagedHostsOptions,
) {
  const managed = await installClusterduck(context, hosts, options);
  await managed.untilReady(hosts[0]);
  return managed;
}

/** Launches the coordinators and agents, and does not wait for them. */
export async function installClusterduck(
  context: CleanupContext,
  hosts: readonly RedisHost[],
  {
    coordinatorsOn = [0, 1, 2],
    policy = {},
    balancers = {},
    servers = hosts,
    zoneOf,
    wrapper = [],
    root,
    onLaunch,
  }: ManagedHostsOptions,
) {
  const install = (host: RedisHost, service: "agent" | "coordinator", config: object): void => {
    const file = join(host.folder, `${service}.yaml`);
    writeFileSync(file, JSON.stringify(config));
    host.install(service, () => {
      const running = runProgram(
        `duck-${service}`,
        ["-c", file],
        process.env,
        [...wrapper, ...host.prefix],
        root,
      );
      onLaunch?.(host, service, running);
      return running;
    });
  };
  const authority = await createTlsTier();
  atEnd(context, () => authority.remove());
  const members = hosts.filter((_host, at) => coordinatorsOn.includes(at));
  const coordinators = members.map(({ ip }) => `${ip}:${GRPC_PORT}`);
  const bootstrap = members.map(({ ip }) => `${ip}:${RAFT_PORT}`);
  const cache = {
    type: "redis",
    failover: "auto",
    failover_policy: policy,
    nodes: servers.map(({ addr }) => addr),
    health_checks: [{ type: "info" }],
  };
  for (const host of members) {
    const { name: id, ip } = host;
    const tls = await authority.issue("member", id, { hosts: [ip] });
    const addresses = { listen: `${ip}:${GRPC_PORT}`, http: "off", sentinel: `${ip}:${SENTINEL_PORT}` };
    install(host, "coordinator", {
      clusters: { cache },
      balancers,
      coordinator: { id, data_dir: "coordinator", tls, ...addresses },
      transports: [{ type: "raft", address: `${ip}:${RAFT_PORT}`, bootstrap }],
    });
  }
  for (const host of servers) {
    const tls = await authority.issue("agent", host.name, { hosts: [host.ip] });
    install(host, "agent", {
      agent: { id: host.name, zone: zoneOf?.(host), state_dir: "agent", coordinators, tls },
    });
  }

  const { ca, cert, key } = await authority.issue("client", "admin");
  // The first host is listed last, because most faults hit it.
  const env = {
    DUCK_SERVER: coordinators.toReversed().join(),
    DUCK_CACERT: ca,
    DUCK_CERT: cert,
    DUCK_KEY: key,
  };
  const duckctl = (...args: readonly string[]) => runDuckctl(args, { env });
  const sees = async (args: readonly string[], pattern: RegExp): Promise<void> => {
    let out = "";
    await until(
      async () => pattern.test((out = (await duckctl(...args)).out)),
      () => `duckctl ${args.join(" ")} shows ${pattern}:\n${out}`,
    );
  };
  /** Waits until exactly these replicas can replace the primary. */
  const untilPromotable = async (primary: RedisHost, replicas: readonly RedisHost[]): Promise<void> => {
    const wanted = replicas.map(({ addr }) => addr).join();
    await until(
      () => watchedBy(primary) === wanted,
      () => `the agent on ${primary.name} watches ${wanted}, not ${watchedBy(primary)}`,
    );
    await sees(["failovers", "check", "cache"], READY_FOR_FAILOVER);
  };
  const moveLeaderTo = ({ name }: RedisHost) =>
    until(async () => {
      if ((await duckctl("status", "-o", "json")).out.includes(`"leaderId": "${name}"`)) return true;
      await duckctl("coordinators", "transfer-leader", name);
      return false;
    }, `${name} is the Raft leader`);
  /** Waits until all servers are healthy, and every replica can replace the primary. */
  const untilReady = async (primary: RedisHost): Promise<void> => {
    const replicas = servers.filter((host) => host !== primary);
    await untilPromotable(primary, replicas);
    for (const host of replicas)
      await until(
        () => memoryOf(host)?.upstream !== undefined,
        `the agent on ${host.name} has seen the primary`,
      );
    for (const { addr } of servers) await sees(["nodes", "list"], new RegExp(`${addr} +healthy `));
  };
  return { authority, coordinators, cache, env, duckctl, sees, untilPromotable, untilReady, moveLeaderTo };
}

/** The replicas in the lease terms that the host's agent has stored. */
function watchedBy(host: RedisHost): string {
  return Object.keys(memoryOf(host)?.terms?.watched ?? {})
    .sort()
    .join();
}

function memoryOf({ folder }: RedisHost): FencingMemory | undefined {
  return fencingMemories(join(folder, "agent"))[0];
}
