import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { groupBy } from "../../../../common/group-by.js";
import { formatCause } from "../../../../common/display/cause-text.js";
import { hasRoleCheck } from "../../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../../common/config/schema/cluster.js";
import { counted } from "../../../../common/text/plural.js";
import type { BallotEvidence } from "../../../../common/model/decision.js";
import type { CheckReason } from "../../../../common/model/observation.js";
import type { NodeRecord } from "../../../state/model.js";
import { isHeld } from "../../../state/nodes/rotation.js";
import { heldStateOf, isActive, nodeCounts, sparesMissing } from "../../../state/state.js";
import { checkedRoleProblems } from "./checked-role-problems.js";
import { consequenceOfState } from "../consequences.js";
import type { ControlContext, Problem } from "../../context.js";
import { listAddresses } from "../../../../common/text/name-list.js";
import { outageProblemsOf, splitBrainProblems } from "./outage-problems.js";
import { rotationReasonText } from "../rotation-text.js";
import { replicaProblems } from "./replica-problems.js";
import { unconfirmedNodeProblems } from "./unobserved-problems.js";
import { currentCauseOf } from "../../views/node.js";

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
    const outages = outageProblemsOf(cluster, nodes, context);
    const subject = { cluster, nodes: inUse, hasOutage: outages.length > 0 };
    return [
      ...outages,
      ...(cluster.failover === "auto" ? [] : splitBrainProblems(cluster, inUse)),
      ...(hasRoleCheck(cluster) ? checkedRoleProblems(context.replica.state, cluster.name) : []),
      ...context.modules.running.flatMap(({ clusterProblems }) => clusterProblems?.(subject, context) ?? []),
      ...replicaProblems(inUse, context),
      ...heldProblems(nodes, context),
      ...stateProblems(inUse, context),
      ...unconfirmedNodeProblems(inUse, context),
      ...inconclusiveProblems(inUse, context),
      ...warningProblems(nodes, context),
    ];
  });
}

/** Clusters with too few spare nodes. The pools module reports on clusters that have a pool. */
export function spareProblems({ replica: { state } }: ControlContext): Problem[] {
  return Object.values(state.config.value.clusters).flatMap(({ name, pool, minSpareNodes }): Problem[] => {
    if (pool !== undefined) return [];
    const lacking = sparesMissing(state, name);
    if (lacking === 0) return [];
    const message = `The cluster has ${minSpareNodes - lacking} of ${counted(minSpareNodes, "required spare node")}`;
    const hint = `Add a node: duckctl nodes add ${name} ADDRESS. Then hold it in reserve: duckctl nodes spare ${name} ADDRESS`;
    return [{ severity: "warning", subject: `cluster ${name}`, message, hint }];
  });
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
      hint: heldHint(group),
    };
  });
}

function heldHint([{ cluster, addr, rotation }, ...others]: readonly [NodeRecord, ...NodeRecord[]]): string {
  if (rotation.place !== "in")
    return `Wait, or end flap damping now: duckctl nodes enable ${cluster} ${addr}. For the failures that caused it: duckctl explain ${cluster} ${addr}`;
  const which = others.length === 0 ? addr : "ADDR";
  return `Repair the failing nodes, or take a node out of rotation yourself: duckctl nodes disable ${cluster} ${which}`;
}

function stateProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  const unhealthy = nodes
    .filter((node) => node.state !== "healthy")
    .map((node) => ({ node, ...diagnosisOf(node, context) }));
  // Mask the address, so that "connect ECONNREFUSED 10.0.0.1:80" groups with the same error on other nodes.
  const masked = ({ node, cause }: (typeof unhealthy)[number]): string =>
    cause.replaceAll(node.addr, "its address");
  const groups = groupBy(unhealthy, (each) => `${each.node.state} ${masked(each)}`);
  return [...groups.values()].map(([first, ...others]) => {
    const { node, cause, reason } = first;
    const { cluster, addr, state } = node;
    const group = [node, ...others.map((each) => each.node)] as const;
    const problem = {
      severity: state === "down" || reason === "auth" ? "error" : "warning",
      hint: nodeHint(node, reason),
      consequence: consequenceOfState(group, context),
      since: timestampFromMs(Math.min(...group.map(({ sinceMs }) => sinceMs))),
    } as const;
    if (others.length === 0)
      return { ...problem, subject: `node ${cluster}/${addr}`, message: `${state}: ${cause}` };
    const message = `${counted(group.length, "node")} are ${state}: ${masked(first)} (${listAddresses(group)})`;
    return { ...problem, subject: `cluster ${cluster}`, message };
  });
}

