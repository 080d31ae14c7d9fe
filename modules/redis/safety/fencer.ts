/**
 * Decides when one Redis server is fenced. Pure: `FencerRunner` supplies the events and executes the effects.
 *
 * Invariants:
 * 1. A primary accepts no write after its permit has expired. That depends on no reply from any server, so the fence is
 *    queued in time even for a Redis that is stalled. An agent that was not running could not renew the permit, so it
 *    first holds the writes back with a pause. After its start or a promotion it leaves them open for under a second.
 * 2. A permit belongs to one period of one process as the primary. A restart, a demotion or a promotion that this
 *    agent did not make ends it, and a lease that was requested earlier cannot renew it.
 * 3. A process that restarted as a primary is fenced, because it may hold less data than its replicas.
 * 4. The agent lifts only a fence for an expired permit, only while the failsafe holds, and never after a refusal.
 *    A report of a fence that is not resumable is therefore final. The stored terms pass a resumable one on to the
 *    agent's next process, so the runner reports a fence as final only once they are off the disk.
 * 5. A fence is reported as soon as it is sent, and is sent again until the server confirms it.
 * 6. A server that may have been promoted since its last reply is fenced like a primary.
 */
import { assertNever } from "../../../common/errors.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type {
  EventOf,
  FenceReason,
  FencerEvent,
  FencerState,
  FencerStep,
  FencerPhase,
} from "./fencer-model.js";
import { NO_PERMIT, allLinked, confirmPeer, expiryMs, renewLease, requiredPeers, resumed } from "./permit.js";
import type { StoredTerms } from "../../../common/model/redis/lease.js";

type PrimaryPhase = Extract<FencerPhase, { kind: "primary" }>;

/**
 * @param known What the agent has stored about the server.
 * @param firstLeaseMs The lease that comes with the assignment of a primary. It counts only for a server that is new to the agent.
 */
export function startFencer(
  addr: string,
  { runId, terms }: { readonly runId: string; readonly terms?: StoredTerms | undefined },
  nowMs: number,
  firstLeaseMs?: number,
): FencerState {
  const first =
    runId === "" && firstLeaseMs !== undefined
      ? { leaseUntilMs: nowMs + firstLeaseMs, trustedMs: firstLeaseMs }
      : {};
  const state: FencerState = {
    addr,
    others: [],
    // Stored terms show that the server was the primary, so it must be fenced even if it never responds.
    phase: terms === undefined ? { kind: "unseen" } : { kind: "primary", stall: null },
    permit: { ...NO_PERMIT, ...first, terms },
    decision: { kind: "none" },
    knownRunId: runId,
    status: null,
    statusMs: -Infinity,
    doubt: null,
    promotedMs: -Infinity,
    resumedMs: -Infinity,
  };
  return terms === undefined ? state : awaitRenewal(state, nowMs, TIMING.freshMs);
}

