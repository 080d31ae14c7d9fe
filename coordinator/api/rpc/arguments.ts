/** Validates a request's arguments, and looks up the objects that they name. NOT_FOUND lists or suggests existing names. */
import { closestMatch } from "../../../common/config/problems/suggest.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { compareText } from "../../../common/text/compare-text.js";
import { ClusterduckError, invalidArgument } from "../../../common/errors.js";
import { canonicalAddress, nodeAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { commaList } from "../../../common/text/name-list.js";
import { DEFAULT_DRAIN_TIMEOUT_MS } from "../../../common/model/restart.js";
import { DAY_MS, formatDuration } from "../../../common/text/duration.js";
import type { Grant } from "../../../common/auth/roles.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { clusterConfig, clusterNodes } from "../../state/state.js";
import type { StartRestartRequest } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { scopedContext } from "../access/scoped-context.js";
import type { ControlContext } from "../context.js";

const NAMES_SHOWN = 5;
const DURATION_MAX_MS = 366 * 86_400_000;
const REASON_MAX_CHARS = 500;

export function requireCluster(state: StateView, name: string): ClusterConfig {
  const cluster = clusterConfig(state, name);
  if (cluster !== undefined) return cluster;
  throw new ClusterduckError(
    "NOT_FOUND",
    `No cluster ${JSON.stringify(name)}: ${alternatives(name, Object.keys(state.config.value.clusters), "cluster")}`,
    { hint: "duckctl clusters list" },
  );
}

/** Like `requireCluster`, but only the clusters that the caller may see exist, also in the error's suggestions. */
export function requireVisibleCluster(grant: Grant, context: ControlContext, name: string): ClusterConfig {
  return requireCluster(scopedContext(grant, context).replica.state, name);
}

/** The filter of a list request: an empty name matches every cluster. @throws ClusterduckError NOT_FOUND */
export function clusterFilter(state: StateView, name: string): (cluster: string) => boolean {
  if (name !== "") requireCluster(state, name);
  return (cluster) => name === "" || cluster === name;
}

/** The sorted names of the clusters that a request selects and the caller may see. @throws ClusterduckError NOT_FOUND */
export function selectedClusters(
  state: StateView,
  { cluster, clusters }: { readonly cluster: string; readonly clusters: readonly string[] },
  visible: readonly string[] | null | undefined,
): string[] {
  const listed = new Set(clusters);
  return Object.keys(state.config.value.clusters)
    .filter(clusterFilter(state, cluster))
    .filter((name) => (listed.size === 0 || listed.has(name)) && (visible?.includes(name) ?? true))
    .sort();
}

/** Validates a node reference and normalizes its address. @throws ClusterduckError INVALID_ARGUMENT */
export function readNodeRef(node: NodeRef | undefined): NodeRef {
  if (node === undefined || node.cluster === "" || node.addr === "") {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      "A node needs a cluster and an address, as in `web 10.0.0.1:80`",
    );
  }
  return { cluster: node.cluster, addr: canonicalAddress(node.addr) };
}

export function requireNode(state: StateView, node: NodeRef): NodeRecord {
  const found = state.nodes.get(nodeKey(node));
  if (found !== undefined) return found;
  requireCluster(state, node.cluster);
  const addrs = clusterNodes(state, node.cluster).map(({ addr }) => addr);
  throw new ClusterduckError(
    "NOT_FOUND",
    `No node ${JSON.stringify(node.addr)} in cluster "${node.cluster}": ${listNames(addrs, "it has no nodes", "it has")}`,
    { hint: `duckctl nodes list ${node.cluster}` },
  );
}

/** The nodes of one cluster or, for an empty name, of all, sorted by cluster and address. */
export function nodesInOrder(state: Pick<StateView, "nodes">, cluster: string): readonly NodeRecord[] {
  return [...state.nodes.values()]
    .filter((node) => cluster === "" || node.cluster === cluster)
    .sort((left, right) => compareText(left.cluster, right.cluster) || compareText(left.addr, right.addr));
}

