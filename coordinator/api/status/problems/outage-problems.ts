/** Clusters that have no node in rotation, or several primaries. No hint here may lead to split brain. */
import { CLUSTER_TYPES } from "../../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../../common/config/schema/cluster.js";
import { listAddresses } from "../../../../common/text/name-list.js";
import type { NodeRecord } from "../../../state/model.js";
import { isActive, isAssessed } from "../../../state/state.js";
import type { ControlContext, Problem } from "../../context.js";
import { effectiveRotationOf, getsTraffic, routedRole } from "../effective-rotation.js";
import { isInSwitchoverGap } from "../switchover-gap.js";

/** Reports a cluster that has no node in rotation. */
export function outageProblemsOf(
  cluster: ClusterConfig,
  nodes: readonly NodeRecord[],
  context: ControlContext,
): Problem[] {
  const { name, type, failover } = cluster;
  const [{ state }, nowMs] = [context.replica, context.clock.wallMs()];
  const problem = (message: string, hint: string): Problem[] => [
    { severity: "error", subject: `cluster ${name}`, message, hint },
  ];
  if (nodes.some((node) => getsTraffic(node, state, nowMs)) || !nodes.some(isAssessed)) return [];
  const unused = nodes.find(isActive);
  if (unused !== undefined)
    return problem(
      `No nodes in rotation. ${unused.addr} is ${unused.state}, but ${effectiveRotationOf(unused, state, nowMs)?.reason}`,
      `Correct that attribute where the node is declared. For its attributes: duckctl nodes get ${name} ${unused.addr}`,
    );
  if (isInSwitchoverGap(state, name, nowMs)) return [];
  const primary = nodes.find((node) => routedRole(state, node) === "primary");
  const successor = successorOf(nodes, context);
  const message = nodes.every((node) => node.overlay !== null)
    ? `No nodes in rotation: ${nodes.length === 1 ? "its only node was" : `all ${nodes.length} nodes were`} set aside`
    : primary !== undefined
      ? `No healthy primary: clients that ask for the primary are still routed to ${primary.addr}, and writes may fail`
      : successor === undefined
        ? "No nodes in rotation"
        : "No primary is available";
  // With `failover: auto`, `failoverProblems` supplies the hint.
  const isManual = successor !== undefined && failover === undefined && CLUSTER_TYPES[type].hasFailover;
  return problem(message, isManual ? promotionHint(successor, nodes) : recoveryHint(name, nodes));
}

/** The replica with the newest data, if the primary is dead. `nodes promote` refuses an older one. */
function successorOf(nodes: readonly NodeRecord[], { knowledge }: ControlContext): NodeRecord | undefined {
  if (nodes.some(({ role, state }) => role === "primary" && state !== "down")) return undefined;
  const offsetOf = (node: NodeRecord): number => Number(knowledge.factsOf(node)["slave_repl_offset"] ?? 0);
  return nodes
    .filter(({ role, state }) => role === "replica" && state !== "down")
    .sort((left, right) => offsetOf(right) - offsetOf(left))[0];
}

function promotionHint({ cluster, addr }: NodeRecord, nodes: readonly NodeRecord[]): string {
  const promote = `duckctl nodes promote ${cluster} ${addr}`;
  // An unresponsive primary may still accept writes.
  if (nodes.some(({ role, isConclusive }) => role === "primary" && !isConclusive))
    return `Restore the connection to the primary. Or give up the writes that ${addr} has not received: stop the old primary or power off its host, and only then run: ${promote} --force`;
  return `Promote a replica, which loses the writes that it has not received: ${promote}. Or restart the primary, but only if it saves its data to disk, because its replicas copy what it loads`;
}

function recoveryHint(cluster: string, nodes: readonly NodeRecord[]): string {
  const setAside = nodes.find(
    ({ overlay, state, role }) => overlay !== null && state === "healthy" && role !== "replica",
  );
  return setAside === undefined
    ? `Start or repair the nodes. For the cause on each: duckctl nodes list ${cluster}`
    : `duckctl nodes enable ${cluster} ${setAside.addr}`;
}

/** Detects split brain. Several primaries are a problem only if there are replicas or a check requires a role. */
export function splitBrainProblems(
  { name, type, checks }: ClusterConfig,
  nodes: readonly NodeRecord[],
): Problem[] {
  const isReplicated =
    checks.some(({ options }) => "require_role" in options) || nodes.some(({ role }) => role === "replica");
  const expectsOnePrimary = CLUSTER_TYPES[type].hasRoles && isReplicated;
  const primaries = nodes.filter((node) => node.role === "primary" && node.state === "healthy");
  if (!expectsOnePrimary || primaries.length < 2) return [];
  const message = `Split brain: ${primaries.length} nodes are primaries (${listAddresses(primaries)}). Writes to one never reach the others`;
  const hint = `Stop the traffic to all but one, which keeps their data: duckctl nodes disable ${name} ADDR. When you have copied what you need, make each a replica with REPLICAOF, which erases its data, and enable it again`;
  return [{ severity: "error", subject: `cluster ${name}`, message, hint }];
}