/** The agent could not have renewed the permit earlier, so it must refuse no write while it does. */
function awaitRenewal(state: FencerState, nowMs: number, graceMs: number): FencerState {
  return allow(allow(state, "graceUntilMs", nowMs + graceMs), "holdUntilMs", nowMs + TIMING.absentMs);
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
      return onRefused(state, event, nowMs);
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
export function deadlineMs(state: FencerState): number {
  const { decision, permit, others } = state;
  if (!isWritable(state)) return state.doubt?.untilMs ?? Infinity;
  // After a switchover, one more check shows that the replaced server is a replica.
  if (decision.kind === "refused") return decision.sinceMs + TIMING.retryMs;
  return Math.max(expiryMs(permit, others), permit.holdUntilMs, stallHoldMs(state));
}

/**
 * While replication goes on, an agent that has stalled gets as long a hold as one that has just started. Further stalls
 * do not prolong it, because the active replicas need not be those that a leader may promote.
 */
function stallHoldMs({ phase, status, statusMs, permit, others }: FencerState): number {
  if (phase.kind !== "primary" || phase.stall === null || status === null) return -Infinity;
  // A network gap that is shorter than the lease causes no failover, so it must cause no fence either.
  const gapMs = Math.max(permit.terms?.leaseMs ?? 0, 2 * TIMING.secondMs);
  const active = status.replicaSilencesMs.filter((silenceMs) => silenceMs <= gapMs);
  if (active.length < Math.max(1, requiredPeers(permit, others).length)) return -Infinity;
  return Math.min(statusMs, Math.max(phase.stall.endedMs, expiryMs(permit, others))) + TIMING.absentMs;
}

/** Whether a server that was last seen fenced, or as a replica, may accept writes without a further grant. */
export function mayResume(state: FencerState): boolean {
  return isResumable(state) || state.doubt !== null;
}

export function isResumable({ phase }: FencerState): boolean {
  return (phase.kind === "fencing" || phase.kind === "fenced") && phase.isResumable;
}

export function isNewProcess({ knownRunId }: FencerState, { runId }: ServerStatus): boolean {
  return knownRunId !== "" && runId !== knownRunId;
}

/** When the next `tick` is due. A pause ends by itself, so it is repeated throughout a hold. */
export function nextTickMs(state: FencerState, nowMs: number): number {
  const pauseMs = isWritable(state) ? expiryMs(state.permit, state.others) : Infinity;
  const dueMs = nowMs < pauseMs ? Math.min(pauseMs, nowMs + TIMING.freshMs) : nowMs + TIMING.overdueMs;
  return Math.max(nowMs, Math.min(dueMs, deadlineMs(state)));
}

function isWritable({ phase }: FencerState): boolean {
  return phase.kind === "primary" || phase.kind === "resuming";
}

function onTick(before: FencerState, { lateMs }: EventOf<"tick">, nowMs: number): FencerStep {
  const { phase, decision, doubt } = before;
  if (!isWritable(before)) {
    if (doubt === null || nowMs < doubt.untilMs) return { state: before };
    return lateMs >= TIMING.wakeMs ? recheck(before, nowMs, TIMING.wakeMs) : fence(before, "replaced");
  }
  const stall =
    phase.kind === "primary" && decision.kind !== "refused" ? excusedStall(phase, lateMs, nowMs) : null;
  const hasWoken = stall !== null || lateMs >= TIMING.wakeMs;
  const excused: FencerState = stall === null ? before : { ...before, phase: { kind: "primary", stall } };
  // Even without an excuse, a late agent first reads the replies that are waiting.
  const holdMs = stall !== null ? TIMING.wakeMs : hasWoken ? TIMING.spinMs : -Infinity;
  const state = allow(excused, "holdUntilMs", nowMs + holdMs);
  if (nowMs >= deadlineMs(state)) return fence(state, decision.kind === "refused" ? "replaced" : "expired");
  if (decision.kind !== "refused" && nowMs >= expiryMs(state.permit, state.others))
    return { state, effect: "pause" };
  return hasWoken ? { state, effect: "check" } : { state };
}

/** The stall for which a late tick gets a hold. It is bounded per renewal, so that an agent that keeps stalling still fences. */
function excusedStall({ stall }: PrimaryPhase, lateMs: number, nowMs: number): PrimaryPhase["stall"] {
  // On a busy host, the agent may not have run for long enough since a stall to read the server's reply.
  if (stall?.isLong === true)
    return lateMs >= TIMING.instantMs && nowMs - stall.endedMs < TIMING.leaseMinMs ? stall : null;
  const isLong = lateMs >= TIMING.commandMs;
  return isLong || (stall === null && lateMs >= TIMING.wakeMs) ? { endedMs: nowMs, isLong } : null;
}

function onStatus(previous: FencerState, event: EventOf<"status">, nowMs: number): FencerStep {
  const { status } = event;
  const before = withStoredFence(previous, status);
  const { phase, permit, decision } = before;
  const hasRestarted = isNewProcess(before, status);
  const lastPromotionId = before.status === null ? permit.terms?.promotionId : promotionIdOf(before.status);
  const wasPromoted = status.previous !== null && status.previous.id !== lastPromotionId;
  const hasPeriodEnded =
    hasRestarted || (phase.kind === "primary" && (status.role !== "primary" || wasPromoted));
  const state: FencerState = {
    ...before,
    status,
    statusMs: event.sentMs,
    doubt: status.role === "primary" || event.sentMs >= (before.doubt?.sinceMs ?? 0) ? null : before.doubt,
    permit: hasPeriodEnded ? { ...NO_PERMIT, validFromMs: nowMs } : permit,
    decision: hasRestarted && decision.kind === "granted" ? { kind: "none" } : decision,
  };
  // The status may predate the command.
  if (phase.kind === "resuming" && (phase.isInFlight || event.sentMs <= state.resumedMs) && !hasRestarted)
    return { state };
  if (status.role !== "primary") return onNotPrimary(state, event, hasRestarted);
  if (phase.kind === "fencing" && phase.isInFlight) return { state };
  const known = { ...state, knownRunId: status.runId };
  const primary: FencerState = { ...known, phase: { kind: "primary", stall: null } };
  if (hasRestarted)
    return event.wasPromoted === true
      ? onPromoted(primary, before.statusMs, nowMs)
      : fence(state, "restarted");
  if (phase.kind === "fencing") return fence(state, phase.reason);
  if (before.status !== null && phase.kind !== "resuming" && (phase.kind !== "primary" || hasPeriodEnded))
    return onPromoted(primary, before.statusMs, nowMs);
  if (decision.kind === "refused") return fence(known, "replaced");
  if (before.status === null)
    return {
      state:
        phase.kind === "primary" && !hasPeriodEnded ? known : awaitRenewal(primary, nowMs, TIMING.freshMs),
    };
  if (phase.kind === "primary") return { state: known };
  const terms = permit.terms && {
    ...permit.terms,
    promotionId: promotionIdOf(status),
    resumableId: undefined,
  };
  return { state: { ...primary, permit: { ...permit, terms } } };
}

/** Continues the fence of the agent's previous process. Any promotion or sync since would have changed the replication ID. */
function withStoredFence(state: FencerState, { role, replicationId }: ServerStatus): FencerState {
  const isStarting = state.status === null && state.phase.kind === "primary" && state.others.length > 0;
  return isStarting && role === "fenced" && replicationId === state.permit.terms?.resumableId
    ? { ...state, phase: { kind: "fenced", isResumable: true } }
    : state;
}

/**
 * Someone else has promoted the server since `seenMs`. Writes stay open until two heartbeats after that, and are then held
 * until a leader responds.
 */
function onPromoted(state: FencerState, seenMs: number, nowMs: number): FencerStep {
  const decision = state.decision.kind === "refused" ? ({ kind: "none" } as const) : state.decision;
  const promoted = withoutTerms({ ...state, decision, promotedMs: nowMs });
  const leftMs = Math.max(TIMING.overdueMs, seenMs + 2 * TIMING.heartbeatMs - nowMs);
  return { state: awaitRenewal(promoted, nowMs, Math.min(TIMING.heartbeatMs, leftMs)), effect: "report" };
}

function onNotPrimary(
  state: FencerState,
  { status, knownSource }: EventOf<"status">,
  hasRestarted: boolean,
): FencerStep {
  const known = { ...state, knownRunId: status.runId };
  if (status.role === "fenced")
    return !hasRestarted && isResumable(state)
      ? { state: withResumableFence(known, status) }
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
  const untilMs = (askedMs ?? nowMs) + terms.leaseMs;
  const isDoubtful = (phase.kind === "replica" || phase.kind === "fenced") && untilMs > nowMs + TIMING.lateMs;
  const doubt = isDoubtful ? { sinceMs: untilMs - TIMING.lateMs, untilMs } : state.doubt;
  // A relayed agent gets no announcement, only the lease in advance.
  const promotedMs = askedMs === null || !isWritable(state) ? nowMs : state.promotedMs;
  const granted: FencerState = { ...state, decision: { kind: "granted" }, doubt, promotedMs };
  if (askedMs === null) return { state: granted };
  const promotionId = phase.kind === "primary" && status !== null ? promotionIdOf(status) : null;
  const permit = renewLease(state.permit, { askedMs, terms, promotionId }, nowMs);
  return { state: renewed(granted, permit, askedMs) };
}

/**
 * Another node is the primary, or is about to be. Replicas are refused too, and responses can arrive out of order, so a
 * refusal is ignored if its request was sent before the agent learned of a promotion.
 */
function onRefused(state: FencerState, { askedMs }: EventOf<"refused">, nowMs: number): FencerStep {
  const { phase, decision, doubt, permit, promotedMs } = state;
  const isNew = decision.kind !== "refused";
  if ((askedMs ?? nowMs) < promotedMs || (!isNew && askedMs !== null)) return { state };
  const refused: FencerState = {
    ...state,
    decision: isNew ? { kind: "refused", sinceMs: nowMs } : decision,
    // The hold takes effect only if a later leader's grant overrules this refusal, and then allows for a renewal.
    permit: { ...NO_PERMIT, validFromMs: permit.validFromMs, holdUntilMs: permit.holdUntilMs },
    phase: phase.kind === "fencing" || phase.kind === "fenced" ? { ...phase, isResumable: false } : phase,
  };
  // A leader refuses a server unasked only if it takes it for a primary.
  const isDoubtful = !isWritable(state) && phase.kind !== "fencing" && (doubt !== null || askedMs === null);
  return isDoubtful ? recheck(refused, nowMs, TIMING.retryMs) : { state: refused, effect: "check" };
}

function onPeer(state: FencerState, event: EventOf<"peer">, nowMs: number): FencerStep {
  const { addr, phase, status, others, resumedMs } = state;
  // A replica in a full sync reports its link as down, but the primary counts it as connected.
  const linked = others.filter((other) => state.permit.peers[other]?.isLinkUp === true);
  const expected = new Set([...linked, ...requiredPeers(state.permit, others)]);
  const isLinkOptional =
    event.sentMs - resumedMs < TIMING.absentMs || (status?.connectedReplicas ?? 0) >= expected.size;
  const permit = confirmPeer(state.permit, event, { addr, others, status, isLinkOptional });
  if (phase.kind === "primary") {
    const next = allLinked(permit, others, resumedMs) ? { ...state, resumedMs: -Infinity } : state;
    return { state: renewed(next, permit, event.sentMs) };
  }
  // A fenced server refuses its replicas, so it has to become the primary again before they can reconnect.
  const isDue =
    phase.kind === "fenced" &&
    phase.isResumable &&
    nowMs - resumedMs >= TIMING.calmMs &&
    expiryMs(resumed(permit), others) - nowMs >= TIMING.lateMs;
  if (!isDue) return { state: { ...state, permit } };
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
  const hasFailsafe = state.phase.kind === "fencing" ? state.phase.isResumable : state.others.length > 0;
  const phase = {
    kind: "fencing",
    reason,
    isInFlight: true,
    isResumable: reason === "expired" && hasFailsafe,
  } as const;
  return { state: { ...state, phase, doubt: null }, effect: "fence" };
}

function recheck(state: FencerState, nowMs: number, withinMs: number): FencerStep {
  return { state: { ...state, doubt: { sinceMs: nowMs, untilMs: nowMs + withinMs } }, effect: "check" };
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

function allow(state: FencerState, allowance: "graceUntilMs" | "holdUntilMs", untilMs: number): FencerState {
  return { ...state, permit: { ...state.permit, [allowance]: Math.max(state.permit[allowance], untilMs) } };
}

function withResumableFence(state: FencerState, { replicationId: resumableId }: ServerStatus): FencerState {
  const { permit } = state;
  // The terms are saved whenever the object changes.
  const terms =
    permit.terms?.resumableId === resumableId
      ? permit.terms
      : permit.terms && { ...permit.terms, resumableId };
  return { ...state, phase: { kind: "fenced", isResumable: true }, permit: { ...permit, terms } };
}

/** Keeps the lease, which the target of a promotion gets in advance. */
function withoutTerms(state: FencerState): FencerState {
  return { ...state, permit: { ...state.permit, terms: undefined, peers: {} } };
}

function promotionIdOf({ previous }: ServerStatus): string {
  return previous?.id ?? "";
}
