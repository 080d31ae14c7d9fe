/** Three hosts (network namespaces) with one Redis each, managed by clusterduck or by Redis Sentinel. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";

import { runDuckctl } from "../../test/support/duckctl.js";
import { freePort } from "../../test/support/free-port.js";
import { startHaproxy } from "../../test/support/haproxy.js";
import { NO_NETWORK_FAULTS, createNetwork } from "../../test/support/netns.js";
import { runProgram } from "../../test/support/program.js";
import type { RunningProgram } from "../../test/support/program.js";
import { createTlsTier } from "../../test/support/tls.js";
import { until } from "../../test/support/until.js";

export const REDIS_PORT = 6379;
export const SENTINEL_PORT = 26_379;
const HOSTS = ["h1", "h2", "h3"] as const;
const GRPC_PORT = 7400;
const RAFT_PORT = 9910;

export type CleanupContext = { readonly after: (cleanup: () => unknown) => void };

export type RedisHosts = {
  /** The first one is the primary at the start. */
  readonly addresses: readonly string[];
  readonly folder: string;
  /** Sends a signal to the host's Redis server. */
  readonly signal: (host: number, signal: NodeJS.Signals) => void;
  /** Restarts the host's Redis server without data, as a primary unless `options` say otherwise. */
  readonly restart: (host: number, ...options: readonly string[]) => Promise<void>;
  /** Partitions the host from the other hosts, in both directions. */
  readonly partition: (host: number) => Promise<void>;
  readonly heal: () => Promise<void>;
  /** Takes the link down, then kills the host's processes: its peers get no TCP reset. */
  readonly powerOff: (host: number) => Promise<void>;
  /** Registers how to kill a process of a host, at power-off and at the end of the trial. */
  readonly own: (host: number, kill: () => unknown) => void;
  /** The command prefix that runs a program in the host's network namespace. */
  readonly on: (host: number) => readonly string[];
};

export type FailoverManager = {
  /** Starts a planned switchover to a replica. */
  readonly promote: () => Promise<unknown>;
  /** Makes the coordinator on this host the Raft leader. Sentinel elects a leader per failover, so there it does nothing. */
  readonly moveLeaderTo: (host: number) => Promise<unknown>;
  /** The loopback port on which HAProxy routes writes to the primary. */
  readonly proxyPort: number;
};

export async function startRedisHosts(context: CleanupContext, folder: string): Promise<RedisHosts> {
  const network = await createNetwork(HOSTS);
  context.after(() => network.close());
  const on = (host: number): readonly string[] => network.on(HOSTS[host] ?? "");
  const addresses = HOSTS.map((host) => network.addressOf(host));
  const servers: ChildProcess[] = [];
  const kills = HOSTS.map((): (() => unknown)[] => []);
  const own = (host: number, kill: () => unknown): void => {
    kills[host]?.push(kill);
    context.after(kill);
  };
  const start = async (host: number, ...more: readonly string[]): Promise<void> => {
    // Use a new directory, because a former replica would reload the RDB file of its last sync.
    const dir = mkdtempSync(join(folder, "redis-"));
    const options = [
      "--port",
      String(REDIS_PORT),
      "--save",
      "",
      "--protected-mode",
      "no",
      "--dir",
      dir,
      ...more,
    ];
    const server = launch([...on(host), "redis-server", ...options, "--repl-diskless-sync-delay", "0"]);
    servers[host] = server;
    own(host, () => server.kill("SIGKILL"));
    const client = new Redis({ host: addresses[host] ?? "", port: REDIS_PORT, retryStrategy: () => 20 });
    client.on("error", () => undefined);
    await client.ping();
    client.disconnect();
  };
  await start(0);
  for (const host of [1, 2]) await start(host, "--replicaof", addresses[0] ?? "", String(REDIS_PORT));
  return {
    addresses,
    folder,
    on,
    own,
    powerOff: async (host) => {
      await network.unplug(HOSTS[host] ?? "");
      await Promise.all((kills[host] ?? []).map((kill) => kill()));
    },
    signal: (host, signal) => void servers[host]?.kill(signal),
    restart: start,
    partition: (host) => {
      const others = HOSTS.filter((_, at) => at !== host);
      const cuts = others.flatMap((other) => {
        const alone = HOSTS[host] ?? "";
        return [[other, alone] as const, [alone, other] as const];
      });
      return network.become({ cuts, lossPercent: 0 });
    },
    heal: () => network.become(NO_NETWORK_FAULTS),
  };
}

