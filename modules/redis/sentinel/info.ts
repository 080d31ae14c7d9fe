/** The reply to INFO. Fields that describe Redis's own build, keyspace or event loop are left out. */
import { clientEndpoint, instanceName, isDownForClients, isObjectivelyDown } from "./known-clusters.js";
import { runIdOf } from "./records.js";
import type { SentinelView } from "./records.js";

/** The Redis version whose Sentinel the replies match. */
export const REDIS_VERSION = "7.0.15";

export type ServerStats = {
  readonly port: number;
  readonly uptimeMs: number;
  readonly clients: number;
  readonly clientsMax: number;
  readonly connectionsTotal: number;
  readonly commandsTotal: number;
  readonly refusedTotal: number;
};

const SECONDS_PER_DAY = 86_400;

export function infoReply(requested: readonly string[], view: SentinelView, stats: ServerStats): string {
  const names = requested.map((name) => name.toLowerCase());
  const isAll = names.length === 0 || names.some((name) => /^(all|default|everything)$/.test(name));
  return Object.entries(sectionsOf(view, stats))
    .filter(([title]) => isAll || names.includes(title.toLowerCase()))
    .map(([title, fields]) => {
      const lines = Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`);
      return `# ${title}\r\n${lines.join("")}`;
    })
    .join("\r\n");
}

function sectionsOf(
  { id, clusters, others }: SentinelView,
  stats: ServerStats,
): Record<string, Record<string, string | number>> {
  const uptimeSeconds = Math.floor(stats.uptimeMs / 1_000);
  const cpu = process.cpuUsage();
  const primaries = clusters.all.map((cluster, at): [string, string] => {
    const { name, primary, replicas } = cluster;
    const status = isObjectivelyDown(primary) ? "odown" : isDownForClients(primary) ? "sdown" : "ok";
    const state = `status=${status},address=${instanceName(clientEndpoint(primary, cluster))}`;
    return [`master${at}`, `name=${name},${state},slaves=${replicas.length},sentinels=${others.length + 1}`];
  });
  return {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: "sentinel",
      // Valkey's name for `redis_mode`.
      server_mode: "sentinel",
      run_id: runIdOf(id),
      tcp_port: stats.port,
      uptime_in_seconds: uptimeSeconds,
      uptime_in_days: Math.floor(uptimeSeconds / SECONDS_PER_DAY),
    },
    Clients: { connected_clients: stats.clients, maxclients: stats.clientsMax },
    Stats: {
      total_connections_received: stats.connectionsTotal,
      total_commands_processed: stats.commandsTotal,
      rejected_connections: stats.refusedTotal,
    },
    CPU: { used_cpu_sys: (cpu.system / 1e6).toFixed(6), used_cpu_user: (cpu.user / 1e6).toFixed(6) },
    Sentinel: {
      sentinel_masters: primaries.length,
      sentinel_tilt: 0,
      sentinel_tilt_since_seconds: -1,
      sentinel_running_scripts: 0,
      sentinel_scripts_queue_length: 0,
      sentinel_simulate_failure_flags: 0,
      ...Object.fromEntries(primaries),
    },
  };
}
