/**
 * Decides when one Redis server is fenced. Pure: `FencerRunner` supplies the events and executes the effects.
 *
 * Invariants:
 * 1. A primary is fenced by the first `tick` at or after `deadlineMs`. That depends on no reply from any server, so
 *    the command is queued in time even for a Redis that is stalled.
 * 2. A permit belongs to one period of one process as the primary. A restart, a demotion or a promotion that this
 *    agent did not make ends it, and a lease that was requested earlier cannot renew it.
 * 3. A process that restarted as a primary is fenced, because it may hold less data than its replicas.
 * 4. The agent lifts only a fence for an expired permit, only while the failsafe holds, and never after a refusal.
 *    A report of a fence that is not resumable is therefore final.
 * 5. A fence is reported as soon as it is sent, and is sent again until the server confirms it.
 */
import { assertNever } from "../../common/errors.js";
import { LEASE_MS } from "../../common/model/lease.js";
import type { ServerStatus } from "../../redis/status.js";
import type {
  EventOf,
  FenceReason,
  FencerEvent,
  FencerState,
  FencerStep,
  FencerPhase,
} from "./fencer-model.js";
import type { FencingMemory } from "./memory.js";
import { NO_PERMIT, allLinked, confirmPeer, expiryMs, renewLease, requiredPeers, resumed } from "./permit.js";

/** The leader has this long to confirm a promotion that the agent has observed. */
const PROMOTION_GRACE_MS = 300;
/** A replaced primary that does not report a new role within this time is fenced without waiting for its reply. */
const LAST_CHECK_MS = 50;
/** An agent that was stalled first reads the responses that are waiting. Below the leader's margin for fencing. */
const WAKE_GRACE_MS = 200;
/** A tick that is this late shows a stall. After a `long` one, `activeReplicas` proves that replication continued. */
const STALL_MS = { aftermath: 10, short: 250, long: 2_000 };
/** Enough for an agent on a busy host to connect to the coordinators, or to distant replicas. */
const FOLLOWED_GRACE_MAX_MS = 3_000;
/** Replicas reconnect once per second, so a resumed primary waits this long for them. */
const RECONNECT_GRACE_MS = 3_000;
/** The delay before the next attempt when replicas did not reconnect to a resumed primary. */
const RESUME_BACKOFF_MS = 60_000;
/** A primary resumes only with this much of its permit left, so that it is not fenced again immediately. */
const RESUME_PERMIT_MIN_MS = 500;

type PrimaryPhase = Extract<FencerPhase, { kind: "primary" }>;

export function startFencer(addr: string, { runId, terms }: FencingMemory, nowMs: number): FencerState {
  return {
    addr,
    others: [],
    // Stored terms show that the server was the primary, so it must be fenced even if it never responds.
    phase: terms === undefined ? { kind: "unseen" } : { kind: "primary", stall: null },
    permit: { ...NO_PERMIT, terms, graceUntilMs: terms === undefined ? -Infinity : nowMs + terms.leaseMs },
    decision: { kind: "none" },
    knownRunId: runId,
    status: null,
    startedMs: nowMs,
    resumedMs: -Infinity,
  };
}

/** The state after the connection to the server was closed, when no reply to a command can arrive any more. */
export function withoutCommands(state: FencerState): FencerState {
  const { phase } = state;
  return "isInFlight" in phase ? { ...state, phase: { ...phase, isInFlight: false } } : state;
}

export function stepFencer(state: FencerState, event: FencerEvent, nowMs: number): FencerStep {
  switch (event.kind) {
    case "assigned":
      return { state: { ...state, others: event.others } };
    case "tick":
      return onTick(state, event, nowMs);
    case "status":
      return onStatus(state, event, nowMs);
    case "granted":
      return onGranted(state, event, nowMs);
    case "refused":
      return onRefused(state, nowMs);
    case "peer":
      return onPeer(state, event, nowMs);
    case "fenceEnded":
      return onFenceEnded(state, event);
    case "promoteEnded":
      if (state.phase.kind !== "resuming") return { state };
      return { state: { ...state, phase: { kind: "resuming", isInFlight: false } }, effect: "check" };
    default:
      return assertNever(event);
  }
}

/** When the server must be fenced unless its permit is renewed. Infinity if it accepts no writes. */
export function deadlineMs({ phase, decision, permit, others }: FencerState): number {
  if (phase.kind !== "primary" && phase.kind !== "resuming") return Infinity;
  return decision.kind === "refused" ? decision.sinceMs + LAST_CHECK_MS : expiryMs(permit, others);
}

export function isResumable({ phase }: FencerState): boolean {
  return (phase.kind === "fencing" || phase.kind === "fenced") && phase.isResumable;
}

