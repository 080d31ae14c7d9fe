import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { groupBy } from "../../../common/group-by.js";
import { formatCause } from "../../../common/display/cause-text.js";
import { CLUSTER_TYPES, hasRoleCheck, plansFailover } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { counted } from "../../../common/text/plural.js";
import { commaList } from "../../../common/text/name-list.js";
import type { NodeRecord } from "../../state/model.js";
import { isHeld } from "../../state/nodes/rotation.js";
import { heldStateOf, isActive, isAssessed, nodeCounts } from "../../state/state.js";
import { checkedRoleProblems } from "./checked-role-problems.js";
import { consequenceOfState } from "./consequences.js";
import type { ControlContext, Problem } from "../context.js";
import { failoverProblems, fenceProblems, replicaProblems } from "./role-problems.js";
import { effectiveRotationOf, getsTraffic, routedRole } from "./effective-rotation.js";
import { rotationReasonText } from "./rotation-text.js";
import { isInSwitchoverGap } from "./switchover-gap.js";
import { currentCauseOf } from "../views/node.js";

const LISTED_NODES_MAX = 3;

/**
 * Reports unhealthy nodes, and nodes whose rotation does not match their state. Nodes with the same cause are grouped,
 * so 500 nodes that fail together are one problem.
 */
export function nodeProblems(context: ControlContext): Problem[] {
  const { config, nodes: all } = context.replica.state;
  // Group in one pass: there may be thousands of nodes in hundreds of clusters.
  const groups = groupBy(all.values(), ({ cluster }) => cluster);
  // The clusters to warn about if empty. A load balancer with no nodes at all reports its own problem.
  const needed = new Set(
    Object.values(config.value.balancers)
      .filter(({ mayBeEmpty, clusters }) => !mayBeEmpty && clusters.some((name) => groups.has(name)))
      .flatMap(({ clusters }) => clusters),
  );
  return Object.values(config.value.clusters).flatMap((cluster) => {
    const nodes = groups.get(cluster.name) ?? [];
    if (nodes.length === 0) return needed.has(cluster.name) ? [emptyProblem(cluster)] : [];
    const inUse = nodes.filter((node) => node.overlay === null);
    const outages = outageProblems(cluster, nodes, context);
    return [
      ...outages,
      ...(CLUSTER_TYPES[cluster.type].hasFailover
        ? failoverProblems(cluster, context, outages.length > 0)
        : []),
      ...(CLUSTER_TYPES[cluster.type].hasFailover ? fenceProblems(cluster, context) : []),
      ...(cluster.failover === "auto" ? [] : splitBrainProblems(cluster, inUse)),
      ...(hasRoleCheck(cluster) ? checkedRoleProblems(context.replica.state, cluster.name) : []),
      ...readinessProblems(cluster, context),
      ...replicaProblems(inUse, context),
      ...heldProblems(nodes, context),
      ...stateProblems(inUse, context),
      ...inconclusiveProblems(inUse, context),
      ...warningProblems(nodes, context),
    ];
  });
}

/** Problems that would prevent an automatic failover. */
function readinessProblems({ name, failover }: ClusterConfig, { readiness }: ControlContext): Problem[] {
  if (!plansFailover(failover)) return [];
  return readiness.problemsOf(name).map(({ message, hint }) => ({
    severity: "warning",
    subject: `cluster ${name}`,
    message,
    hint,
    consequence: `For the full checklist, run duckctl failovers check ${name}`,
  }));
}

function emptyProblem({ name }: ClusterConfig): Problem {
  const message =
    "The cluster has no nodes, so its load balancer rejects requests: add a node, or set may_be_empty on the load balancer";
  return {
    severity: "warning",
    subject: `cluster ${name}`,
    message,
    hint: `duckctl nodes add ${name} ADDRESS`,
  };
}

