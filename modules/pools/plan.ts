/**
 * Plans which pool servers agents start and stop to meet a cluster's `min_active_nodes` and `min_spare_nodes`. Pure:
 * the leader calls it again after each log entry, and a new leader continues from the committed state.
 */
import { backoffMs } from "../../common/async/backoff.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { formatDuration } from "../../common/text/duration.js";
import { nodeKey } from "../../common/model/node.js";
import type { PoolServerReport } from "../../common/model/pool.js";
import { compareText } from "../../common/text/compare-text.js";
import { counted } from "../../common/text/plural.js";
import { allows } from "../../coordinator/state/features.js";
import type { Command, Chore } from "../../coordinator/state/commands.js";
import type { NodeRecord, PoolServerRecord, StateView } from "../../coordinator/state/model.js";
import {
  poolAgents,
  failedServersOf,
  poolServersOf,
  poolCapacity,
  type PoolCandidate,
} from "../../coordinator/state/nodes/pool-servers.js";
import { clusterConfig, clusterNodes } from "../../coordinator/state/state.js";

export type PoolAgent = PoolCandidate & {
  readonly zone: string;
  /** The agent's report on each server that it was assigned, by server ID. */
  readonly poolServers?: ReadonlyMap<string, PoolServerReport>;
};

/** A down server becomes "missing" after its agent has been disconnected this long, or after RECOVERY_TIMEOUT_MS. */
const AGENT_RECONNECT_MS = 1_500;
const RECOVERY_TIMEOUT_MS = 30_000;
/** A running server that stays unhealthy may be loading data. After this time it counts as hung and is stopped. */
const HANGS_AFTER_MS = 600_000;
/** A cluster must be unchanged for this long before a surplus server is stopped or made a spare. */
const STABLE_MS = 30_000;
/** Limits concurrent starts per cluster, and per agent, where they share a disk and CPUs. */
const STARTING_MAX = 3;
/** The delay before the next start after a failed one. */
const START_BACKOFF = { firstMs: 1_000, maxMs: 60_000 };
const FAILURE_RETENTION_MS = 600_000;

type Pool = NonNullable<ClusterConfig["pool"]>;

type PoolInput = {
  readonly state: Pick<StateView, "poolServers" | "nodes" | "agents" | "config" | "featureLevel">;
  readonly agents: readonly PoolAgent[];
  /** How long an agent has been disconnected. */
  readonly awayMs: (agentId: string) => number;
  /** The leader's Unix time. */
  readonly nowMs: number;
};

export function poolChores(input: PoolInput): readonly Chore[] {
  const { state } = input;
  if (!allows(state, "pools")) return [];
  const updates = [...state.poolServers.values()].flatMap((server): readonly Chore[] => {
    const command = reconcileServer(server, input);
    return command === null ? [] : [{ key: `server ${server.id}`, command }];
  });
  const steps = Object.values(state.config.value.clusters).flatMap((cluster) =>
    cluster.pool === undefined ? [] : reconcilePool(cluster, cluster.pool, input),
  );
  return [...updates, ...steps];
}

/** Advances one server's phase from its agent's report or a timeout. A serving node survives the loss of its agent. */
function reconcileServer(
  server: PoolServerRecord,
  { state, agents, awayMs, nowMs }: PoolInput,
): Command | null {
  const { id, phase, cluster, agentId, addr, sinceMs } = server;
  if (phase === "failed")
    return nowMs - sinceMs > FAILURE_RETENTION_MS ? { type: "endServer", id, error: "" } : null;
  const agent = agents.find((each) => each.id === agentId && each.isConnected);
  const reports = agent?.poolServers;
  const report = reports?.get(id);
  const hasVanished = !state.agents.has(agentId) || (reports !== undefined && report === undefined);
  if (hasVanished && (phase === "stopping" || phase === "missing"))
    return { type: "endServer", id, error: "" };
  if (phase === "stopping") return null;
  if (report !== undefined && report.error !== "") return { type: "endServer", id, error: report.error };
  const stop = (reason: string, isFailure: boolean): Command => ({
    type: "stopServer",
    id,
    reason,
    isFailure,
  });
  const pool = clusterConfig(state, cluster)?.pool;
  if (pool === undefined) return stop("the pool was removed from its cluster", false);
  const { startTimeoutMs = CONFIG_DEFAULTS.server.startTimeoutMs } = pool;
  const agentAwayMs = agent === undefined ? awayMs(agentId) : 0;
  const isAgentLost = agentAwayMs > AGENT_RECONNECT_MS;
  if (phase === "starting") {
    if (report !== undefined && report.addr !== "") return { type: "noteServer", id, addr: report.addr };
    if (isAgentLost) return stop(`agent "${agentId}" is disconnected`, false);
    if (nowMs - sinceMs <= startTimeoutMs) return null;
    const limit = formatDuration(startTimeoutMs);
    return stop(
      `it did not accept connections within ${limit}; raise pool.start_timeout if it needs more time`,
      true,
    );
  }
  const node = state.nodes.get(nodeKey({ cluster, addr }));
  const isServing = node !== undefined && node.state !== "down";
  if (phase === "missing") {
    // Wait for a connected agent's report, because another server may have taken the port.
    if (isServing && (agent === undefined || report !== undefined)) return { type: "noteServer", id, addr };
    if (agent !== undefined && node === undefined) return stop("it was removed from its cluster", false);
    const isNeededPrimary = node?.role === "primary" && isReplicated(clusterNodes(state, cluster));
    // A server that restarts needs as long as a new one.
    const limitMs = Math.max(HANGS_AFTER_MS, startTimeoutMs);
    if (agent === undefined || nowMs - sinceMs <= limitMs || isNeededPrimary) return null;
    const limit = formatDuration(limitMs);
    return stop(
      `its process is running, but it stayed unhealthy for ${limit}; set a longer pool.start_timeout if it needs more time`,
      true,
    );
  }
  // The server may have restarted on a new port, because its old one was taken.
  if (report !== undefined && report.addr !== "" && report.addr !== addr)
    return { type: "noteServer", id, addr: report.addr };
  if (isServing) return null;
  if (isAgentLost) return { type: "missServer", id, reason: `agent "${agentId}" is also disconnected` };
  const isRecoveryOverdue = nowMs - Math.max(sinceMs, node?.sinceMs ?? 0) > RECOVERY_TIMEOUT_MS;
  return isRecoveryOverdue ? { type: "missServer", id, reason: "it did not recover" } : null;
}