type Diagnosis = { readonly cause: string; readonly reason: CheckReason | null };

/** The present cause of a node's state, and the reason of the nearest check that does not pass. */
function diagnosisOf(node: NodeRecord, { knowledge }: ControlContext): Diagnosis {
  const evidence = knowledge.currentEvidenceOf(node);
  const inconclusive =
    node.state === "unknown" ? evidence.find(({ outcome }) => outcome === "inconclusive") : undefined;
  if (inconclusive !== undefined) {
    const { check, detail, reason } = inconclusive;
    return { cause: `check ${check} is inconclusive: ${detail || reason}`, reason };
  }
  const reason = evidence.find(({ outcome }) => outcome !== "passed")?.reason ?? null;
  return { cause: formatCause(currentCauseOf(node, { knowledge })), reason };
}

/** Only the reasons that have one usual remedy get more than the explanation. */
function nodeHint({ cluster, addr }: NodeRecord, reason: CheckReason | null): string {
  const explain = `duckctl explain ${cluster} ${addr}`;
  if (reason === "refused")
    return `Start the server, or check that it listens on this address. For details: ${explain}`;
  if (reason === "auth")
    return `Give the health check credentials that the server accepts, or correct the server's access rules. For details: ${explain}`;
  return explain;
}

/** A check on which no observer has a conclusive result. */
function inconclusiveCheckOf(evidence: readonly BallotEvidence[]): BallotEvidence | undefined {
  const conclusive = new Set(
    evidence.filter(({ outcome }) => outcome !== "inconclusive").map(({ check }) => check),
  );
  return evidence.find(({ check }) => !conclusive.has(check));
}

/** Nodes that keep their last state because a check is inconclusive, for example after a password change. */
function inconclusiveProblems(nodes: readonly NodeRecord[], { knowledge }: ControlContext): Problem[] {
  return nodes.flatMap((node) => {
    const evidence = node.state === "unknown" ? [] : knowledge.currentEvidenceOf(node);
    const inconclusive = inconclusiveCheckOf(evidence);
    // The problem of the node's state names this cause already.
    const isNamed = node.state !== "healthy" && evidence.every(({ outcome }) => outcome === "inconclusive");
    if (inconclusive === undefined || isNamed) return [];
    const { check, detail, reason } = inconclusive;
    const message = `check ${check} is inconclusive, so the node stays ${node.state}: ${detail || reason}`;
    return [
      {
        severity: "warning",
        subject: `node ${node.cluster}/${node.addr}`,
        message,
        hint: nodeHint(node, reason),
      },
    ];
  });
}

/** Identical warnings on several nodes are grouped into one problem. */
function warningProblems(nodes: readonly NodeRecord[], { knowledge }: ControlContext): Problem[] {
  const warned = nodes.flatMap((node) => knowledge.warningsOf(node).map((message) => ({ node, message })));
  // Without a current report, nothing would end a warning.
  const current = warned.filter(({ node }) => knowledge.currentEvidenceOf(node).length > 0);
  const groups = groupBy(current, ({ message }) => message);
  return [...groups.values()].map((group) => {
    const [{ node, message }] = group;
    const { cluster, addr } = node;
    const hint = `duckctl explain ${cluster} ${addr}`;
    if (group.length === 1) return { severity: "warning", subject: `node ${cluster}/${addr}`, message, hint };
    const addresses = listAddresses(group.map((each) => each.node));
    return { severity: "warning", subject: `cluster ${cluster}`, message: `${message} (${addresses})`, hint };
  });
}
