/**
 * Which servers agents start and stop, so that a cluster has as many nodes as its `min_active_nodes` and
 * `min_spare_nodes` say. Pure: the leader asks again after each entry, and a new leader goes on from what is committed.
 */
import { backoffMs } from "../../../common/async/backoff.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { ClusterConfig } from "../../../common/config/model.js";
import { formatDuration } from "../../../common/text/duration.js";
import { nodeKey } from "../../../common/model/node.js";
import type { PoolServerReport } from "../../../common/model/pool.js";
import { counted } from "../../../common/text/plural.js";
import { allows } from "../../state/features.js";
import type { Command } from "../../state/commands.js";
import type { NodeRecord, PoolServerRecord, StateView } from "../../state/model.js";
import { poolAgents, failedServersOf, poolServersOf, poolCapacity } from "../../state/nodes/pool-servers.js";
import { clusterConfig, clusterNodes } from "../../state/state.js";
import type { Chore } from "../housekeeping.js";

/** An agent as this coordinator hears it. */
export type PoolAgent = {
  readonly id: string;
  readonly zone: string;
  readonly isConnected: boolean;
  /** It has shown a certificate, which may be for some `clusters` only. */
  readonly isCertified?: boolean;
  readonly clusters?: readonly string[];
  /** Names of the commands that it may start servers with. */
  readonly serverCommands?: readonly string[];
  /** What became of those that it was to start. Key: id. */
  readonly poolServers?: ReadonlyMap<string, PoolServerReport>;
};

/** One that has served is missed when its agent, or after that it, does not bring it back. Milliseconds. */
const AGENT_BACK_WITHIN_MS = 1_500;
const BACK_WITHIN_MS = 30_000;
/** It runs, and may be loading its data. Then it hangs, and is stopped. Milliseconds. */
const HANGS_AFTER_MS = 600_000;
/** Nothing may have changed in a cluster for so long before a server that is too many leaves it. Milliseconds. */
const CALM_MS = 30_000;
/** At once in one cluster, and on one agent: they share its disk and its processors. */
const STARTING_MAX = 3;
/** The delay before the next start after a failed one. */
const START_BACKOFF = { firstMs: 1_000, maxMs: 60_000 };
const FAILURE_COUNTS_MS = 600_000;

type Pool = NonNullable<ClusterConfig["pool"]>;

type World = {
  readonly state: Pick<StateView, "poolServers" | "nodes" | "agents" | "config" | "featureLevel">;
  readonly agents: readonly PoolAgent[];
  /** For how long an agent has not been here. Milliseconds. */
  readonly awayMs: (agentId: string) => number;
  /** Unix milliseconds of the leader. */
  readonly nowMs: number;
};

export function poolChores(world: World): readonly Chore[] {
  const { state } = world;
  if (!allows(state, "pools")) return [];
  const news = [...state.poolServers.values()].flatMap((server): readonly Chore[] => {
    const command = follow(server, world);
    return command === null ? [] : [{ key: `server ${server.id}`, command }];
  });
  const steps = Object.values(state.config.value.clusters).flatMap((cluster) =>
    cluster.pool === undefined ? [] : balance(cluster, cluster.pool, world),
  );
  return [...news, ...steps];
}

