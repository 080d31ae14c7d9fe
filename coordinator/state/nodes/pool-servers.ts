import type { ClusterConfig } from "../../../common/config/model.js";
import { matchesName } from "../name-pattern.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult, NodeRecord, PoolServerRecord, StateView } from "../model.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state.js";

/** Starts that failed, of each cluster: later ones push them out. */
const MAX_FAILED = 8;

/** The servers that agents run, or try to run, for a cluster; without those that failed. */
export function poolServersOf(
  { poolServers }: Pick<StateView, "poolServers">,
  cluster: string,
): readonly PoolServerRecord[] {
  return [...poolServers.values()].filter((each) => each.cluster === cluster && each.phase !== "failed");
}

/** Starts for a cluster that failed lately; the newest is the last. */
export function failedServersOf(
  { poolServers }: Pick<StateView, "poolServers">,
  cluster: string,
): readonly PoolServerRecord[] {
  return [...poolServers.values()].filter((each) => each.cluster === cluster && each.phase === "failed");
}

/**
 * Those that may start servers for a cluster now. Any agent can say that it has the command, and would get the cluster's
 * traffic and passwords for it: so it has to be one that may add nodes there.
 */
export function ableAgents<
  Agent extends {
    readonly id: string;
    readonly isConnected: boolean;
    readonly isCertified?: boolean;
    readonly clusters?: readonly string[];
    readonly serverCommands?: readonly string[];
  },
>(
  state: Pick<StateView, "agents" | "config">,
  connected: readonly Agent[],
  cluster: string,
): readonly Agent[] {
  const { pool, agents: names = ["*"] } = clusterConfig(state, cluster) ?? {};
  if (pool === undefined) return [];
  const isLetIn = ({ id, isCertified = false, clusters = [cluster] }: Agent): boolean =>
    !isCertified || (clusters.includes(cluster) && names.some((pattern) => matchesName(pattern, id)));
  return connected
    .filter(isLetIn)
    .filter(
      ({ id, isConnected, serverCommands = [] }) =>
        isConnected && serverCommands.includes(pool.start) && state.agents.get(id)?.drain === undefined,
    );
}

/** How many nodes a cluster has, and how many it wants. */
export type PoolStanding = {
  /** Its own that serve or are about to. */
  readonly servers: readonly { readonly server: PoolServerRecord; readonly node: NodeRecord | undefined }[];
  /** With those that nobody has started for it. */
  readonly have: number;
  /** Of these, in reserve. */
  readonly spare: number;
  readonly wanted: number;
};

export function standingOf(
  state: Pick<StateView, "poolServers" | "nodes">,
  { name, minActiveNodes, minSpareNodes }: ClusterConfig,
): PoolStanding {
  const nodes = clusterNodes(state, name);
  const byAddr = new Map(nodes.map((node) => [node.addr, node]));
  const all = poolServersOf(state, name);
  const pooled = new Set(all.map(({ addr }) => addr));
  const servers = all
    .filter(({ phase }) => phase === "starting" || phase === "serving")
    .map((server) => ({ server, node: byAddr.get(server.addr) }))
    .filter(({ node }) => node === undefined || !isSetAside(node));
  const others = nodes.filter((node) => !pooled.has(node.addr) && isCounted(node));
  const areSpare = [
    ...others.map(({ overlay }) => overlay !== null),
    ...servers.map(({ server, node }) => (node === undefined ? server.isSpare : node.overlay !== null)),
  ];
  const spare = areSpare.filter(Boolean).length;
  return { servers, have: areSpare.length, spare, wanted: minActiveNodes + minSpareNodes };
}

/** Whoever an operator has taken out does no work, and is not ours to stop. */
function isSetAside({ overlay }: NodeRecord): boolean {
  return overlay !== null && overlay.kind !== "spare";
}

/** Serving, in reserve, or not judged yet: at the first start nobody is missing. */
function isCounted(node: NodeRecord): boolean {
  const isNew = node.cutIndex === 0 && node.state === "unknown";
  return !isSetAside(node) && (heldStateOf(node) === "healthy" || isNew);
}

/** Orders an agent to start a server, so that a cluster has enough nodes. Its ID is the entry's index. */
type StartServerCommand = {
  readonly type: "startServer";
  readonly cluster: string;
  readonly command: string;
  readonly agentId: string;
  readonly isSpare: boolean;
  readonly reason: string;
  /** Reject the command unless these are the IDs of all the cluster's servers. */
  readonly besides: readonly string[];
};