/** Reports a cluster that has no node in rotation. */
function outageProblems(
  { name, type, failover }: ClusterConfig,
  nodes: readonly NodeRecord[],
  context: ControlContext,
): Problem[] {
  const [{ state }, nowMs] = [context.replica, context.clock.wallMs()];
  if (nodes.some((node) => getsTraffic(node, state, nowMs)) || !nodes.some(isAssessed)) return [];
  const unused = nodes.find(isActive);
  if (unused !== undefined) {
    const message = `No nodes in rotation. ${unused.addr} is ${unused.state}, but ${effectiveRotationOf(unused, state, nowMs)?.reason}`;
    return [{ severity: "error", subject: `cluster ${name}`, message, hint: `duckctl nodes list ${name}` }];
  }
  if (isInSwitchoverGap(context.replica.state, name, context.clock.wallMs())) return [];
  const isSetAside = nodes.every((node) => node.overlay !== null);
  const successor = successorOf(nodes);
  const primary = nodes.find((node) => routedRole(context.replica.state, node) === "primary");
  const message = isSetAside
    ? `No nodes in rotation: ${nodes.length === 1 ? "its only node was" : `all ${nodes.length} nodes were`} set aside`
    : primary !== undefined
      ? `No healthy primary: clients that ask for the primary are still routed to ${primary.addr}, and writes may fail`
      : successor === undefined
        ? "No nodes in rotation"
        : "No primary is available";
  // With `failover: auto`, `failoverProblems` supplies the hint. An unresponsive primary may still accept writes.
  const isSafe = nodes.every(({ role, isConclusive }) => role !== "primary" || isConclusive);
  const hint =
    successor === undefined || failover !== undefined || !CLUSTER_TYPES[type].hasFailover
      ? `duckctl nodes list ${name}`
      : isSafe
        ? `duckctl nodes promote ${name} ${successor.addr}`
        : `Stop the old primary or power off its host. Only then run: duckctl nodes promote ${name} ${successor.addr} --force`;
  return [{ severity: "error", subject: `cluster ${name}`, message, hint }];
}

/** A replica that could replace a dead primary. */
function successorOf(nodes: readonly NodeRecord[]): NodeRecord | undefined {
  const lacksPrimary = nodes.every(({ role, state }) => role !== "primary" || state === "down");
  return lacksPrimary ? nodes.find(({ role, state }) => role === "replica" && state !== "down") : undefined;
}

/** Detects split brain. Several primaries are a problem only if there are replicas or a check requires a role. */
function splitBrainProblems({ name, type, checks }: ClusterConfig, nodes: readonly NodeRecord[]): Problem[] {
  const isReplicated =
    checks.some(({ options }) => "require_role" in options) || nodes.some(({ role }) => role === "replica");
  const expectsOnePrimary = CLUSTER_TYPES[type].hasRoles && isReplicated;
  const primaries = nodes.filter((node) => node.role === "primary" && node.state === "healthy");
  if (!expectsOnePrimary || primaries.length < 2) return [];
  const message = `Split brain: ${primaries.length} nodes are primaries (${listAddresses(primaries)}). Writes to one never reach the others`;
  const hint = "Compare their data, then make all but one a replica with REPLICAOF";
  return [{ severity: "error", subject: `cluster ${name}`, message, hint }];
}

/** Nodes that a safeguard keeps in rotation although unhealthy, or out of rotation although healthy. */
export function heldProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  const held = nodes.filter(({ rotation, state }) => isHeld(rotation) && state !== "unknown");
  const hasHealthyActive = nodes.some((node) => isActive(node) && heldStateOf(node) === "healthy");
  const total = nodeCounts(nodes).nodes;
  const groups = groupBy(held, ({ rotation, state }) => `${rotation.rule} ${state}`);
  return [...groups.values()].map((group) => {
    const [{ cluster, state, rotation }] = group;
    const isServing = rotation.place === "in";
    const isOne = group.length === 1;
    const subject = `${group.length} of ${counted(total, "node")} of ${cluster} ${isOne ? "is" : "are"} ${isServing ? "in" : "out of"} rotation`;
    const contrast = `although ${isOne ? "it is" : "they are"} ${state}`;
    return {
      // Nodes held by the removal rate limit (`pace`) leave rotation soon, provided that healthy nodes remain.
      severity: isServing && !(rotation.rule === "pace" && hasHealthyActive) ? "error" : "warning",
      subject: `cluster ${cluster}`,
      message: `${subject} ${contrast}: ${rotationReasonText(group[0], context)}`,
      hint: `duckctl nodes list ${cluster}`,
    };
  });
}

function stateProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  const unhealthy = nodes.filter((node) => node.state !== "healthy");
  // Mask the address, so that "connect ECONNREFUSED 10.0.0.1:80" groups with the same error on other nodes.
  const maskedCause = (node: NodeRecord): string =>
    causeOf(node, context).text.replaceAll(node.addr, "its address");
  const groups = groupBy(unhealthy, (node) => `${node.state} ${maskedCause(node)}`);
  return [...groups.values()].map((group) => {
    const [first] = group;
    const { text, isAuthFailure } = causeOf(first, context);
    const severity = first.state === "down" || isAuthFailure ? "error" : "warning";
    const details = {
      consequence: consequenceOfState(group, context),
      since: timestampFromMs(Math.min(...group.map(({ sinceMs }) => sinceMs))),
    };
    if (group.length === 1) {
      const hint = `duckctl explain ${first.cluster} ${first.addr}`;
      const subject = `node ${first.cluster}/${first.addr}`;
      return { severity, subject, message: `${first.state}: ${text}`, hint, ...details };
    }
    const message = `${counted(group.length, "node")} are ${first.state}: ${maskedCause(first)} (${listAddresses(group)})`;
    return {
      severity,
      subject: `cluster ${first.cluster}`,
      message,
      hint: `duckctl nodes list ${first.cluster}`,
      ...details,
    };
  });
}

/** The cause of a node's state; if unknown, the inconclusive check. An authentication failure needs an operator. */
function causeOf(node: NodeRecord, { knowledge }: ControlContext): { text: string; isAuthFailure: boolean } {
  if (node.state !== "unknown") return { text: formatCause(node.cause), isAuthFailure: false };
  const evidence = knowledge.evidenceOf(node).find(({ outcome }) => outcome === "inconclusive");
  if (evidence === undefined) return { text: currentCauseOf(node, { knowledge }), isAuthFailure: false };
  const { check, detail, reason } = evidence;
  return { text: `check ${check} is inconclusive: ${detail || reason}`, isAuthFailure: reason === "auth" };
}

/** Nodes that keep their last state because a check is inconclusive, for example after a password change. */
function inconclusiveProblems(nodes: readonly NodeRecord[], { knowledge }: ControlContext): Problem[] {
  return nodes.flatMap((node) => {
    const evidence = node.state === "unknown" ? [] : knowledge.evidenceOf(node);
    const conclusiveChecks = new Set(
      evidence.filter(({ outcome }) => outcome !== "inconclusive").map(({ check }) => check),
    );
    const inconclusive = evidence.find(({ check }) => !conclusiveChecks.has(check));
    if (inconclusive === undefined) return [];
    const message = `check ${inconclusive.check} is inconclusive, so the node stays ${node.state}: ${inconclusive.detail || inconclusive.reason}`;
    const hint = `duckctl explain ${node.cluster} ${node.addr}`;
    return [{ severity: "warning", subject: `node ${node.cluster}/${node.addr}`, message, hint }];
  });
}

/** Identical warnings on several nodes are grouped into one problem. */
function warningProblems(nodes: readonly NodeRecord[], { knowledge }: ControlContext): Problem[] {
  const warned = nodes.flatMap((node) => knowledge.warningsOf(node).map((message) => ({ node, message })));
  const groups = groupBy(warned, ({ message }) => message);
  return [...groups.values()].map((group) => {
    const [{ node, message }] = group;
    const { cluster, addr } = node;
    const hint = `duckctl explain ${cluster} ${addr}`;
    if (group.length === 1) return { severity: "warning", subject: `node ${cluster}/${addr}`, message, hint };
    const addresses = listAddresses(group.map((each) => each.node));
    return { severity: "warning", subject: `cluster ${cluster}`, message: `${message} (${addresses})`, hint };
  });
}

function listAddresses(nodes: readonly NodeRecord[]): string {
  const addrs = nodes.map(({ addr }) => addr);
  return commaList(addrs, LISTED_NODES_MAX);
}
