/**
 * How long a primary may accept writes: until its lease expires, or for longer by the failsafe. The failsafe holds while
 * every replica that a leader may promote confirms that it replicates from this server. Pure.
 */
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { LeaseTerms, StoredTerms } from "../../../common/model/redis/lease.js";
import type { ServerStatus } from "../../../common/redis/status.js";

export type Permit = {
  /** A response to a request from before this time belongs to an earlier period as primary, or to earlier terms. */
  readonly validFromMs: number;
  /** When the agent requested its newest lease. */
  readonly renewedMs: number;
  readonly leaseUntilMs: number;
  /** Time that the agent allows itself after its start or a promotion. */
  readonly graceUntilMs: number;
  /** Further time for a renewal, in which the server's writes are paused instead of refused. */
  readonly holdUntilMs: number;
  /** The lease duration, if the leader waits that long for a query with either kind of counter, and without terms too. */
  readonly trustedMs: number | null;
  readonly terms: StoredTerms | undefined;
  readonly peers: Readonly<Record<string, Confirmation>>;
};

/** Times are those at which the queries were sent, so a late reply is as safe as a prompt one. */
type Confirmation = {
  readonly runId: string;
  /** How the replica counts the queries, so that a leader can tell when the last one arrived. */
  readonly counter: "queries" | "errors" | "none";
  readonly confirmedMs: number;
  /** The time of the newest query, if its reply named this server as the primary. Otherwise -Infinity. */
  readonly configuredMs: number;
  readonly isLinkUp: boolean;
};

export type PeerReply = { readonly addr: string; readonly sentMs: number; readonly status: ServerStatus };

export const NO_PERMIT: Permit = {
  validFromMs: -Infinity,
  renewedMs: -Infinity,
  leaseUntilMs: -Infinity,
  graceUntilMs: -Infinity,
  holdUntilMs: -Infinity,
  trustedMs: null,
  terms: undefined,
  peers: {},
};

/** @param others The other nodes of the cluster. An empty list disables the failsafe. */
export function expiryMs(permit: Permit, others: readonly string[]): number {
  const failsafeMs = others.length === 0 ? -Infinity : failsafeUntilMs(permit, others);
  return Math.max(permit.leaseUntilMs, permit.graceUntilMs, failsafeMs);
}

/** Neither the leader nor the failsafe has extended the permit lately. A long lease outlasts an election before that. */
export function isRunningOut(permit: Permit, others: readonly string[], nowMs: number): boolean {
  const leaseMs = permit.terms?.leaseMs ?? permit.trustedMs ?? TIMING.secondMs;
  return expiryMs(permit, others) - nowMs < Math.min(leaseMs - TIMING.lateMs, TIMING.absentMs);
}

/** Infinity if the terms name no replica, because no leader then replaces this primary on silence. */
function failsafeUntilMs(permit: Permit, others: readonly string[]): number {
  const { terms, trustedMs, peers } = permit;
  const untilMs = (addr: string): number => {
    const { confirmedMs = -Infinity, counter = "none" } = peers[addr] ?? {};
    const isCounted = trustedMs === null ? counter === "queries" : counter !== "none";
    return confirmedMs + ((isCounted ? (terms?.leaseMs ?? trustedMs) : null) ?? TIMING.secondMs);
  };
  // A replica that has restarted may have been promoted in between, so it counts only if all nodes confirm.
  const hasRestarted = ([addr, runId]: [string, string]): boolean => (peers[addr]?.runId ?? runId) !== runId;
  const needsAll = Object.entries(terms?.watched ?? {}).some(hasRestarted);
  return Math.min(...(needsAll ? allPeers(permit, others) : requiredPeers(permit, others)).map(untilMs));
}

export function requiredPeers({ terms }: Permit, others: readonly string[]): readonly string[] {
  return terms === undefined ? others : Object.keys(terms.watched);
}

export function allPeers(permit: Permit, others: readonly string[]): readonly string[] {
  return [...new Set([...others, ...requiredPeers(permit, others)])];
}

/** Whether every required replica has reported a working link since `sinceMs`. */
export function allLinked(permit: Permit, others: readonly string[], sinceMs: number): boolean {
  return requiredPeers(permit, others)
    .map((addr) => permit.peers[addr])
    .every((peer) => peer?.isLinkUp === true && peer.confirmedMs > sinceMs);
}

/** `promotionId` is null unless the server is known to be a primary, which alone can have terms. */
export function renewLease(
  permit: Permit,
  grant: { readonly askedMs: number; readonly terms: LeaseTerms; readonly promotionId: string | null },
  nowMs: number,
): Permit {
  const { askedMs, promotionId } = grant;
  const { trustsCounters, ...terms } = grant.terms;
  if (askedMs < permit.validFromMs || askedMs < permit.renewedMs) return permit;
  const trustedMs = trustsCounters === true ? terms.leaseMs : null;
  const lease = { ...permit, renewedMs: askedMs, leaseUntilMs: askedMs + terms.leaseMs, trustedMs };
  if (terms.id === "" || terms.id === permit.terms?.id || promotionId === null)
    return { ...lease, leaseUntilMs: Math.max(lease.leaseUntilMs, permit.leaseUntilMs) };
  // A leader reads its state after the request, so a request from now on cannot bring back earlier terms.
  return { ...lease, validFromMs: nowMs, terms: { ...terms, promotionId } };
}

/** Records another node's reply. A detached replica keeps its last confirmation, because the failover may be a false alarm. */
export function confirmPeer(
  permit: Permit,
  { addr, sentMs, status }: PeerReply,
  local: {
    readonly addr: string;
    readonly others: readonly string[];
    readonly status: ServerStatus | null;
    readonly isLinkOptional: boolean;
  },
): Permit {
  // A server that is listed under two addresses finds itself among the other nodes.
  const isSelf = status.runId === local.status?.runId;
  const isSource = status.source === local.addr;
  const hasSameData = local.status === null ? isSource : status.replicationId === local.status.replicationId;
  const isLinkUp = isSelf || (status.isLinkUp && hasSameData);
  const configuredMs = isLinkUp || isSource ? sentMs : -Infinity;
  const before = permit.peers[addr];
  const counter =
    status.failsafeQueries !== null ? "queries" : status.errorReplies !== null ? "errors" : "none";
  const reply = { runId: status.runId, counter, configuredMs, isLinkUp } as const;
  const isSame = before?.runId === reply.runId && before.counter === counter;
  const earlierMs = isSame ? before.confirmedMs : -Infinity;
  const confirmedMs = isLinkUp || (isSource && local.isLinkOptional) ? sentMs : earlierMs;
  const peers = { ...permit.peers, [addr]: { ...reply, confirmedMs } };
  // What the node's previous process confirmed stays valid for its full time.
  const keptMs = isSame || before === undefined ? -Infinity : failsafeUntilMs(permit, local.others);
  return {
    ...permit,
    peers,
    leaseUntilMs: Math.max(permit.leaseUntilMs, keptMs === Infinity ? -Infinity : keptMs),
  };
}

/** The permit of a fenced primary that resumes. Its replicas cannot be connected, so their configuration counts. */
export function resumed(permit: Permit): Permit {
  const peers = Object.entries(permit.peers).map(
    ([addr, peer]) => [addr, { ...peer, confirmedMs: peer.configuredMs }] as const,
  );
  return {
    ...NO_PERMIT,
    validFromMs: permit.validFromMs,
    trustedMs: permit.trustedMs,
    terms: permit.terms,
    peers: Object.fromEntries(peers),
  };
}