/** What an agent tells of a server, or time. Whoever is silent, but serves, is left alone. */
function follow(server: PoolServerRecord, { state, agents, awayMs, nowMs }: World): Command | null {
  const { id, phase, cluster, agentId, addr, sinceMs } = server;
  if (phase === "failed")
    return nowMs - sinceMs > FAILURE_COUNTS_MS ? { type: "endServer", id, error: "" } : null;
  const agent = agents.find((each) => each.id === agentId && each.isConnected);
  const words = agent?.poolServers;
  const word = words?.get(id);
  const isGone = !state.agents.has(agentId) || (words !== undefined && word === undefined);
  if (isGone && (phase === "stopping" || phase === "missing")) return { type: "endServer", id, error: "" };
  if (phase === "stopping") return null;
  if (word !== undefined && word.error !== "") return { type: "endServer", id, error: word.error };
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
  const isAgentLost = agentAwayMs > AGENT_BACK_WITHIN_MS;
  if (phase === "starting") {
    if (word !== undefined && word.addr !== "") return { type: "noteServer", id, addr: word.addr };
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
    // Until its agent has told, another server may have taken its port.
    if (isServing && (agent === undefined || word !== undefined)) return { type: "noteServer", id, addr };
    if (agent !== undefined && node === undefined) return stop("it was removed from its cluster", false);
    const isLeading = node?.role === "primary" && isReplicated(clusterNodes(state, cluster));
    // A server that restarts needs as long as a new one.
    const limitMs = Math.max(HANGS_AFTER_MS, startTimeoutMs);
    if (agent === undefined || nowMs - sinceMs <= limitMs || isLeading) return null;
    const limit = formatDuration(limitMs);
    return stop(
      `its process is running, but it stayed unhealthy for ${limit}; set a longer pool.start_timeout if it needs more time`,
      true,
    );
  }
  // Its port may have been taken while it was down.
  if (word !== undefined && word.addr !== "" && word.addr !== addr)
    return { type: "noteServer", id, addr: word.addr };
  if (isServing) return null;
  if (isAgentLost) return { type: "missServer", id, reason: `agent "${agentId}" is also disconnected` };
  const isBackLate = nowMs - Math.max(sinceMs, node?.sinceMs ?? 0) > BACK_WITHIN_MS;
  return isBackLate ? { type: "missServer", id, reason: "it did not recover" } : null;
}

/** One step towards what a cluster wants, if any is missing: the next one is decided on when this is committed. */
function balance(cluster: ClusterConfig, pool: Pool, world: World): readonly Chore[] {
  const { state, nowMs } = world;
  const { name, minActiveNodes, minSpareNodes } = cluster;
  const nodes = clusterNodes(state, name);
  const all = poolServersOf(state, name);
  const { servers, have, spare, wanted } = poolCapacity(state, cluster);
  const reason = `the pool has ${have} of ${counted(wanted, "required node")}`;
  if (have < wanted) {
    const isSpare = have - spare >= minActiveNodes;
    const agentId = mayStart(name, world) ? chooseAgent(name, pool, world) : null;
    if (agentId === null) return [];
    const besides = all.map(({ id }) => id);
    const server = { cluster: name, command: pool.start, agentId, isSpare, reason, besides };
    // One after the other in all clusters, so that each sees where the last one went.
    return [{ key: "start server", command: { type: "startServer", ...server } }];
  }
  const isReserveShort = have - spare > minActiveNodes && spare < minSpareNodes;
  if (have === wanted && !isReserveShort) return [];
  if (![...nodes, ...all].every(({ sinceMs }) => nowMs - sinceMs > CALM_MS)) return [];
  // Those who follow a primary need it.
  const free = servers.filter(({ node }) => node?.role !== "primary" || !isReplicated(nodes));
  const isActive = ({ node }: (typeof free)[number]): boolean => node?.overlay === null;
  const key = `pool ${name}`;
  if (have > wanted) {
    const last = (have - spare > minActiveNodes ? free.findLast(isActive) : undefined) ?? free.at(-1);
    if (last === undefined) return [];
    return [{ key, command: { type: "stopServer", id: last.server.id, reason, isFailure: false } }];
  }
  const addr = free.findLast(isActive)?.server.addr;
  if (addr === undefined) return [];
  const overlay = {
    kind: "spare",
    reason: `the pool has ${spare} of ${counted(minSpareNodes, "required spare node")}`,
    untilMs: null,
  } as const;
  return [{ key, command: { type: "setOverlay", node: { cluster: name, addr }, overlay } }];
}

function isReplicated(nodes: readonly NodeRecord[]): boolean {
  return nodes.some(({ role }) => role === "replica");
}

function mayStart(cluster: string, world: World): boolean {
  const { state, nowMs } = world;
  const starting = poolServersOf(state, cluster).filter(({ phase }) => phase === "starting");
  const failures = failedServersOf(state, cluster);
  const last = failures.at(-1);
  const pauseMs = backoffMs(START_BACKOFF, failures.length);
  return starting.length < STARTING_MAX && (last === undefined || nowMs >= last.sinceMs + pauseMs);
}

/** Who has room: first where nothing failed lately, then where, and in whose zone, fewest of them run. */
function chooseAgent(cluster: string, pool: Pool, world: World): string | null {
  const { state, agents } = world;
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
        (left.id < right.id ? -1 : 1),
    );
  return ranked[0]?.id ?? null;
}