/** Selects nodes by cluster and address; empty matches all. @throws ClusterduckError NOT_FOUND, INVALID_ARGUMENT */
export function selectNodes(state: StateView, { cluster, addr }: NodeRef): readonly NodeRecord[] {
  if (cluster !== "" && addr !== "") return [requireNode(state, readNodeRef({ cluster, addr }))];
  if (cluster !== "") requireCluster(state, cluster);
  const wanted = addr === "" ? "" : nodeAddress(addr);
  return nodesInOrder(state, cluster).filter((node) => wanted === "" || node.addr === wanted);
}

/** Checks that a trigger is configured, or was removed but still has runs in the history. */
export function requireTrigger(state: StateView, cluster: string, trigger: string): void {
  const clusters = Object.values(state.config.value.clusters).filter(
    (each) => cluster === "" || each.name === cluster,
  );
  const configured = clusters.flatMap((each) => each.triggers.map(({ id }) => id));
  if (configured.includes(trigger)) return;
  const isOfRun = (run: { cluster: string; trigger: string }): boolean =>
    run.trigger === trigger && (cluster === "" || run.cluster === cluster);
  if ([...state.runs.values()].some(isOfRun)) return;
  const where = cluster === "" ? "" : ` in cluster "${cluster}"`;
  throw new ClusterduckError(
    "NOT_FOUND",
    `No trigger ${JSON.stringify(trigger)}${where}: ${alternatives(trigger, [...new Set(configured)], "trigger")}`,
    { hint: `duckctl triggers list${cluster === "" ? "" : ` ${cluster}`}` },
  );
}

export function requireBalancer(state: StateView, name: string): void {
  const { balancers } = state.config.value;
  if (Object.hasOwn(balancers, name)) return;
  throw new ClusterduckError(
    "NOT_FOUND",
    `No load balancer ${JSON.stringify(name)}: ${alternatives(name, Object.keys(balancers), "load balancer")}`,
    { hint: "duckctl balancers list" },
  );
}

/** Validates the operator's reason for a change. @throws ClusterduckError INVALID_ARGUMENT */
export function readReason({ reason }: { readonly reason: string }): string {
  if (reason.length <= REASON_MAX_CHARS && !/\p{Cc}/u.test(reason)) return reason;
  throw invalidArgument("reason", `one line of at most ${REASON_MAX_CHARS} characters`);
}

/** The expiry in Unix milliseconds, or null for a duration of 0. @throws ClusterduckError INVALID_ARGUMENT */
export function readExpiry({ durationMs }: { readonly durationMs: number }, nowMs: number): number | null {
  if (durationMs >= 0 && durationMs <= DURATION_MAX_MS)
    return durationMs === 0 ? null : Math.round(nowMs + durationMs);
  throw invalidArgument(`duration ${durationMs} ms`, "0 to 1 year");
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function readDrainTimeout({ drainTimeoutMs }: Pick<StartRestartRequest, "drainTimeoutMs">): number {
  return readTimeout("drain timeout", drainTimeoutMs ?? DEFAULT_DRAIN_TIMEOUT_MS, 0);
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function readTimeout(name: string, timeoutMs: number, minSeconds: number): number {
  if (timeoutMs >= minSeconds * 1_000 && timeoutMs <= DAY_MS) return Math.round(timeoutMs);
  const given = Number.isFinite(timeoutMs) ? formatDuration(timeoutMs) : timeoutMs;
  throw invalidArgument(`${name} ${given}`, `${minSeconds}s to 24h`);
}

function alternatives(wanted: string, names: readonly string[], noun: string): string {
  const suggestion = closestMatch(wanted, names);
  if (suggestion !== null) return `did you mean ${JSON.stringify(suggestion)}?`;
  const prefix = names.length === 1 ? `the only ${noun} is` : `the ${noun}s are`;
  return listNames(
    names,
    noun === "trigger" ? "no triggers are configured" : `the configuration has no ${noun}s`,
    prefix,
  );
}

function listNames(names: readonly string[], emptyText: string, prefix: string): string {
  if (names.length === 0) return emptyText;
  const quoted = names.toSorted().map((name) => JSON.stringify(name));
  return `${prefix} ${commaList(quoted, NAMES_SHOWN)}`;
}
