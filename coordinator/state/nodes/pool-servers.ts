/** Queries and commands for the servers that agents run to keep a cluster at its minimum size. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { matchesName } from "../name-pattern.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult, NodeRecord, PoolServerRecord, StateView } from "../model.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state.js";

/** How many failed servers are kept per cluster. */
const MAX_FAILED = 8;

/** The cluster's pool servers, except failed ones. */
export function poolServersOf(
  { poolServers }: Pick<StateView, "poolServers">,
  cluster: string,
): readonly PoolServerRecord[] {
  return [...poolServers.values()].filter((each) => each.cluster === cluster && each.phase !== "failed");
}

/** The cluster's recently failed servers, oldest first. */
export function failedServersOf(
  { poolServers }: Pick<StateView, "poolServers">,
  cluster: string,
): readonly PoolServerRecord[] {
  return [...poolServers.values()].filter((each) => each.cluster === cluster && each.phase === "failed");
}

export type PoolCandidate = {
  readonly id: string;
  readonly isConnected: boolean;
  /** The agent authenticated with a certificate, which may restrict it to `clusters`. */
  readonly isCertified?: boolean;
  readonly clusters?: readonly string[];
  /** Names of the commands that the agent may start servers with. */
  readonly serverCommands?: readonly string[];
};

/**
 * The agents that can start a server for the cluster now. Any agent can claim to have the command, and would then
 * receive the cluster's traffic and passwords. So it must also be authorized to add nodes to the cluster.
 */
export function poolAgents<Agent extends PoolCandidate>(
  state: Pick<StateView, "agents" | "config">,
  connected: readonly Agent[],
  cluster: string,
): readonly Agent[] {
  const { pool, agents: names = ["*"] } = clusterConfig(state, cluster) ?? {};
  if (pool === undefined) return [];
  const isAuthorized = ({ id, isCertified = false, clusters = [cluster] }: Agent): boolean =>
    !isCertified || (clusters.includes(cluster) && names.some((pattern) => matchesName(pattern, id)));
  return connected
    .filter(isAuthorized)
    .filter(
      ({ id, isConnected, serverCommands = [] }) =>
        isConnected && serverCommands.includes(pool.start) && state.agents.get(id)?.drain === undefined,
    );
}

export type PoolCapacity = {
  /** The pool servers that are serving or starting. */
  readonly servers: readonly { readonly server: PoolServerRecord; readonly node: NodeRecord | undefined }[];
  /** `servers` plus the usable nodes that the pool did not start. */
  readonly have: number;
  /** How many of `have` are spares. */
  readonly spare: number;
  readonly wanted: number;
};

