import { closestMatch } from "../../../common/config/suggest.js";
import type { ClusterConfig } from "../../../common/config/model.js";
import { ClusterduckError } from "../../../common/errors.js";
import { canonicalAddress, nodeAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { commaList } from "../../../common/text/name-list.js";
import type { NodeRecord, StateView } from "../../state/model.js";

/** Names listed in an error; more than these would hide the message. */
const NAMES_SHOWN = 5;

/** @throws ClusterduckError NOT_FOUND that lists the clusters there are. */
export function requireCluster(state: StateView, name: string): ClusterConfig {
  const { clusters } = state.config.value;
  const cluster = Object.hasOwn(clusters, name) ? clusters[name] : undefined;
  if (cluster !== undefined) return cluster;
  throw new ClusterduckError(
    "NOT_FOUND",
    `No cluster ${JSON.stringify(name)}: ${alternatives(name, Object.keys(clusters), "cluster")}`,
    { hint: "duckctl clusters list" },
  );
}

/** The filter of a list request: an empty name matches every cluster. @throws as `requireCluster`. */
export function clusterFilter(state: StateView, name: string): (cluster: string) => boolean {
  if (name !== "") requireCluster(state, name);
  return (cluster) => name === "" || cluster === name;
}

/**
 * Reads a node's name as a request gives it.
 * @throws ClusterduckError INVALID_ARGUMENT for a missing part or an address that cannot be one.
 */
export function readNodeRef(node: NodeRef | undefined): NodeRef {
  if (node === undefined || node.cluster === "" || node.addr === "") {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      "A node needs a cluster and an address, as in `web 10.0.0.1:80`",
    );
  }
  return { cluster: node.cluster, addr: canonicalAddress(node.addr) };
}

/** @throws ClusterduckError NOT_FOUND that lists the nodes there are. */
export function requireNode(state: StateView, node: NodeRef): NodeRecord {
  const found = state.nodes.get(nodeKey(node));
  if (found !== undefined) return found;
  requireCluster(state, node.cluster);
  const addrs = [...state.nodes.values()]
    .filter((each) => each.cluster === node.cluster)
    .map((each) => each.addr);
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

/**
 * Those of a cluster, or of all; with an address the one that has it, or without a cluster whoever has it anywhere.
 * @throws ClusterduckError NOT_FOUND, INVALID_ARGUMENT
 */
export function nodesOf(state: StateView, { cluster, addr }: NodeRef): readonly NodeRecord[] {
  if (cluster !== "" && addr !== "") return [requireNode(state, readNodeRef({ cluster, addr }))];
  if (cluster !== "") requireCluster(state, cluster);
  const wanted = addr === "" ? "" : nodeAddress(addr);
  return nodesInOrder(state, cluster).filter((node) => wanted === "" || node.addr === wanted);
}

/** @throws ClusterduckError NOT_FOUND for a trigger that is neither configured nor has runs that are kept. */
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

/** @throws ClusterduckError NOT_FOUND that lists the balancers there are. */
export function requireBalancer(state: StateView, name: string): void {
  const { balancers } = state.config.value;
  if (Object.hasOwn(balancers, name)) return;
  throw new ClusterduckError(
    "NOT_FOUND",
    `No load balancer ${JSON.stringify(name)}: ${alternatives(name, Object.keys(balancers), "load balancer")}`,
    { hint: "duckctl balancers list" },
  );
}

function compareText(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}

function alternatives(wanted: string, names: readonly string[], noun: string): string {
  const meant = closestMatch(wanted, names);
  if (meant !== null) return `did you mean ${JSON.stringify(meant)}?`;
  const some = names.length === 1 ? `the only ${noun} is` : `the ${noun}s are`;
  return listNames(
    names,
    noun === "trigger" ? "no triggers are configured" : `the configuration has no ${noun}s`,
    some,
  );
}

function listNames(names: readonly string[], none: string, some: string): string {
  if (names.length === 0) return none;
  const quoted = names.toSorted().map((name) => JSON.stringify(name));
  return `${some} ${commaList(quoted, NAMES_SHOWN)}`;
}
