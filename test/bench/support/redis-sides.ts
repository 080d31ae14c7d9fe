/** The sides of the failover benchmarks: three Redis hosts and HAProxy, managed by clusterduck or by Redis Sentinel. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { atEnd } from "../../support/at-end.js";
import { succeed } from "../../support/duckctl.js";
import { freePort } from "../../support/free-port.js";
import { startHaproxy } from "../../support/haproxy.js";
import { manageHosts } from "../../support/managed-hosts.js";
import { runProgram } from "../../support/program.js";
import { startRedisHosts } from "../../support/redis-hosts.js";
import type { CleanupContext, RedisHost, RedisHosts } from "../../support/redis-hosts.js";
import { installSentinels } from "../../support/sentinel-hosts.js";
import { until } from "../../support/until.js";

export type RedisSide = RedisHosts & {
  /** Starts a planned switchover to a replica. Only Sentinel has options. */
  readonly promote: (...options: readonly string[]) => Promise<unknown>;
  /** Makes the coordinator on this host the Raft leader. Sentinel elects a leader per failover, so there it does nothing. */
  readonly moveLeaderTo: (host: RedisHost) => Promise<unknown>;
  /** Kills the Redis of the third host, and resolves when the side has noticed. */
  readonly loseReplica: () => Promise<unknown>;
  /** The loopback port on which HAProxy routes writes to the primary. */
  readonly proxyPort: number;
};

export async function startClusterduckSide(context: CleanupContext, downAfterMs: number): Promise<RedisSide> {
  const network = await startRedisHosts(context);
  const [primary, second, third] = network.hosts;
  const proxyPort = await freePort();
  const frontends = { writes: { cluster: "cache", role: "primary", bind: `127.0.0.1:${proxyPort}` } };
  const edge = { type: "haproxy", mode: "file", deliver: "agents", clusters: ["cache"], frontends };
  const policy = { down_after: `${downAfterMs}ms` };
  const managed = await manageHosts(context, network, { policy, balancers: { edge } });
  const { coordinators, authority, moveLeaderTo } = managed;
  await startManagedHaproxy(context, network, { coordinators, tls: await authority.issue("agent", "edge") });
  return {
    ...network,
    proxyPort,
    moveLeaderTo,
    promote: () => succeed(managed, "nodes", "promote", "cache", second.addr),
    loseReplica: async () => {
      await third.stop("SIGKILL", "redis");
      await managed.untilPromotable(primary, [second]);
    },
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
  const all = { ...agent, id: "edge", state_dir: join(folder, "edge"), dns: false, http: false, proxies };
  writeFileSync(file, `agent: ${JSON.stringify(all)}\n`);
  const running = runProgram("duck-agent", ["-c", file]);
  atEnd(context, () => running.kill());
  await until(() => existsSync(path ?? ""), "HAProxy's file");
  const haproxy = await startHaproxy({ files: [path ?? ""], masterSocket: master ?? "" });
  atEnd(context, () => haproxy.stop());
}

export async function startSentinelSide(context: CleanupContext, downAfterMs: number): Promise<RedisSide> {
  const network = await startRedisHosts(context);
  const { hosts } = network;
  const { sentinels, untilAllReport } = await installSentinels(context, {
    hosts,
    primary: hosts[0],
    replicas: hosts.slice(1),
    downAfterMs,
  });
  return {
    ...network,
    proxyPort: await startCheckingHaproxy(context, network),
    promote: async (...options) => sentinels[0]?.call("SENTINEL", "FAILOVER", "cache", ...options),
    moveLeaderTo: async () => undefined,
    loseReplica: async () => {
      await hosts[2].stop("SIGKILL", "redis");
      await untilAllReport("disconnected", "SENTINEL", "REPLICAS", "cache");
    },
  };
}

/** The usual setup with Redis Sentinel: HAProxy finds the primary with its own checks. */
async function startCheckingHaproxy(context: CleanupContext, { folder, hosts }: RedisHosts): Promise<number> {
  const port = await freePort();
  const [file, masterSocket] = [join(folder, "haproxy.cfg"), join(folder, "m.sock")];
  const servers = hosts.map(({ name, addr }) => `  server ${name} ${addr} check inter 1s`);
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
  atEnd(context, () => haproxy.stop());
  return port;
}