/** Returns at most one step towards the desired size. The next is planned after that one is committed. */
function reconcilePool(cluster: ClusterConfig, pool: Pool, input: PoolInput): readonly Chore[] {
  const { state, nowMs } = input;
  const { name, minActiveNodes, minSpareNodes } = cluster;
  const nodes = clusterNodes(state, name);
  const all = poolServersOf(state, name);
  const { servers, have, spare, wanted } = poolCapacity(state, cluster);
  const reason = `the pool has ${have} of ${counted(wanted, "required node")}`;
  if (have < wanted) {
    const isSpare = have - spare >= minActiveNodes;
    const agentId = isStartAllowed(name, input) ? chooseAgent(name, pool, input) : null;
    if (agentId === null) return [];
    const besides = all.map(({ id }) => id);
    const server = { cluster: name, command: pool.start, agentId, isSpare, reason, besides };
    // One key for all clusters serializes starts, so that each placement sees the previous one.
    return [{ key: "start server", command: { type: "startServer", ...server } }];
  }
  const lacksSpares = have - spare > minActiveNodes && spare < minSpareNodes;
  if (have === wanted && !lacksSpares) return [];
  if (![...nodes, ...all].every(({ sinceMs }) => nowMs - sinceMs > STABLE_MS)) return [];
  const removable = removableServers(servers, nodes);
  const isActive = ({ node }: (typeof removable)[number]): boolean => node?.overlay === null;
  const key = `pool ${name}`;
  if (have > wanted) {
    const last =
      (have - spare > minActiveNodes ? removable.findLast(isActive) : undefined) ?? removable.at(-1);
    if (last === undefined) return [];
    return [{ key, command: { type: "stopServer", id: last.server.id, reason, isFailure: false } }];
  }
  const addr = removable.findLast(isActive)?.server.addr;
  if (addr === undefined) return [];
  const overlay = {
    kind: "spare",
    reason: `the pool has ${spare} of ${counted(minSpareNodes, "required spare node")}`,
    untilMs: null,
  } as const;
  return [{ key, command: { type: "setOverlay", node: { cluster: name, addr }, overlay } }];
}

/** The servers that a pool may stop or make spares: all but a primary that has replicas. */
export function removableServers<Server extends { readonly node: NodeRecord | undefined }>(
  servers: readonly Server[],
  nodes: readonly NodeRecord[],
): readonly Server[] {
  return servers.filter(({ node }) => node?.role !== "primary" || !isReplicated(nodes));
}

function isReplicated(nodes: readonly NodeRecord[]): boolean {
  return nodes.some(({ role }) => role === "replica");
}

function isStartAllowed(cluster: string, input: PoolInput): boolean {
  const { state, nowMs } = input;
  const starting = poolServersOf(state, cluster).filter(({ phase }) => phase === "starting");
  const failures = failedServersOf(state, cluster);
  const last = failures.at(-1);
  const pauseMs = backoffMs(START_BACKOFF, failures.length);
  return starting.length < STARTING_MAX && (last === undefined || nowMs >= last.sinceMs + pauseMs);
}

/** Among agents with capacity, prefers the fewest recent failures, then the fewest servers, then the emptiest zone. */
function chooseAgent(cluster: string, pool: Pool, input: PoolInput): string | null {
  const { state, agents } = input;
  const servers = poolServersOf(state, cluster);
  const failures = failedServersOf(state, cluster);
  const starting = [...state.poolServers.values()].filter(({ phase }) => phase === "starting");
  const zoneOf = new Map(agents.map(({ id, zone }) => [id, zone]));
  const countOn = (id: string, list: readonly PoolServerRecord[]): number =>
    list.filter(({ agentId }) => agentId === id).length;
  const ranked = poolAgents(state, agents, cluster)
    .filter(({ id }) => countOn(id, servers) < pool.maxPerAgent && countOn(id, starting) < STARTING_MAX)
    .map(({ id, zone }) => ({
      id,
      failures: countOn(id, failures),
      servers: countOn(id, servers),
      inZone: servers.filter(({ agentId }) => zoneOf.get(agentId) === zone).length,
    }))
    .sort(
      (left, right) =>
        left.failures - right.failures ||
        left.servers - right.servers ||
        left.inZone - right.inZone ||
        compareText(left.id, right.id),
    );
  return ranked[0]?.id ?? null;
}