export async function watchWithClusterduck(
  context: CleanupContext,
  hosts: RedisHosts,
): Promise<FailoverManager> {
  const { addresses, folder, on } = hosts;
  const authority = await createTlsTier("bench");
  context.after(() => authority.remove());
  const start = (program: "duck-agent" | "duck-coordinator", host: number, yaml: string): RunningProgram => {
    const file = join(folder, `${program}-${host}.yaml`);
    writeFileSync(file, yaml);
    const running = runProgram(program, ["-c", file], process.env, on(host));
    hosts.own(host, () => running.kill());
    return running;
  };
  const bootstrap = addresses.map((address) => `${address}:${RAFT_PORT}`);
  const coordinators = addresses.map((address) => `${address}:${GRPC_PORT}`);
  const proxyPort = await freePort();
  const frontends = { writes: { cluster: "cache", role: "primary", bind: `127.0.0.1:${proxyPort}` } };
  const edge = { type: "haproxy", mode: "file", deliver: "agents", clusters: ["cache"], frontends };
  for (const [host, address] of addresses.entries()) {
    const tls = await authority.issue("member", `c${host}`, { hosts: [address] });
    const nodes = addresses.map((each) => `${each}:${REDIS_PORT}`);
    const check = { type: "info" };
    start(
      "duck-coordinator",
      host,
      `clusters: {cache: ${JSON.stringify({ type: "redis", failover: "auto", nodes, health_checks: [check] })}}
balancers: ${JSON.stringify({ edge })}
coordinator: ${JSON.stringify({ id: `c${host}`, data_dir: join(folder, `c${host}`), listen: `${address}:${GRPC_PORT}`, http: "off", sentinel: `${address}:${SENTINEL_PORT}`, tls })}
transports: [${JSON.stringify({ type: "raft", address: `${address}:${RAFT_PORT}`, bootstrap })}]
`,
    );
  }
  const agents: RunningProgram[] = [];
  for (const [host, address] of addresses.entries()) {
    const tls = await authority.issue("agent", `a${host}`, { hosts: [address] });
    const agent = { id: `a${host}`, state_dir: join(folder, `a${host}`), coordinators, tls };
    agents.push(start("duck-agent", host, `agent: ${JSON.stringify(agent)}\n`));
  }
  await startManagedHaproxy(context, hosts, { coordinators, tls: await authority.issue("agent", "edge") });
  const { ca, cert, key } = await authority.issue("client", "admin");
  const env = { DUCK_SERVER: coordinators.join(","), DUCK_CACERT: ca, DUCK_CERT: cert, DUCK_KEY: key };
  const duckctl = (...args: readonly string[]) => runDuckctl(args, { env });
  await until(async () => {
    const { out } = await duckctl("nodes", "list");
    return out.match(/ healthy /g)?.length === HOSTS.length;
  }, "all nodes are healthy");
  await agents[0]?.event(({ event }) => event.endsWith(".granted"));
  return {
    proxyPort,
    promote: () => duckctl("nodes", "promote", "cache", `${addresses[1] ?? ""}:${REDIS_PORT}`),
    moveLeaderTo: (host) =>
      until(async () => {
        const { out } = await duckctl("status", "-o", "json");
        if (out.includes(`"leaderId": "c${host}"`)) return true;
        await duckctl("coordinators", "transfer-leader", `c${host}`);
        return false;
      }, `c${host} is the Raft leader`),
  };
}

/** Starts HAProxy and its agent next to the clients, outside the three hosts. */
async function startManagedHaproxy(
  context: CleanupContext,
  { folder }: RedisHosts,
  agent: object,
): Promise<void> {
  const [path, master, stats] = ["haproxy.cfg", "m.sock", "s.sock"].map((name) => join(folder, name));
  const proxies = { edge: { path, reload: { master }, stats_socket: stats } };
  const file = join(folder, "edge.yaml");
  const all = { ...agent, id: "edge", state_dir: join(folder, "edge"), proxies };
  writeFileSync(file, `agent: ${JSON.stringify(all)}\n`);
  const running = runProgram("duck-agent", ["-c", file]);
  context.after(() => running.kill());
  await until(() => existsSync(path ?? ""), "HAProxy's file");
  const haproxy = await startHaproxy({ files: [path ?? ""], masterSocket: master ?? "" });
  context.after(() => haproxy.stop());
}

export function watchWithSentinels(downAfterMs: number) {
  return async (
    context: CleanupContext,
    { addresses, folder, on, own }: RedisHosts,
  ): Promise<FailoverManager> => {
    for (const host of addresses.keys()) {
      const home = join(folder, `s${host}`);
      mkdirSync(home);
      const file = join(home, "sentinel.conf");
      writeFileSync(
        file,
        `port ${SENTINEL_PORT}
dir ${home}
protected-mode no
sentinel monitor cache ${addresses[0] ?? ""} ${REDIS_PORT} 2
sentinel down-after-milliseconds cache ${downAfterMs}
`,
      );
      const sentinel = launch([...on(host), "redis-server", file, "--sentinel"]);
      own(host, () => sentinel.kill("SIGKILL"));
    }
    const sentinels = addresses.map((host) => new Redis({ host, port: SENTINEL_PORT }));
    for (const sentinel of sentinels) {
      sentinel.on("error", () => undefined);
      context.after(() => sentinel.disconnect());
    }
    // A Sentinel that has not discovered the others cannot win an election.
    for (const sentinel of sentinels)
      await until(
        async () => (await sentinel.info("sentinel").catch(() => "")).includes("slaves=2,sentinels=3"),
        "the Sentinels know each other and the replicas",
      );
    return {
      proxyPort: await startCheckingHaproxy(context, folder, addresses),
      promote: async () => sentinels[0]?.call("SENTINEL", "FAILOVER", "cache"),
      moveLeaderTo: async () => undefined,
    };
  };
}

/** The usual setup with Redis Sentinel: HAProxy finds the primary with its own checks. */
async function startCheckingHaproxy(
  context: CleanupContext,
  folder: string,
  addresses: readonly string[],
): Promise<number> {
  const port = await freePort();
  const [file, masterSocket] = [join(folder, "haproxy.cfg"), join(folder, "m.sock")];
  const servers = addresses.map((address, at) => `  server r${at} ${address}:${REDIS_PORT} check inter 1s`);
  writeFileSync(
    file,
    `defaults
  mode tcp
  timeout connect 1s
  timeout client 1h
  timeout server 1h
listen writes
  bind 127.0.0.1:${port}
  option tcp-check
  tcp-check send info\\ replication\\r\\n
  tcp-check expect string role:master
  default-server on-marked-down shutdown-sessions
${servers.join("\n")}
`,
  );
  const haproxy = await startHaproxy({ files: [file], masterSocket });
  context.after(() => haproxy.stop());
  return port;
}

function launch([command = "", ...args]: readonly string[]): ChildProcess {
  const child = spawn(command, args, { stdio: "ignore" });
  void once(child, "exit");
  return child;
}
