/**
 * The gate that every promotion passes: it opens only when no other server accepts writes, and with `wait_replicas` only
 * for a server that has the confirmed writes (confirmed.ts). Whom to promote, and when, is decided elsewhere, and a
 * mistake there can neither create a second writer nor lose such a write. Times are on the leader's monotonic clock.
 *
 * A primary's agent stops it once its lease has expired and one watched replica has not confirmed it for as long
 * (permit.ts). The leader controls both: it withholds the lease, and it detaches the replica. Without an agent, a primary
 * that has `min-replicas-to-write` stops by itself once the leader has detached enough of its replicas.
 */
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { proveConfirmed } from "./confirmed.js";
import type { ConfirmationFacts, Proof, Unproven } from "./confirmed.js";

export type WriterFacts = {
  readonly nowMs: number;
  /** Since when the leader has granted no lease in the cluster. Null if it grants leases. */
  readonly withheldSinceMs: number | null;
  /** The servers that are or may be primaries. */
  readonly writers: readonly Writer[];
  /** The servers that respond, and that are no primaries. */
  readonly replicas: readonly Witness[];
  /** Absent without `wait_replicas`, and for a switchover, whose target catches up first. */
  readonly confirmations?: ConfirmationFacts | undefined;
};

export type Writer = {
  readonly addr: string;
  /** `handingOver`: it is demoted before the promotion. `unfenceable`: it is writable, and has rejected the fence. */
  readonly state: "writable" | "unfenceable" | "handingOver" | "fenced" | "silent" | "exited";
  /** Its agent has reported that it can fence it, and nothing shows that this agent has stopped. */
  readonly isGuarded: boolean;
  /** Its agent is in contact with the leader, so it can be ordered to fence. */
  readonly isReporting: boolean;
  /** When its agent last reported a fence that it will not lift. */
  readonly finalFenceMs: number;
  /** When the last lease expires that any leader can have granted. */
  readonly leaseUntilMs: number;
  /** The replicas that its agent certainly watches. */
  readonly watched: readonly string[];
  /** The longest time for which its agent relies on a counted query. Null if it relies on none. */
  readonly leaseMs: number | null;
  /** Its agent marks its queries, so that replicas can count them. */
  readonly marksQueries: boolean;
  /** It has closed its connections as in an exit, so the presumption does not depend on its agent. */
  readonly hasClosed?: boolean;
  /** It rejects writes this long after `replicas` were detached, because too few other servers remain. */
  readonly selfFenceMs?: number | undefined;
  /** When it counts as dead although it is not guarded (`presume_dead_after`). */
  readonly presumedDeadMs: number;
};

export type Witness = {
  readonly addr: string;
  /** Since when it has replicated from no server. Null while it does. */
  readonly detachedSinceMs: number | null;
  /** No counted query has reached it since this time. */
  readonly queriedMs: number;
  readonly countsQueries: boolean;
  /** It can be made a replica of the target without losing data. Its agent then cannot return it to the old primary. */
  readonly canFollowTarget: boolean;
};

/** Why a server accepts no writes. The last two are assumptions. */
type Stopped = "exit" | "demotion" | "fence" | "leaseExpiry" | "minReplicas" | "presumption" | "operator";

declare const CLEARED: unique symbol;

/** The permission to promote `target`. Only `clear` makes one. */
export type Clearance = {
  readonly [CLEARED]: true;
  readonly kind: "cleared";
  readonly target: string;
  readonly stopped: Readonly<Record<string, Stopped>>;
  /** These must replicate from the target before its promotion, because no agent watches the target itself. */
  readonly followers: readonly string[];
  /** Unproven only if the promotion is forced. */
  readonly confirmed: Proof | Unproven | undefined;
};

export type Blocked =
  | Unproven
  /** The proof relies on this replica, which could still confirm a write of the old primary. */
  | { readonly kind: "confirming"; readonly addr: string }
  /** The server must be fenced, which `unfenceable` has rejected. */
  | { readonly kind: "writable" | "unfenceable"; readonly addr: string }
  /** Nothing fences the server, until it is presumed dead at `untilMs`. */
  | { readonly kind: "unguarded"; readonly addr: string; readonly untilMs: number }
  /** Its agent would not notice the promotion. */
  | { readonly kind: "unwatched"; readonly addr: string }
  /** The gate opens at `untilMs` if leases are withheld. Infinity: `detach` is still needed, or an agent's report. */
  | {
      readonly kind: "expiring";
      readonly writers: readonly Writer[];
      readonly detach: readonly string[];
      readonly untilMs: number;
    };

