/** Commands that record the start, the progress and the end of a change of the primary. */
import { leavesRolesAlone, plansFailover } from "../../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { nodeKey } from "../../../common/model/node.js";
import { MAX_FINISHED_FAILOVERS, MAX_FAILOVER_STEPS } from "../bounds.js";
import { ACCEPTED, refused, wrongTerm } from "../context.js";
import type { ApplyContext } from "../context.js";
import { reportBegin, reportEnd, reportLoss } from "./failover-events.js";
import { endFencesBy } from "./fences.js";
import { allows } from "../features.js";
import type { ConfirmedWrites } from "../../../common/model/redis/failover.js";
import type {
  DatasetBackup,
  FailoverEnd,
  FailoverRecord,
  FailoverStep,
  ReplicationEvidence,
} from "./model.js";
import { withoutNewerFields } from "../migrations/legacy-failovers.js";
import type { CommandResult } from "../model.js";
import { endPredictions } from "./predictions.js";
import { currentPrimary, primaryRecord } from "./primary.js";
import { clusterConfig, primaryClaimants } from "../state.js";
import { failoverInProgress } from "./failover-records.js";

/** A cluster has at most one failover in progress. */
type BeginFailoverCommand = {
  readonly type: "beginFailover";
  readonly cluster: string;
  readonly from: string | null;
  readonly to: string;
  readonly reason?: string;
  readonly isForStall?: true;
  readonly isInterim?: true;
  readonly hasPriorityZero?: true;
};

export function beginFailover(
  context: ApplyContext,
  { cluster, from, to, reason, isForStall, isInterim, hasPriorityZero }: BeginFailoverCommand,
): CommandResult {
  const { state, index, atMs, by } = context;
  if (!state.nodes.has(nodeKey({ cluster, addr: to })))
    return refused("NOT_FOUND", `Node ${to} not found in cluster "${cluster}"`);
  const other = failoverInProgress(state, cluster);
  if (other !== undefined) {
    const message = `Cluster "${cluster}" is already changing its primary to ${other.to}`;
    return refused("CONFLICT", message);
  }
  const id = String(index);
  const replaced = from ?? replacedPrimary(context, cluster, to);
  const ignoresOverride =
    isInterim === true && state.nodes.get(nodeKey({ cluster, addr: to }))?.overlay !== null;
  const record = withoutNewerFields(state, {
    id,
    cluster,
    from,
    to,
    by,
    beganAtMs: atMs,
    end: null,
    ...(replaced !== null && { replaced }),
    ...(reason !== undefined && { reason }),
    ...(isForStall === true && { isForStall }),
    ...(isInterim === true && { isInterim }),
    ...(ignoresOverride && { ignoresOverride, ...(hasPriorityZero && { hasPriorityZero }) }),
  });
  state.failovers.set(id, record);
  trimHistory(state);
  reportBegin(context, record);
  return ACCEPTED;
}

/** The primary that a failover replaces. Without `failover: auto`, the observed primary overrides the record. */
function replacedPrimary({ state }: ApplyContext, cluster: string, to: string): string | null {
  const isManual = !plansFailover(clusterConfig(state, cluster)?.failover);
  const observed = isManual ? currentPrimary(state, cluster)?.node.addr : undefined;
  return observed !== undefined && observed !== to ? observed : (primaryRecord(state, cluster)?.to ?? null);
}

/** Evicts old records. The newest completed record of a cluster names its primary, and is always kept. */
function trimHistory(state: ApplyContext["state"]): void {
  const finished = [...state.failovers.values()].filter(({ end }) => end !== null);
  const currentIds = new Map<string, string>();
  if (allows(state, "keptPrimaryRecord"))
    for (const { id, cluster, end } of finished)
      if (end?.isDone === true && clusterConfig(state, cluster) !== undefined) currentIds.set(cluster, id);
  const history = finished.filter(({ id, cluster }) => currentIds.get(cluster) !== id);
  for (const { id } of history.slice(0, -MAX_FINISHED_FAILOVERS)) state.failovers.delete(id);
}

