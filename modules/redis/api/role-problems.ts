import { CLUSTER_TYPES, plansFailover } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { FENCE_CAUSE_TEXTS } from "../../../common/display/fence-text.js";
import { FENCE_ADDR } from "../../../common/redis/status.js";
import { commaList } from "../../../common/text/name-list.js";
import { isReporting } from "../../../coordinator/state/state.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import { fencedPrimary } from "../failover/reports/problems.js";
import { currentPrimary, openFenceOf, primaryRecord } from "../../../coordinator/state/failover/primary.js";
import type { ControlContext, Problem, ApiHooks } from "../../../coordinator/api/context.js";
import type { Readiness } from "../readiness/readiness.js";
import { checkLoginProblems } from "./login-problems.js";

const LISTED_NAMES_MAX = 3;

/** The status problems of Redis clusters. */
export function redisProblemHooks(
  failovers: Pick<FailoverManager, "problemsOf">,
  readiness: Pick<Readiness, "problemsOf" | "uncheckedClusters">,
): ApiHooks {
  return {
    problems: (context) => uncheckedFailoverProblems(context, readiness),
    clusterProblems: ({ cluster, nodes, hasOutage }, context) => {
      if (!CLUSTER_TYPES[cluster.type].hasFailover) return [];
      const fences = fenceProblems(cluster, context);
      return [
        ...failoverProblems(cluster, failovers, hasOutage || fences.length > 0),
        ...fences,
        ...checkLoginProblems(cluster, nodes, context),
        ...readinessProblems(cluster, readiness),
      ];
    },
  };
}

/** Failovers that are waiting for an operator, with the reason and the options, and running backups. */
function failoverProblems(
  { name }: ClusterConfig,
  failovers: Pick<FailoverManager, "problemsOf">,
  hasOutage: boolean,
): Problem[] {
  return failovers
    .problemsOf(name)
    .filter(({ isFallback }) => !(isFallback === true && hasOutage))
    .map(({ isFallback: _isFallback, ...problem }) => ({
      severity: "error",
      ...problem,
      subject: `cluster ${name}`,
    }));
}

/** A fenced primary. Its agent reports that before a health check can, and a health check also without the agent. */
export function fenceProblems({ name }: ClusterConfig, { replica, knowledge }: ControlContext): Problem[] {
  const primary = currentPrimary(replica.state, name);
  // The fence of a primary that has died stays open until the failover.
  if (primary === null || (primary.node.state === "down" && primary.node.isConclusive)) return [];
  const { node } = primary;
  const fence = openFenceOf(replica.state, name);
  // Checks from before the promotion describe a replica, which was fenced for that promotion.
  const isChecked = isReporting(node) && node.cutIndex > (primaryRecord(replica.state, name)?.end.index ?? 0);
  const isSeenFenced = isChecked && knowledge.factsOf(node)["primary"] === FENCE_ADDR;
  if (fence?.addr !== node.addr && !isSeenFenced) return [];
  const reason = fence === undefined ? "" : `: ${FENCE_CAUSE_TEXTS[fence.reason]}`;
  const { message, hint } = fencedPrimary(name, node.addr);
  return [{ severity: "error", subject: `cluster ${name}`, message: message + reason, hint }];
}

/** Problems that would prevent an automatic failover. */
function readinessProblems(
  { name, failover }: ClusterConfig,
  readiness: Pick<Readiness, "problemsOf">,
): Problem[] {
  if (!plansFailover(failover)) return [];
  return readiness.problemsOf(name).map(({ message, hint }) => ({
    severity: "warning",
    subject: `cluster ${name}`,
    message,
    hint,
    consequence: `For the full checklist, run duckctl failovers check ${name}`,
  }));
}

/** Clusters whose failover checklist a new leader has not evaluated yet. */
function uncheckedFailoverProblems(
  { replica }: ControlContext,
  readiness: Pick<Readiness, "uncheckedClusters">,
): Problem[] {
  // The state has only the clusters that the caller may see.
  const names = readiness
    .uncheckedClusters()
    .filter((name) => Object.hasOwn(replica.state.config.value.clusters, name));
  if (names.length === 0) return [];
  return [
    {
      severity: "warning",
      subject: "coordinators",
      message: `The new leader has not checked yet whether ${commaList(names, LISTED_NAMES_MAX)} can fail over`,
      hint: `Wait a few seconds, or check now: duckctl failovers check ${names[0]}`,
    },
  ];
}