function onTick(state: FencerState, { lateMs }: EventOf<"tick">, nowMs: number): FencerStep {
  const { phase, decision } = state;
  const stall =
    phase.kind === "primary" && decision.kind !== "refused" ? excusedStall(phase, lateMs, nowMs) : null;
  if (stall !== null)
    return {
      state: withGrace({ ...state, phase: { kind: "primary", stall } }, nowMs + WAKE_GRACE_MS),
      effect: "check",
    };
  if (nowMs < deadlineMs(state)) return { state };
  return fence(state, decision.kind === "refused" ? "replaced" : "expired");
}

/** The stall for which a late tick gets grace. It is bounded per renewal, so that an agent that keeps stalling still fences. */
function excusedStall({ stall }: PrimaryPhase, lateMs: number, nowMs: number): PrimaryPhase["stall"] {
  // On a busy host, the agent may not have run for long enough since a stall to read the server's reply.
  if (stall?.isLong === true)
    return lateMs >= STALL_MS.aftermath && nowMs - stall.endedMs < LEASE_MS ? stall : null;
  const isLong = lateMs >= STALL_MS.long;
  return isLong || (stall === null && lateMs >= STALL_MS.short) ? { endedMs: nowMs, isLong } : null;
}

function onStatus(before: FencerState, event: EventOf<"status">, nowMs: number): FencerStep {
  const { status } = event;
  const { phase, permit, decision } = before;
  const hasRestarted = before.knownRunId !== "" && status.runId !== before.knownRunId;
  const lastPromotionId = before.status === null ? permit.terms?.promotionId : promotionIdOf(before.status);
  const wasPromoted = status.previous !== null && status.previous.id !== lastPromotionId;
  const hasPeriodEnded =
    hasRestarted || (phase.kind === "primary" && (status.role !== "primary" || wasPromoted));
  const state: FencerState = {
    ...before,
    status,
    permit: hasPeriodEnded ? { ...NO_PERMIT, validFromMs: nowMs } : permit,
    decision: hasRestarted && decision.kind === "granted" ? { kind: "none" } : decision,
  };
  // The status may predate the command.
  if (phase.kind === "resuming" && (phase.isInFlight || event.sentMs <= state.resumedMs) && !hasRestarted)
    return { state };
  if (status.role !== "primary") return onNotPrimary(state, event, hasRestarted);
  if (phase.kind === "fencing" && phase.isInFlight) return { state };
  if (hasRestarted) return fence(state, "restarted");
  if (phase.kind === "fencing") return fence(state, phase.reason);
  const known = { ...state, knownRunId: status.runId };
  if (decision.kind === "refused") return fence(known, "replaced");
  const primary: FencerState = { ...known, phase: { kind: "primary", stall: null } };
  const { terms } = state.permit;
  // A restart of the agent must not stop writes.
  if (before.status === null && (terms === undefined || nowMs - state.startedMs < LEASE_MS)) {
    const graceUntilMs = nowMs + (isFollowed(state, status) ? followedGraceMs(state) : LEASE_MS);
    return { state: { ...primary, permit: { ...state.permit, graceUntilMs } } };
  }
  if (phase.kind === "resuming") {
    const kept = terms && { ...terms, promotionId: promotionIdOf(status) };
    return { state: { ...primary, permit: { ...permit, terms: kept } } };
  }
  if (phase.kind === "primary" && !hasPeriodEnded) return { state: afterStall(known, phase, event) };
  return { state: withGrace(withoutTerms(primary), nowMs + PROMOTION_GRACE_MS), effect: "report" };
}

/** If replication went on while the agent was stalled, the agent gets as much time as one that has just started. */
function afterStall(
  state: FencerState,
  { stall }: PrimaryPhase,
  { status, sentMs }: EventOf<"status">,
): FencerState {
  if (stall?.isLong !== true || sentMs < stall.endedMs) return state;
  return isFollowed(state, status) ? withGrace(state, stall.endedMs + followedGraceMs(state)) : state;
}

function isFollowed({ permit, others }: FencerState, { activeReplicas }: ServerStatus): boolean {
  return activeReplicas >= Math.max(1, requiredPeers(permit, others).length);
}

/** The replicas reached the server moments ago, so a failover on silence is still most of a lease away. */
function followedGraceMs({ permit }: FencerState): number {
  return Math.max(LEASE_MS, Math.min(FOLLOWED_GRACE_MAX_MS, (permit.terms?.leaseMs ?? 0) - STALL_MS.long));
}

function onNotPrimary(
  state: FencerState,
  { status, knownSource }: EventOf<"status">,
  hasRestarted: boolean,
): FencerStep {
  const known = { ...state, knownRunId: status.runId };
  if (status.role === "fenced")
    return !hasRestarted && isResumable(state)
      ? { state: { ...known, phase: { kind: "fenced", isResumable: true } } }
      : { state: withoutTerms({ ...known, phase: { kind: "fenced", isResumable: false } }) };
  const isReplica = status.role === "replica";
  // The server's configuration file names an outdated primary, whose dataset may be older than its own.
  const isMisdirected = hasRestarted && isReplica && status.source !== knownSource;
  if (isMisdirected && !status.isLinkUp && (status.isLoading || status.keys > 0))
    return { state: { ...state, phase: { kind: "replica", maySync: true } }, effect: "detach" };
  return {
    state: withoutTerms({ ...known, phase: { kind: "replica", maySync: isReplica && status.isLoading } }),
  };
}

