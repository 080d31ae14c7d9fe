/**
 * Decides the lease duration of a primary, and which replicas may replace it while it is unreachable. Pure.
 *
 * The primary's agent needs no lease while all `watched` replicas replicate from it, so a leader may promote only a
 * replica that the agent certainly watches. Agents receive committed terms only. A replica is therefore removed in one
 * commit, but added in two: it is watched first, and promotable once the agent has stored that. A lease duration
 * is raised in one commit and lowered in two.
 */
import { isDeepStrictEqual } from "node:util";
import type { CommittedTerms, GuardedNode } from "../../../../common/model/redis/lease.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import type { PrimaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { isOldAgent } from "../identity.js";
import { hasProcessExited } from "../plan/primary-health.js";
import { isLive } from "../view.js";
import type { ClusterView, ServerView } from "../view.js";

/** Whether the primary's agent fences it when this server stops replicating from it. */
export function isPromotable({ record, primary, mayBeRestored }: ClusterView, addr: string): boolean {
  const terms = record?.replication?.terms;
  if (terms === undefined || isOldAgent(primary?.agent ?? null)) return true;
  // A leader may be lost before it commits the agent's confirmation.
  if (primary?.agent?.termsId === terms.id) return addr in terms.watched;
  // The agent may have received later terms, which a restored state lacks.
  return terms.promotable.includes(addr) && !mayBeRestored;
}

/**
 * The terms for a primary that is seen serving. Returns the committed object if nothing has to change.
 * @param term The Raft term, which keeps IDs unique after a restore.
 */
export function nextTerms(view: ClusterView, term: number): CommittedTerms {
  const { record, primary, evidence, policy, nowMs, mayBeRestored } = view;
  const before = record?.replication?.terms;
  // A replica is watched from the start of its sync, so that it is promotable at the end, and for as long as it is eligible.
  const staysWatched = (server: ServerView): boolean => {
    const { addr, status, failure, unlinkedSinceMs, isClosedByServer } = server;
    // A firewall refuses connections too.
    const hasExited = failure?.kind === "refused" && (isClosedByServer || hasProcessExited(view, server));
    const mayBeEligible =
      evidence?.replicas[addr]?.exclusion === null ||
      (status === null && nowMs - server.probedMs < policy.maxLagMs);
    return (
      (status?.isLinkUp === true && status.replicationId === primary?.status?.replicationId) ||
      (status?.source === primary?.addr && nowMs - (unlinkedSinceMs ?? nowMs) < policy.maxDisconnectMs) ||
      (before?.watched[addr] !== undefined && !hasExited && mayBeEligible)
    );
  };
  const wanted = wantedTerms(view, primary?.addr ?? "", staysWatched);
  const isStored = primary?.agent?.termsId === before?.id || isOldAgent(primary?.agent ?? null);
  const isUnchanged = before?.leaseMs === wanted.leaseMs && isDeepStrictEqual(before.watched, wanted.watched);
  const isCertain = (addr: string): boolean =>
    before !== undefined && isStored ? addr in before.watched : !mayBeRestored && isPromotable(view, addr);
  const revision = (before?.revision ?? 0) + 1;
  const next = {
    ...wanted,
    id: isUnchanged ? before.id : `${record?.id}.${term}.${revision}`,
    revision,
    promotable: Object.keys(wanted.watched).filter(isCertain),
    leaseMaxMs: Math.max(wanted.leaseMs, (isStored ? before?.leaseMs : before?.leaseMaxMs) ?? 0),
  };
  return before !== undefined && isDeepStrictEqual(next, { ...before, revision }) ? before : next;
}

/**
 * The terms with which a server becomes the primary.
 * @param id Unique for this change of the primary.
 */
export function firstTerms(
  view: ClusterView,
  addr: string,
  candidate: ServerStatus,
  id: string,
): CommittedTerms {
  const before = view.record?.replication;
  if (before?.terms !== undefined && before.runId === candidate.runId && !view.mayBeRestored)
    return before.terms;
  const wanted = wantedTerms(view, addr, ({ status, isForeign }) => status !== null && !isForeign);
  return {
    ...wanted,
    id,
    revision: 1,
    // An agent discards its terms at a promotion, and then watches all nodes. An adopted primary may have any terms.
    promotable: candidate.role === "primary" ? [] : Object.keys(wanted.watched),
    leaseMaxMs: Math.max(wanted.leaseMs, before?.terms?.leaseMaxMs ?? 0),
  };
}

function wantedTerms(
  { servers, policy, hasFailsafe, record }: ClusterView,
  primary: string,
  isAvailable: (server: ServerView) => boolean,
): Pick<CommittedTerms, "leaseMs" | "watched"> {
  const known = record?.replication?.terms?.watched;
  const others = servers.filter(({ addr }) => addr !== primary);
  const available = others.filter((server) => isAvailable(server) && server.status?.priority !== 0);
  // A replica that is out of service may be about to stop, so the primary depends on it only if no other responds.
  const inService = available.filter(({ isOutOfService }) => !isOutOfService);
  // Without the failsafe the primary always needs its lease, so every node may replace it.
  const watched = (!hasFailsafe ? others : inService.some(isLive) ? inService : available).map(
    ({ addr, status }) => [addr, status?.runId ?? known?.[addr] ?? ""] as const,
  );
  return { leaseMs: leaseMsOf(policy), watched: Object.fromEntries(watched) };
}

export function leaseMsOf(policy: { readonly downAfterMs: number }): number {
  return Math.max(policy.downAfterMs, TIMING.leaseMinMs);
}

/** For an agent's readiness probe: why a replica could not take over now, as a phrase after its address, or null. */
export function takeoverObjection(
  record: PrimaryRecord | undefined,
  { node: { addr }, runId }: Pick<GuardedNode, "node" | "runId">,
  externalPrimary?: string,
): string | null {
  if (record?.replication === undefined || record.to === addr) return null;
  const { replicas, terms } = record.replication;
  const replica = replicas[addr];
  if (replica?.exclusion !== null || replica.runId !== runId || replica.behindSinceMs !== null)
    return "has not caught up with the primary";
  // An external primary has no agent that could confirm its terms.
  if (terms === undefined || record.to === externalPrimary) return null;
  if (terms.watched[addr] === undefined) return "is out of service, or has replica-priority 0";
  return terms.promotable.includes(addr)
    ? null
    : "is not a watched replica until the primary's agent confirms it";
}