/** Who decided on it has to have seen the same servers: of two leaders that see one gap, one fills it. */
export function startServer(context: ApplyContext, command: StartServerCommand): CommandResult {
  const { state, index, atMs } = context;
  const { cluster, agentId, isSpare, reason, besides } = command;
  if (clusterConfig(state, cluster) === undefined)
    return refused("NOT_FOUND", `Cannot start a server: cluster "${cluster}" not found`);
  const known = poolServersOf(state, cluster).map(({ id }) => id);
  if (known.join() !== besides.join())
    return refused("CONFLICT", `The pool of cluster "${cluster}" has changed in the meantime`);
  const id = String(index);
  const what = { id, cluster, agentId, isSpare, command: command.command };
  const server = { ...what, addr: "", error: "", phase: "starting", sinceMs: atMs } as const;
  state.poolServers.set(id, server);
  tell(context, server, `Agent "${agentId}" is starting server ${command.command}: ${reason}`);
  return ACCEPTED;
}

/** The server responds, for the first time or again. */
type NoteServerCommand = { readonly type: "noteServer"; readonly id: string; readonly addr: string };

export function noteServer(context: ApplyContext, { id, addr }: NoteServerCommand): CommandResult {
  const known = context.state.poolServers.get(id);
  if (known === undefined || !isWanted(known)) return notWanted(id);
  const server = { ...known, addr, phase: "serving", sinceMs: context.atMs } as const;
  context.state.poolServers.set(id, server);
  tell(context, server, `Server ${known.command} is running at ${addr}`);
  return ACCEPTED;
}

/** The server is not serving, though it may still run. Another server may replace it. */
type MissServerCommand = { readonly type: "missServer"; readonly id: string; readonly reason: string };

export function missServer(context: ApplyContext, { id, reason }: MissServerCommand): CommandResult {
  const known = context.state.poolServers.get(id);
  if (known?.phase !== "serving") return notWanted(id);
  const server = { ...known, phase: "missing", sinceMs: context.atMs } as const;
  context.state.poolServers.set(id, server);
  tell(context, server, `Server ${known.command} at ${known.addr} is missing: ${reason}`);
  return ACCEPTED;
}

type StopServerCommand = {
  readonly type: "stopServer";
  readonly id: string;
  readonly reason: string;
  /** Delays the next start. */
  readonly isFailure: boolean;
};

export function stopServer(
  context: ApplyContext,
  { id, reason, isFailure }: StopServerCommand,
): CommandResult {
  const known = context.state.poolServers.get(id);
  if (known === undefined || !isWanted(known)) return notWanted(id);
  const error = isFailure ? reason : "";
  const server = { ...known, phase: "stopping", error, sinceMs: context.atMs } as const;
  context.state.poolServers.set(id, server);
  tell(context, server, `Agent "${known.agentId}" was asked to stop server ${known.command}: ${reason}`);
  return ACCEPTED;
}

/** Its agent may run it. */
export function isWanted({ phase }: PoolServerRecord): boolean {
  return phase === "starting" || phase === "serving" || phase === "missing";
}

function notWanted(id: string): CommandResult {
  return refused("CONFLICT", `Server ${id} is no longer needed`);
}

/** The server has exited. An empty `error` means that it was stopped as ordered. */
type EndServerCommand = { readonly type: "endServer"; readonly id: string; readonly error: string };

/** What failed is remembered until it ends once more, so that the next start waits. */
export function endServer(context: ApplyContext, { id, error }: EndServerCommand): CommandResult {
  const { poolServers } = context.state;
  const known = poolServers.get(id);
  if (known === undefined) return refused("CONFLICT", `Server ${id} has already stopped`);
  if (known.phase === "failed") {
    poolServers.delete(id);
    return ACCEPTED;
  }
  const why = error === "" ? known.error : error;
  poolServers.delete(id);
  if (why !== "") {
    const failed = failedServersOf(context.state, known.cluster);
    for (const oldest of failed.slice(0, Math.max(0, failed.length + 1 - MAX_FAILED)))
      poolServers.delete(oldest.id);
    poolServers.set(id, { ...known, phase: "failed", error: why, sinceMs: context.atMs });
  }
  const who = `Agent "${known.agentId}"`;
  if (why === "") tell(context, known, `${who} no longer runs server ${known.command}`, "stopped");
  else tell(context, known, `${who} could not keep server ${known.command} running: ${why}`, "failed");
  return ACCEPTED;
}

function tell(
  context: ApplyContext,
  { id, cluster, agentId, addr, phase }: PoolServerRecord,
  message: string,
  now: PoolServerRecord["phase"] | "stopped" = phase,
): void {
  const data = { server: id, agent: agentId, phase: now };
  context.emit({ type: "pool", cluster, addr, message, data });
}