/** @param isForced The operator guarantees that servers which clusterduck cannot stop accept no writes, and accepts the loss of confirmed ones. */
export function clear(facts: WriterFacts, target: string, isForced = false): Clearance | Blocked {
  const writers = facts.writers.filter(({ addr }) => addr !== target);
  const verdicts = writers.map((writer) => {
    const byAgent = judgeWriter(facts, writer, target);
    const verdict = isForced ? byAgent : withSelfFence(facts, writer, byAgent);
    const isOverruled =
      isForced && typeof verdict !== "string" && verdict.kind !== "writable" && verdict.kind !== "expiring";
    return [writer, isOverruled ? "operator" : verdict] as const;
  });
  const blocks = verdicts.flatMap(([, verdict]) => (typeof verdict === "string" ? [] : [verdict]));
  const expiring = blocks.filter((block) => block.kind === "expiring");
  const confirmed = facts.confirmations && proveConfirmed(facts.confirmations, target);
  const obstacle =
    blocks.find(({ kind }) => kind === "writable") ??
    (confirmed?.kind === "unproven" && !isForced
      ? confirmed
      : blocks.find(({ kind }) => kind !== "expiring"));
  if (obstacle !== undefined) return obstacle;
  if (expiring.length > 0)
    return {
      kind: "expiring",
      writers: expiring.flatMap((block) => block.writers),
      detach: expiring.flatMap((block) => block.detach),
      untilMs: Math.max(...expiring.map((block) => block.untilMs)),
    };
  const confirming = facts.confirmations?.nodes.find(
    ({ addr, status }) =>
      confirmed?.kind === "proven" &&
      confirmed.witnesses.includes(addr) &&
      status?.role === "replica" &&
      status.source !== target,
  );
  if (confirming !== undefined) return { kind: "confirming", addr: confirming.addr };
  const followers = verdicts
    .filter(([, verdict]) => verdict === "leaseExpiry" || verdict === "presumption")
    .flatMap(([writer]) => witnessesOf(facts, writer, target).map(({ addr }) => addr))
    .filter((addr) => addr !== target);
  const stopped = Object.fromEntries(verdicts.map(([{ addr }, verdict]) => [addr, verdict]));
  return { kind: "cleared", target, stopped, followers, confirmed } as unknown as Clearance;
}

function judgeWriter(facts: WriterFacts, writer: Writer, target: string): Stopped | Blocked {
  const { nowMs, withheldSinceMs } = facts;
  const { addr, state, isGuarded, presumedDeadMs } = writer;
  if (state === "exited") return "exit";
  if (state === "handingOver") return "demotion";
  if (state === "writable" || state === "unfenceable") return { kind: state, addr };
  // An earlier report may predate a lease or a promotion.
  if (writer.finalFenceMs > (withheldSinceMs ?? Infinity)) return "fence";
  const isPresumed = state === "silent" && !isGuarded;
  if (isPresumed && nowMs < presumedDeadMs) return { kind: "unguarded", addr, untilMs: presumedDeadMs };
  const witnesses = witnessesOf(facts, writer, target);
  if (witnesses.length === 0 && isPresumed && writer.hasClosed === true) return "presumption";
  if (witnesses.length === 0 && !(isGuarded && writer.isReporting)) return { kind: "unwatched", addr };
  const failsafeMs = Math.min(...witnesses.map((witness) => confirmedUntilMs(writer, witness)));
  const untilMs = Math.max(writer.leaseUntilMs, failsafeMs) + TIMING.fencingMs;
  if (withheldSinceMs !== null && nowMs >= untilMs) return isPresumed ? "presumption" : "leaseExpiry";
  const detach = witnesses.filter(({ detachedSinceMs }) => detachedSinceMs === null);
  return { kind: "expiring", writers: [writer], detach: detach.map((witness) => witness.addr), untilMs };
}

/** Where no agent stops a silent writer, Redis may do so itself. */
function withSelfFence(facts: WriterFacts, writer: Writer, verdict: Stopped | Blocked): Stopped | Blocked {
  const { nowMs, withheldSinceMs, replicas } = facts;
  if (typeof verdict === "string") return verdict;
  // An agent whose reports arrive may never receive the order to fence.
  const awaitsOrder =
    verdict.kind === "expiring" && verdict.untilMs === Infinity && verdict.detach.length === 0;
  const lacksAgent = awaitsOrder || ["unguarded", "unwatched"].includes(verdict.kind);
  if (!lacksAgent || writer.state !== "silent" || writer.selfFenceMs === undefined) return verdict;
  const detachedMs = Math.max(...replicas.map(({ detachedSinceMs }) => detachedSinceMs ?? Infinity));
  const untilMs = Math.max(detachedMs + writer.selfFenceMs, writer.leaseUntilMs);
  if (withheldSinceMs !== null && nowMs >= untilMs) return "minReplicas";
  const detach = replicas.filter(({ detachedSinceMs }) => detachedSinceMs === null).map(({ addr }) => addr);
  return { kind: "expiring", writers: [writer], detach, untilMs };
}

/** The watched replicas that never confirm the writer again after the promotion: the target, or else its followers. */
function witnessesOf({ replicas }: WriterFacts, writer: Writer, target: string): readonly Witness[] {
  return replicas.filter(({ addr, canFollowTarget }) =>
    writer.watched.includes(target) ? addr === target : canFollowTarget && writer.watched.includes(addr),
  );
}

/** When the last confirmation expires that the witness can have given to the writer's agent. */
function confirmedUntilMs({ leaseMs, marksQueries }: Writer, witness: Witness): number {
  const { detachedSinceMs, queriedMs, countsQueries } = witness;
  if (detachedSinceMs === null) return Infinity;
  const uncountedMs =
    marksQueries && countsQueries && leaseMs !== null ? 0 : detachedSinceMs + TIMING.secondMs;
  return Math.max(uncountedMs, Math.min(queriedMs, detachedSinceMs) + (leaseMs ?? 0));
}