export function poolCapacity(
  state: Pick<StateView, "poolServers" | "nodes">,
  { name, minActiveNodes, minSpareNodes }: ClusterConfig,
): PoolCapacity {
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

/** A node that an operator has taken out does not count as capacity, and the pool must not stop it. */
function isSetAside({ overlay }: NodeRecord): boolean {
  return overlay !== null && overlay.kind !== "spare";
}

/** Healthy nodes and spares count. So do unchecked nodes, or the first start would look like a shortage. */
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

/** The check of `besides` is a compare-and-swap: if two leaders see the same shortage, only one starts a server. */
export function startPoolServer(context: ApplyContext, command: StartServerCommand): CommandResult {
  const { state, index } = context;
  const { cluster, agentId, isSpare, reason, besides } = command;
  if (clusterConfig(state, cluster) === undefined)
    return refused("NOT_FOUND", `Cannot start a server: cluster "${cluster}" not found`);
  const ids = poolServersOf(state, cluster).map(({ id }) => id);
  if (ids.join() !== besides.join())
    return refused("CONFLICT", `The pool of cluster "${cluster}" has changed in the meantime`);
  const id = String(index);
  const order = { id, cluster, agentId, isSpare, command: command.command };
  const message = `Agent "${agentId}" is starting server ${command.command}: ${reason}`;
  return enterPhase(context, { ...order, addr: "", error: "", phase: "starting" }, message);
}

/** The server responds, for the first time or again. */
type NoteServerCommand = { readonly type: "noteServer"; readonly id: string; readonly addr: string };

export function noteServer(context: ApplyContext, { id, addr }: NoteServerCommand): CommandResult {
  const record = context.state.poolServers.get(id);
  if (record === undefined || !shouldRun(record)) return notWanted(id);
  const message = `Server ${record.command} is running at ${addr}`;
  return enterPhase(context, { ...record, addr, phase: "serving" }, message);
}

/** The server is not serving, though it may still run. Another server may replace it. */
type MissServerCommand = { readonly type: "missServer"; readonly id: string; readonly reason: string };

export function missServer(context: ApplyContext, { id, reason }: MissServerCommand): CommandResult {
  const record = context.state.poolServers.get(id);
  if (record?.phase !== "serving") return notWanted(id);
  const message = `Server ${record.command} at ${record.addr} is missing: ${reason}`;
  return enterPhase(context, { ...record, phase: "missing" }, message);
}

type StopServerCommand = {
  readonly type: "stopServer";
  readonly id: string;
  readonly reason: string;
  /** The server is stopped because it failed, which delays the next start. */
  readonly isFailure: boolean;
};

export function stopPoolServer(
  context: ApplyContext,
  { id, reason, isFailure }: StopServerCommand,
): CommandResult {
  const record = context.state.poolServers.get(id);
  if (record === undefined || !shouldRun(record)) return notWanted(id);
  const error = isFailure ? reason : "";
  const message = `Agent "${record.agentId}" was asked to stop server ${record.command}: ${reason}`;
  return enterPhase(context, { ...record, phase: "stopping", error }, message);
}

/** Whether the server's agent should keep it running. */
export function shouldRun({ phase }: PoolServerRecord): boolean {
  return phase === "starting" || phase === "serving" || phase === "missing";
}

function enterPhase(context: ApplyContext, next: Omit<PoolServerRecord, "sinceMs">, message: string) {
  const server = { ...next, sinceMs: context.atMs };
  context.state.poolServers.set(server.id, server);
  emit(context, server, message);
  return ACCEPTED;
}

function notWanted(id: string): CommandResult {
  return refused("CONFLICT", `Server ${id} is no longer needed`);
}

/** The server has exited. An empty `error` means that it was stopped as ordered. */
type EndServerCommand = { readonly type: "endServer"; readonly id: string; readonly error: string };

/** A failed server stays in the state, to delay the next start. A second `endServer` removes it. */
export function endServer(context: ApplyContext, { id, error }: EndServerCommand): CommandResult {
  const { poolServers } = context.state;
  const record = poolServers.get(id);
  if (record === undefined) return refused("CONFLICT", `Server ${id} has already stopped`);
  poolServers.delete(id);
  if (record.phase === "failed") return ACCEPTED;
  const cause = error === "" ? record.error : error;
  if (cause !== "") {
    const failed = failedServersOf(context.state, record.cluster);
    for (const oldest of failed.slice(0, Math.max(0, failed.length + 1 - MAX_FAILED)))
      poolServers.delete(oldest.id);
    poolServers.set(id, { ...record, phase: "failed", error: cause, sinceMs: context.atMs });
  }
  const agent = `Agent "${record.agentId}"`;
  if (cause === "") emit(context, record, `${agent} no longer runs server ${record.command}`, "stopped");
  else emit(context, record, `${agent} could not keep server ${record.command} running: ${cause}`, "failed");
  return ACCEPTED;
}

function emit(
  context: ApplyContext,
  { id, cluster, agentId, addr, phase }: PoolServerRecord,
  message: string,
  newPhase: PoolServerRecord["phase"] | "stopped" = phase,
): void {
  const data = { server: id, agent: agentId, phase: newPhase };
  context.emit({ type: "pool", cluster, addr, message, data });
}
