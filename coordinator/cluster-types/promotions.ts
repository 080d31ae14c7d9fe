/**
 * What the log entries of a promotion mean for deciding and for the fleet. An entry counts whatever the cluster's type
 * has become since it was proposed, so these rules are not part of `ClusterRules`.
 */
import type { Transition } from "../../common/model/decision.js";
import type { NodeRef, NodeState } from "../../common/model/node.js";
import { nearestFirst } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";
import type { Command } from "../state/commands.js";
import { failoverInProgress } from "../state/failover/failover-records.js";
import { primaryRecord } from "../state/failover/primary.js";
import { allows } from "../state/features.js";
import type { NodeRecord } from "../state/model.js";
import { roleOf } from "./reported-role.js";
import type { RuleState } from "./rules.js";

/** The node whose promotion an accepted command begins or completes. */
export function promotedNodeOf(state: RuleState, command: Command | null): NodeRef | null {
  if (command?.type === "beginFailover") return { cluster: command.cluster, addr: command.to };
  const record = command?.type === "endFailover" ? state.failovers.get(command.id) : undefined;
  return record?.end?.run === undefined ? null : { cluster: record.cluster, addr: record.to };
}

/** The cluster in which a command begins a promotion, which can change the verdict on each of its nodes. */
export function promotingClusterOf(command: Command): string | null {
  return command.type === "beginFailover" ? command.cluster : null;
}

/**
 * Whether a change to a node that has just been promoted rests on reports or votes from before, which are late under load.
 * They describe a detached replica, so the change would take the new primary from its clients.
 */
export function predatesPromotion(
  state: RuleState,
  { cluster, addr }: NodeRecord,
  change: Pick<Transition, "to" | "isConclusive" | "role">,
  {
    evidence,
    verdict,
  }: { readonly evidence: readonly Evidence[]; readonly verdict: { readonly state: NodeState } },
  { promotedAtMs }: { readonly promotedAtMs: number },
): boolean {
  if (change.isConclusive || (change.to === "healthy" && change.role === "primary")) return false;
  // The decision could be committed after the end of the failover.
  if (failoverInProgress(state, cluster)?.to === addr) return true;
  if (primaryRecord(state, cluster)?.to !== addr) return false;
  const [nearest] = nearestFirst(evidence.filter(({ isOverdue }) => !isOverdue));
  const isReportOld = nearest !== undefined && nearest.history.report.takenAtMs < promotedAtMs;
  return isReportOld || (verdict.state === "healthy" && roleOf(evidence).role === "primary");
}

/**
 * For a command that changes no node's local agent, the clusters whose shared assignments it can change. Null for any
 * other command.
 */
export function regroupedClustersOf(
  state: RuleState,
  command: Command,
  events: readonly { readonly cluster: string }[],
): readonly { readonly cluster: string }[] | null {
  if (command.type === "beginFailover") return allows(state, "keptPrimaryRecord") ? [] : null;
  if (command.type === "endFailover") return events;
  // A newly resolved IP address can change any node's local agent. Otherwise only fencing changes: it starts when a
  // replica joins.
  if (command.type !== "cut" || command.transitions.some(({ ip }) => ip !== undefined)) return null;
  return command.transitions.flatMap(({ node, role }) => (role === "replica" ? node : []));
}