type EndFailoverCommand = Omit<FailoverEnd, "atMs"> & {
  readonly type: "endFailover";
  readonly id: string;
  readonly replication?: ReplicationEvidence;
  readonly confirmedWrites?: ConfirmedWrites;
  /** The command is rejected in any other term, whose leader may have promoted a target that this one calls untouched. */
  readonly term?: number;
};

export function endFailover(
  context: ApplyContext,
  { type: _type, id, replication, confirmedWrites, term, ...end }: EndFailoverCommand,
): CommandResult {
  const { state, atMs, index } = context;
  const existing = state.failovers.get(id);
  if (existing === undefined || existing.end !== null)
    return refused("CONFLICT", `Failover ${id} has already ended`);
  if (term !== undefined && term !== context.term)
    return wrongTerm(context, "The failover was aborted", term);
  const { cluster, to } = existing;
  const isNewPrimary = to !== primaryRecord(state, cluster)?.to;
  const endIndex = allows(state, "failoverEnds") ? { index } : {};
  const record = {
    ...existing,
    end: { ...end, ...endIndex, atMs },
    ...(replication === undefined ? {} : { replication }),
    ...(confirmedWrites === undefined ? {} : { confirmedWrites }),
  };
  state.failovers.set(id, record);
  const primary = state.nodes.get(nodeKey({ cluster, addr: to }));
  if (end.isDone && primary !== undefined && allows(state, "bootstrap"))
    context.replaceNode({ ...primary, hasJoined: true });
  reportEnd(context, record, { end, isNewPrimary });
  if (!end.isDone) return ACCEPTED;
  endFencesBy(context, record);
  endPredictions(
    context,
    cluster,
    isNewPrimary ? { result: "replaced", primary: to } : { result: "restarted" },
  );
  return ACCEPTED;
}

/** While another tool manages the roles, it may change them at any time. Afterwards the live topology decides again. */
export function expirePrimaryRecord(context: ApplyContext, { name, failover: before }: ClusterConfig): void {
  const { state } = context;
  if (!allows(state, "observedFailover") || !leavesRolesAlone(before)) return;
  if (clusterConfig(state, name)?.failover === before) return;
  // `off` may have been only a pause. Unless a primary is at work, its record is the best evidence there is.
  if (before === "off" && primaryClaimants(state, name).length !== 1) return;
  const record = primaryRecord(state, name);
  if (record !== undefined) state.failovers.set(record.id, { ...record, isExpired: true });
  endPredictions(context, name, { result: "unknown" });
}

/** Adds steps, the measured data loss, a backup or replication evidence to a failover's record. */
type NoteFailoverCommand = {
  readonly type: "noteFailover";
  readonly id: string;
  readonly steps: readonly FailoverStep[];
  readonly lostBytes?: number;
  readonly backup?: DatasetBackup;
  readonly replication?: ReplicationEvidence;
  /** The command is rejected in any other term, because a deposed leader's evidence would replace newer evidence. */
  readonly term?: number;
};

export function noteFailover(
  context: ApplyContext,
  { id, steps, lostBytes, backup, replication, term }: NoteFailoverCommand,
): CommandResult {
  if (term !== undefined && term !== context.term)
    return wrongTerm(context, "The evidence was collected", term);
  const { state } = context;
  const existing = state.failovers.get(id);
  if (existing === undefined) return refused("NOT_FOUND", `Failover ${id} is not in the failover history`);
  const all = [...(existing.steps ?? []), ...steps].slice(0, MAX_FAILOVER_STEPS);
  state.failovers.set(id, {
    ...existing,
    ...(replication === undefined ? {} : { replication: withNewestTerms(replication, existing) }),
    steps: all,
    ...(lostBytes === undefined ? {} : { lostBytes }),
    ...(backup === undefined
      ? {}
      : { backups: [...(existing.backups ?? []), backup].slice(-MAX_FAILOVER_STEPS) }),
  });
  reportLoss(context, existing, lostBytes ?? 0, backup);
  return ACCEPTED;
}

/** Keeps the committed terms unless the proposed ones were derived from them. */
function withNewestTerms(
  proposed: ReplicationEvidence,
  { replication }: FailoverRecord,
): ReplicationEvidence {
  const terms = replication?.terms;
  return terms === undefined || proposed.terms?.revision === terms.revision + 1
    ? proposed
    : { ...proposed, terms };
}
