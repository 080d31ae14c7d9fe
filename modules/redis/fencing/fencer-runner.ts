/** Connects `stepFencer` to one Redis server, its peers, the clock and the agent's stored state. */
import { backoffMs } from "../../../common/async/backoff.js";
import type { Clock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { FencingReport, FencingState } from "../../../common/model/redis/lease.js";
import { hintForReply, replyErrorOf } from "../client/driver.js";
import { pollGapMs } from "./beat.js";
import type { Beat } from "./beat.js";
import type { Failsafe } from "./failsafe.js";
import {
  isNewProcess,
  isResumable,
  mayResume,
  nextTickMs,
  startFencer,
  stepFencer,
} from "../safety/fencer.js";
import type {
  FenceReason,
  FencerEvent,
  FencerState,
  FencerStep,
  FencerPhase,
} from "../safety/fencer-model.js";
import type { LocalRedis } from "./local-redis.js";
import type { FencingMemoryStore } from "./memory.js";
import { allPeers, isRunningOut } from "../safety/permit.js";
import type { UpstreamWatch } from "./upstream-watch.js";

/** A restarted server accepts writes until the agent reaches it, and most servers are restarted immediately. */
const RETRY_BACKOFF = { firstMs: TIMING.spinMs, maxMs: TIMING.instantMs, factor: 1.05 };

/** The failsafe queries of an agent with many servers are spaced by this much per server, or they would overload it. */
const QUERY_GAP_PER_SERVER_MS = 3;
/** An agent with more servers than this checks each of them only in every second or third beat. */
const CHECKS_PER_BEAT = 100;

const REASONS: Readonly<Record<FenceReason, string>> = {
  restarted: "the server restarted, and may hold less data than its replicas",
  replaced: "another node is the primary",
  expired:
    "the lease expired, and a replica that could be promoted has not confirmed that it replicates from this server",
};

const REPORTED: Readonly<Record<FencerPhase["kind"], FencingState>> = {
  unseen: "leading",
  primary: "leading",
  resuming: "leading",
  replica: "following",
  fencing: "fenced",
  fenced: "fenced",
};

/** `released` also reports the first role that the agent sees, because an earlier agent may have fenced the server. */
export type FenceChange =
  | { readonly kind: "fenced"; readonly reason: FenceReason }
  | { readonly kind: "released"; readonly role: "primary" | "replica" };

export type FencerOptions = {
  readonly addr: string;
  readonly redis: Pick<LocalRedis, keyof LocalRedis>;
  readonly upstream: Pick<UpstreamWatch, keyof UpstreamWatch>;
  readonly failsafe: Pick<Failsafe, "query" | "close">;
  readonly memory: FencingMemoryStore;
  readonly clock: Clock;
  readonly beat: Beat;
  readonly logger: Logger;
  /** `redis` only pretends to fence. */
  readonly isObserved?: boolean;
  /** Called when the fencing report has changed, so that the leader gets it immediately. */
  readonly onChange: () => void;
  readonly onFenceChange: (change: FenceChange) => void;
  readonly firstLeaseMs?: number | undefined;
  /** How many servers the agent fences. Default: 1. */
  readonly serverCount?: () => number;
};

export class FencerRunner {
  readonly #options: FencerOptions;
  #state: FencerState;
  /** The server has rejected the agent's last command. */
  #isUnable = false;
  #loggedObstacle: LocalRedis["obstacle"] = null;
  #isLeaseLogged = false;
  #isClosed = false;
  /** The main facts of the report when `onChange` was last called. */
  #reported: readonly unknown[] = [];
  #queriedMs = -Infinity;
  readonly #place: number;
  /** Something has happened since the last check began, so the next one is due now, and is no routine. */
  #isWoken = true;
  #resume = (): void => undefined;
  #tick = { atMs: Infinity, cancel: (): void => undefined };

  constructor(options: FencerOptions) {
    const { addr, beat, clock, memory, firstLeaseMs } = options;
    this.#options = options;
    this.#place = beat.takePlace();
    this.#state = startFencer(addr, memory.read(), clock.monotonicMs(), firstLeaseMs);
  }

  /** The process that the agent last reached. Empty if there is none. */
  get runId(): string {
    return this.#state.status?.runId ?? this.#state.knownRunId;
  }

  report(): FencingReport {
    const { redis, memory, upstream, isObserved } = this.#options;
    return {
      state: this.#reportedState(),
      isResumable: mayResume(this.#state) || memory.mayHaveSavedFence(),
      liveness: redis.liveness(),
      runId: this.runId,
      termsId: memory.savedTermsId(),
      upstream: upstream.sighting(),
      followed: upstream.followed(),
      isObserved: isObserved === true || undefined,
      sample: redis.lastSample,
    };
  }

  handle(event: FencerEvent): void {
    if (this.#isClosed) return;
    const { clock, memory, redis, isObserved } = this.#options;
    // A leader that is back would lift the fence.
    if (isObserved === true && event.kind === "granted") void redis.promote();
    const before = this.#state;
    const { state, effect } = stepFencer(before, event, clock.monotonicMs());
    this.#state = state;
    this.#execute(effect);
    if (state.knownRunId !== before.knownRunId || state.permit.terms !== before.permit.terms)
      memory.update({ runId: state.knownRunId, terms: state.permit.terms });
    this.#announce(before, state);
    this.#scheduleTick();
  }

  /** The leader has just heard that these primary processes exist. */
  onLiving(runIds: ReadonlySet<string>): void {
    this.#options.upstream.onLiving(runIds);
  }

  /** Reconnects with the credentials and TLS settings of these checks. */
  reconfigure(checks: readonly CheckConfig[]): void {
    const { redis, upstream, failsafe } = this.#options;
    failsafe.close();
    upstream.reconfigure(checks);
    void redis.reconfigure(checks).then(() => this.wake());
  }

  /** Triggers an immediate check of the server. */
  wake(): void {
    this.#isWoken = true;
    this.#resume();
  }

  /** Keeps a replica from copying the dataset of a primary that may have lost data. Resolves to whether it did. */
  async detachFrom(primary: string, { keepsLink = false } = {}): Promise<boolean> {
    const { redis, addr, logger } = this.#options;
    // A late detach would undo a promotion.
    const isDetached = await redis
      .detachIf(
        ({ source, isLinkUp }) =>
          source === primary && !(keepsLink && isLinkUp) && this.#state.decision.kind !== "granted",
      )
      .catch(() => false);
    if (!isDetached) return false;
    logger.info("guard.parted", {
      addr,
      primary,
      why: "its primary exited, restarted, changed or is unreachable",
    });
    this.wake();
    return true;
  }

  /** Undoes `detachFrom`, unless a leader has announced the replica's promotion. */
  async reattachTo(primary: string): Promise<void> {
    const { redis, addr, logger } = this.#options;
    const isAttached = await redis
      .attachIf(primary, ({ role }) => role === "fenced" && this.#state.decision.kind !== "granted")
      .catch(() => false);
    if (isAttached)
      logger.info("guard.reattached", { addr, primary, why: "the same primary process is back" });
  }

  /** Runs until `signal` aborts. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener("abort", () => this.#close(), { once: true });
    let failures = 0;
    while (!signal.aborted) {
      const isRoutine = !this.#isWoken && failures === 0;
      this.#isWoken = false;
      let spinMs: number | null = null;
      try {
        await this.#check(isRoutine);
        const { phase } = this.#state;
        if (phase.kind !== "fencing" && !(phase.kind === "replica" && phase.maySync)) failures = 0;
        else if (!this.#isUnable) spinMs = RETRY_BACKOFF.maxMs;
      } catch (thrown) {
        this.#onError(thrown);
        spinMs = backoffMs(RETRY_BACKOFF, ++failures);
      }
      if (!this.#isWoken) await this.#pause(this.#options.beat.pauseOf(this, spinMs));
    }
  }

  /**
   * Waits for a server that was told to stop together with the agent, because only the agent can prove its exit. Until
   * then a primary is not replaced, and a replica's address gets reads, even if another application has taken it.
   * Redis acts on SIGTERM within 100 ms, and may then save its data or wait for replicas. Resolves to whether it exited.
   */
  async awaitExit(): Promise<boolean> {
    const { clock, redis } = this.#options;
    const startedMs = clock.monotonicMs();
    while (["primary", "replica"].includes(this.#state.phase.kind) && !this.#isClosed) {
      const waitedMs = clock.monotonicMs() - startedMs;
      const { activity, silentMs } = redis.liveness();
      // Uses the time of the request, because a stalled agent reads the reply much later.
      const isStaying =
        redis.isResponding &&
        this.#state.statusMs - startedMs >= TIMING.heartbeatMs &&
        !this.#state.status?.isShuttingDown;
      // If the process is not visible, the coordinators have to see refused connections too.
      const isGone = activity === "gone" && (silentMs ?? Infinity) >= TIMING.heartbeatMs;
      this.wake();
      await clock.sleep(RETRY_BACKOFF.maxMs);
      if (isStaying || isGone || activity === "stopped" || waitedMs >= TIMING.restartMs - TIMING.commandMs)
        return activity === "gone";
    }
    return false;
  }

  /** Resolves after the pause, or else at the next beat, unless `wake` is called first. */
  #pause(pauseMs: number | null): Promise<void> {
    const { clock, beat } = this.#options;
    return new Promise((resolve) => {
      const cancel =
        pauseMs === null
          ? beat.onNextTurn(resolve, this.#place, this.#beatsPerCheck())
          : clock.after(pauseMs, resolve);
      this.#resume = () => {
        cancel();
        resolve();
      };
    });
  }

  /** More than 1 only for a server that just works, on a host with many. */
  #beatsPerCheck(): number {
    const { redis, beat, serverCount = () => 1 } = this.#options;
    const { phase, decision, status } = this.#state;
    const isWorking =
      phase.kind === "primary"
        ? decision.kind === "granted"
        : status?.isLinkUp === true && decision.kind === "refused";
    if (!isWorking || !redis.isResponding) return 1;
    return Math.max(1, Math.min(Math.ceil(serverCount() / CHECKS_PER_BEAT), beat.beatsPerPollMax));
  }

  async #check(isRoutine: boolean): Promise<void> {
    const { redis, clock, memory, upstream } = this.#options;
    const sentMs = clock.monotonicMs();
    const status = await redis.status(isRoutine);
    const wasPromoted = isNewProcess(this.#state, status) && (await redis.wasPromoted(status));
    if (this.#isClosed) return;
    if (this.#state.phase.kind !== "fencing") this.#isUnable = false;
    const source = memory.read().upstream;
    const knownSource = source?.detachedRunId === undefined ? source?.addr : undefined;
    this.handle({ kind: "status", status, sentMs, knownSource, wasPromoted });
    if (status.runId === this.#state.knownRunId) upstream.follow(status);
    await redis.reconcileReadOnly(status, REPORTED[this.#state.phase.kind] === "fenced");
  }

  #execute(effect: FencerStep["effect"]): void {
    const { redis, onChange } = this.#options;
    const { status, knownRunId } = this.#state;
    const succeeds = (command: Promise<void>): Promise<boolean> =>
      command.then(
        () => true,
        (thrown: unknown) => {
          this.#onError(thrown);
          return false;
        },
      );
    switch (effect) {
      case "fence":
        return void succeeds(redis.fence(this.runId !== knownRunId)).then((isConfirmed) =>
          this.handle({ kind: "fenceEnded", isConfirmed }),
        );
      case "pause":
        void redis.pauseWrites(TIMING.wakeMs);
        return this.wake();
      case "promote":
        return void succeeds(redis.promote()).then(() => this.handle({ kind: "promoteEnded" }));
      case "detach":
        return void this.detachFrom(status?.source ?? "");
      case "check":
        return this.wake();
      case "report":
        return onChange();
      case undefined:
        return;
    }
  }

  /** Ticks run apart from `run`, which may wait for the server indefinitely. */
  #scheduleTick(): void {
    const { clock, beat, redis, upstream } = this.#options;
    const nowMs = clock.monotonicMs();
    const { nextAtMs } = beat;
    const atMs = Math.min(nextTickMs(this.#state, nowMs), nextAtMs);
    if (atMs >= this.#tick.atMs) return;
    this.#tick.cancel();
    const onDue = (): void => {
      this.#tick.atMs = Infinity;
      const lateMs = clock.monotonicMs() - atMs;
      this.handle({ kind: "tick", lateMs });
      this.#queryPeers();
      // After a stall of the agent, the server's reply may only be unread.
      if (lateMs < TIMING.overdueMs && redis.detectStall()) upstream.check();
    };
    this.#tick = {
      atMs,
      cancel: atMs === nextAtMs ? beat.onNext(onDue) : clock.after(Math.ceil(atMs - nowMs), onDue),
    };
  }

  #queryPeers(): void {
    const { clock, beat, failsafe, redis, serverCount = () => 1 } = this.#options;
    const { phase, permit, others } = this.#state;
    const nowMs = clock.monotonicMs();
    const isLate = phase.kind === "primary" && nowMs - permit.renewedMs >= beat.lateMs;
    const gapMs = Math.min(
      (serverCount() - 1) * QUERY_GAP_PER_SERVER_MS,
      pollGapMs(permit.terms?.leaseMs ?? 0) - TIMING.overdueMs,
    );
    const isDue = nowMs - Math.max(this.#queriedMs, permit.renewedMs) >= gapMs;
    if (isDue && others.length > 0 && !redis.hasExited && (isLate || isResumable(this.#state))) {
      this.#queriedMs = nowMs;
      failsafe.query(allPeers(permit, others), (reply) => this.handle({ kind: "peer", ...reply }));
    }
    if (isLate && isRunningOut(permit, others, nowMs)) void this.#readNamedLeases();
    // An unused connection may have died silently.
    if (nowMs - this.#queriedMs >= TIMING.restartMs) failsafe.close();
  }

  async #readNamedLeases(): Promise<void> {
    for (const { askedMs, leaseMs } of await this.#options.redis.namedLeases()) {
      const { phase, decision, permit } = this.#state;
      const terms = { id: "", leaseMs, watched: {}, trustsCounters: permit.trustedMs !== null };
      if (phase.kind === "primary" && decision.kind !== "refused")
        this.handle({ kind: "granted", askedMs, terms });
    }
  }

  #announce(before: FencerState, { phase, permit, status }: FencerState): void {
    const { addr, logger, redis, onFenceChange, isObserved = false } = this.#options;
    if (permit.renewedMs > before.permit.renewedMs && !this.#isLeaseLogged) {
      this.#isLeaseLogged = true;
      logger.info("guard.granted", { addr });
    }
    if (
      phase.kind === "fencing" &&
      (before.phase.kind !== "fencing" || before.phase.reason !== phase.reason)
    ) {
      this.#isLeaseLogged = false;
      if (!redis.hasExited) {
        if (isObserved) logger.info("guard.would_fence", { addr, why: REASONS[phase.reason] });
        else logger.warn("guard.fenced", { addr, why: REASONS[phase.reason] });
        onFenceChange({ kind: "fenced", reason: phase.reason });
      }
    }
    const isNewRole = status !== null && (phase.kind !== before.phase.kind || before.status === null);
    if (isNewRole && (phase.kind === "primary" || phase.kind === "replica"))
      onFenceChange({ kind: "released", role: phase.kind });
    if (phase.kind === "primary" && before.phase.kind === "resuming" && !isObserved)
      logger.info("guard.resumed", {
        addr,
        why: "all replicas that could be promoted replicate from this server",
      });
    this.#reportChange();
  }

  #reportChange(): void {
    const { addr, redis, logger, onChange } = this.#options;
    const { obstacle } = redis;
    if (obstacle !== null && obstacle !== this.#loggedObstacle)
      logger.warn("guard.unable", { addr, ...obstacle });
    this.#loggedObstacle = obstacle;
    const reported = [this.#reportedState(), mayResume(this.#state), this.runId, redis.hasExited];
    if (reported.every((fact, at) => fact === this.#reported[at])) return;
    this.#reported = reported;
    onChange();
  }

  #reportedState(): FencingState {
    const { phase, decision } = this.#state;
    if (this.#isUnable || this.#options.redis.obstacle !== null) return "unable";
    return phase.kind === "replica" && decision.kind === "granted" ? "ready" : REPORTED[phase.kind];
  }

  #onError(thrown: unknown): void {
    const { addr, logger } = this.#options;
    const reply = replyErrorOf(thrown);
    // A server that is loading or running a script rejects commands only for a while.
    if (reply !== "" && !/^(LOADING|BUSY)/.test(reply) && !this.#isUnable) {
      const hint = hintForReply(reply) ?? "Fix the cause that Redis names in the message";
      logger.warn("guard.unable", { addr, message: messageOf(thrown), hint });
      this.#isUnable = true;
    }
    if (!this.#isClosed) this.#reportChange();
  }

  #close(): void {
    const { redis, upstream, failsafe, beat } = this.#options;
    this.#isClosed = true;
    beat.pauseOf(this, null);
    for (const part of [redis, upstream, failsafe]) part.close();
    this.#tick.cancel();
    this.wake();
  }
}