function onGranted(state: FencerState, { askedMs, terms }: EventOf<"granted">, nowMs: number): FencerStep {
  const { phase, status } = state;
  const granted: FencerState = { ...state, decision: { kind: "granted" } };
  if (askedMs === null) return { state: granted };
  const promotionId = phase.kind === "primary" && status !== null ? promotionIdOf(status) : null;
  const permit = renewLease(state.permit, { askedMs, terms, promotionId }, nowMs);
  return { state: renewed(granted, permit, askedMs) };
}

/** Another node is the primary, or is about to be. After a switchover, one more check shows that this one is a replica. */
function onRefused(state: FencerState, nowMs: number): FencerStep {
  const { phase, decision } = state;
  if (decision.kind === "refused") return { state };
  return {
    state: {
      ...state,
      decision: { kind: "refused", sinceMs: nowMs },
      permit: { ...NO_PERMIT, validFromMs: state.permit.validFromMs },
      phase: phase.kind === "fencing" || phase.kind === "fenced" ? { ...phase, isResumable: false } : phase,
    },
    effect: "check",
  };
}

function onPeer(state: FencerState, event: EventOf<"peer">, nowMs: number): FencerStep {
  const { addr, phase, status, others, resumedMs } = state;
  // A replica in a full sync reports its link as down, but the primary counts it as connected.
  const linked = others.filter((other) => state.permit.peers[other]?.isLinkUp === true);
  const expected = new Set([...linked, ...requiredPeers(state.permit, others)]);
  const isLinkOptional =
    event.sentMs - resumedMs < RECONNECT_GRACE_MS || (status?.connectedReplicas ?? 0) >= expected.size;
  const permit = confirmPeer(state.permit, event, { addr, others, status, isLinkOptional });
  if (phase.kind === "primary") {
    const next = allLinked(permit, others, resumedMs) ? { ...state, resumedMs: -Infinity } : state;
    return { state: renewed(next, permit, event.sentMs) };
  }
  // A fenced server refuses its replicas, so it has to become the primary again before they can reconnect.
  const mayResume =
    phase.kind === "fenced" &&
    phase.isResumable &&
    nowMs - resumedMs >= RESUME_BACKOFF_MS &&
    expiryMs(resumed(permit), others) - nowMs >= RESUME_PERMIT_MIN_MS;
  if (!mayResume) return { state: { ...state, permit } };
  return {
    state: {
      ...state,
      permit: resumed(permit),
      phase: { kind: "resuming", isInFlight: true },
      resumedMs: nowMs,
    },
    effect: "promote",
  };
}

function onFenceEnded(state: FencerState, { isConfirmed }: EventOf<"fenceEnded">): FencerStep {
  const { phase, status } = state;
  if (phase.kind !== "fencing") return { state };
  if (!isConfirmed) return { state: { ...state, phase: { ...phase, isInFlight: false } } };
  // Known only after the fence: if the agent dies earlier, the next agent must still detect the restart.
  const knownRunId = phase.reason === "restarted" && status !== null ? status.runId : state.knownRunId;
  return { state: { ...state, knownRunId, phase: { kind: "fenced", isResumable: phase.isResumable } } };
}

function fence(state: FencerState, reason: FenceReason): FencerStep {
  const mayResume = state.phase.kind === "fencing" ? state.phase.isResumable : state.others.length > 0;
  const phase = {
    kind: "fencing",
    reason,
    isInFlight: true,
    isResumable: reason === "expired" && mayResume,
  } as const;
  return { state: { ...state, phase }, effect: "fence" };
}

/** Sets the permit, and clears the stall once a request that was sent after it has extended the permit. */
function renewed(state: FencerState, permit: FencerState["permit"], sentMs: number): FencerState {
  const { phase, others } = state;
  const hasRecovered =
    phase.kind === "primary" &&
    sentMs >= (phase.stall?.endedMs ?? Infinity) &&
    expiryMs(permit, others) > expiryMs(state.permit, others);
  return { ...state, permit, phase: hasRecovered ? { kind: "primary", stall: null } : phase };
}

function withGrace(state: FencerState, untilMs: number): FencerState {
  const { permit } = state;
  return { ...state, permit: { ...permit, graceUntilMs: Math.max(permit.graceUntilMs, untilMs) } };
}

/** Keeps the lease, which the target of a promotion gets in advance. */
function withoutTerms(state: FencerState): FencerState {
  return { ...state, permit: { ...state.permit, terms: undefined, peers: {} } };
}

function promotionIdOf({ previous }: ServerStatus): string {
  return previous?.id ?? "";
}
