import { backoffMs } from "../../common/async/backoff.js";
import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { FAILSAFE_MS, LEASE_MS } from "../../common/model/lease.js";
import type { FencingState, FencingReport } from "../../common/model/lease.js";
import { ACL_HINT, replyErrorOf } from "../../redis/driver.js";
import type { ServerStatus } from "../../redis/status.js";
import type { Failsafe } from "./failsafe.js";
import type { LocalRedis } from "./local-redis.js";
import type { FencingMemoryStore } from "./memory.js";
import type { UpstreamWatch } from "./upstream-watch.js";

const CHECK_EVERY_MS = 250;
/** A restarted server accepts writes until the agent reaches it, and most servers are restarted immediately. */
const RETRY_BACKOFF = { firstMs: 2, maxMs: 20, factor: 1.05 };
/** The leader has this long to confirm a promotion that the agent has observed. */
const PROMOTION_GRACE_MS = 300;
/** A replaced primary that does not report a new role within this time is fenced without waiting for its reply. */
const LAST_CHECK_MS = 50;
/** With less lease time left, the failsafe is checked early, so that two late replica replies are tolerated. */
const FAILSAFE_AHEAD_MS = 700;
/** Replicas reconnect once per second, so a resumed primary waits this long for them. */
const RECONNECT_GRACE_MS = 3_000;
/** The delay before the next attempt when replicas did not reconnect to a resumed primary. */
const RESUME_BACKOFF_MS = 60_000;

const REASONS = {
  restarted: "the server restarted, and may hold less data than its replicas",
  replaced: "another node is the primary",
  expired: "the lease expired, and at least one other node does not replicate from this server",
} as const;
type FenceReason = keyof typeof REASONS;

export type FencerOptions = {
  readonly addr: string;
  readonly redis: Pick<LocalRedis, keyof LocalRedis>;
  readonly upstream: Pick<UpstreamWatch, "follow" | "close">;
  readonly failsafe: Pick<Failsafe, "check" | "close">;
  readonly memory: FencingMemoryStore;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when the fencing report has changed, so that the leader gets it immediately. */
  readonly onChange: () => void;
};

/**
 * Lets one Redis accept writes only while it holds a lease, or while all other nodes replicate from it. A server that
 * restarts, or that an operator promotes by hand, is fenced until the leader confirms it. Times are monotonic.
 */
export class Fencer {
  /** The other nodes of the cluster. An empty list disables the failsafe. */
  others: readonly string[] = [];
  readonly #options: FencerOptions;
  /** "leading" means primary, "following" replica, "unable" that fencing fails. An unseen server may be the primary. */
  #state: FencingState = "leading";
  #lastStatus: ServerStatus | null = null;
  #leaseUntilMs = Number.NEGATIVE_INFINITY;
  /** A lease requested before this time belongs to an earlier server process or period as primary. */
  #leaseValidFromMs = Number.NEGATIVE_INFINITY;
  #leaseDecision: "nothing" | "granted" | "refused" = "nothing";
  #isLeaseLogged = false;
  /** A fence that the server has not confirmed yet. */
  #pendingFence: FenceReason | null = null;
  #isFencing = false;
  /** The server was fenced only because its lease expired, so the failsafe may make it the primary again. */
  #isResumable = false;
  /** When the server last resumed as primary after a fence. Reset once its replicas have reconnected. */
  #resumedMs = Number.NEGATIVE_INFINITY;
  #sleep = new AbortController();
  #cancelFence = (): void => undefined;

  constructor(options: FencerOptions) {
    this.#options = options;
  }

  report(): FencingReport {
    const isReady = this.#state === "following" && this.#leaseDecision === "granted";
    const state = !this.#options.redis.canFence ? "unable" : isReady ? "ready" : this.#state;
    return { state, isResumable: this.#isResumable, liveness: this.#options.redis.liveness() };
  }

  /** @param requestedAtMs 0 if the leader only announces a promotion and grants no lease time yet. */
  onLeaseGranted(requestedAtMs: number, durationMs: number): void {
    const { addr, logger } = this.#options;
    this.#leaseDecision = "granted";
    if (requestedAtMs < this.#leaseValidFromMs) return;
    if (requestedAtMs > 0 && !this.#isLeaseLogged) {
      this.#isLeaseLogged = true;
      logger.info("guard.granted", { addr });
    }
    this.#leaseUntilMs = Math.max(this.#leaseUntilMs, requestedAtMs + durationMs);
  }

  /** The leader refused the lease: another node is the primary, or is about to be. */
  onLeaseRefused(): void {
    const wasRefused = this.#leaseDecision === "refused";
    this.#leaseDecision = "refused";
    this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
    this.#isResumable = false;
    // A server that has not been seen yet may be a replica, which a fence would detach.
    if (wasRefused || this.#lastStatus === null || this.#state !== "leading") return;
    // After a switchover the server is a replica already, and one more check shows that.
    this.wake();
    this.#cancelFence();
    this.#cancelFence = this.#options.clock.after(LAST_CHECK_MS, () => {
      if (this.#leaseDecision === "refused" && this.#state === "leading") void this.#fence("replaced");
    });
  }

  /** Triggers an immediate check of the server. */
  wake(): void {
    this.#sleep.abort();
  }

  /** Keeps a replica from copying the dataset of a primary that may have lost data. */
  async detachFrom(primary: string): Promise<void> {
    const { redis, addr, logger } = this.#options;
    // The replica is being promoted, and a late detach would undo that.
    if (this.#leaseDecision === "granted") return;
    if (!(await redis.detachFrom(primary).catch(() => false))) return;
    logger.info("guard.parted", { addr, primary, why: "its primary exited, restarted or changed" });
    this.wake();
  }

  /** Runs until `signal` aborts. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { redis, clock } = this.#options;
    signal.addEventListener("abort", () => this.#close(), { once: true });
    let failures = 0;
    while (!signal.aborted) {
      this.#sleep = new AbortController();
      let sleepMs = CHECK_EVERY_MS;
      try {
        const status = await redis.status();
        await this.#reconcile(status);
        await redis.reconcileReadOnly(status, this.#state === "fenced");
        const leftMs = this.#leaseUntilMs - clock.monotonicMs();
        if (this.#state === "leading") sleepMs = Math.max(0, Math.min(sleepMs, leftMs));
        if (this.#pendingFence === null) failures = 0;
        else if (this.#state !== "unable") sleepMs = RETRY_BACKOFF.maxMs;
      } catch (thrown) {
        this.#onError(thrown);
        sleepMs = backoffMs(RETRY_BACKOFF, ++failures);
      }
      await clock.sleep(sleepMs, this.#sleep.signal);
    }
  }

  async #reconcile(status: ServerStatus): Promise<void> {
    const { clock, memory } = this.#options;
    const last = this.#lastStatus;
    this.#lastStatus = status;
    const knownRunId = memory.read().runId;
    const hasRestarted = knownRunId !== "" && status.runId !== knownRunId;
    // An operator may promote the server right after a switchover. Its earlier lease does not cover that.
    const wasPromotedAgain = status.previous !== null && status.previous.id !== last?.previous?.id;
    const wasDemoted =
      this.#state === "leading" && last !== null && (status.role !== "primary" || wasPromotedAgain);
    if (hasRestarted || wasDemoted) {
      this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
      this.#leaseValidFromMs = clock.monotonicMs();
    }
    if (hasRestarted) {
      this.#isResumable = false;
      if (this.#leaseDecision === "granted") this.#leaseDecision = "nothing";
    }
    if (status.role !== "primary") return this.#reconcileReplica(status, hasRestarted);
    this.#options.upstream.follow(status);
    // The status may predate a fence command that is in flight.
    if (this.#isFencing) return;
    if (hasRestarted) return this.#fence("restarted");
    if (this.#pendingFence !== null) return this.#fence(this.#pendingFence);
    this.#isResumable = false;
    if (knownRunId === "") memory.update({ runId: status.runId });
    if (this.#leaseDecision === "refused") return this.#fence("replaced");
    const nowMs = clock.monotonicMs();
    // A restart of the agent must not stop writes.
    if (last === null) this.#leaseUntilMs = Math.max(this.#leaseUntilMs, nowMs + LEASE_MS);
    else if ((wasDemoted || this.#state !== "leading") && nowMs >= this.#leaseUntilMs) {
      this.#leaseUntilMs = nowMs + PROMOTION_GRACE_MS;
      if (wasDemoted) this.#options.onChange();
      return this.#setState("leading");
    }
    return this.#reconcileLease(status);
  }

  async #reconcileLease(status: ServerStatus): Promise<void> {
    const { clock, failsafe } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#leaseUntilMs) this.#setState("leading");
    if (this.#leaseUntilMs - nowMs > FAILSAFE_AHEAD_MS) return;
    const failsafeResult = await failsafe.check(this.others, status);
    if (this.#leaseDecision === "refused") return;
    const isReconnecting = failsafeResult === "configured" && nowMs - this.#resumedMs < RECONNECT_GRACE_MS;
    if (failsafeResult === "replicating") this.#resumedMs = Number.NEGATIVE_INFINITY;
    if (failsafeResult === "replicating" || isReconnecting)
      this.#leaseUntilMs = Math.max(this.#leaseUntilMs, nowMs + FAILSAFE_MS);
    else if (clock.monotonicMs() >= this.#leaseUntilMs) await this.#fence("expired");
  }

  async #reconcileReplica(status: ServerStatus, hasRestarted: boolean): Promise<void> {
    const { memory, upstream } = this.#options;
    this.#pendingFence = null;
    // The server's configuration file names an outdated primary, whose dataset may be older than its own.
    const isMisdirected =
      hasRestarted && status.role === "replica" && status.source !== memory.read().upstream?.addr;
    if (isMisdirected && !status.isLinkUp && (status.isLoading || status.keys > 0)) {
      this.#pendingFence = "restarted";
      this.#setState("following");
      return this.detachFrom(status.source);
    }
    if (status.runId !== memory.read().runId) memory.update({ runId: status.runId });
    upstream.follow(status);
    // A restarted replica may start a full sync as soon as it has loaded its data.
    if (status.isLoading && status.role === "replica") this.#pendingFence = "restarted";
    if (status.role !== "fenced") this.#isResumable = false;
    this.#setState(status.role === "fenced" ? "fenced" : "following");
    if (this.#isResumable) await this.#resume(status);
  }

  /** A fenced server refuses its replicas, so it has to become the primary again before they can reconnect. */
  async #resume(status: ServerStatus): Promise<void> {
    const { addr, clock, failsafe, logger, redis } = this.#options;
    const checkedMs = clock.monotonicMs();
    if (checkedMs - this.#resumedMs < RESUME_BACKOFF_MS) return;
    if ((await failsafe.check(this.others, status)) === "no") return;
    if (!this.#isResumable || clock.monotonicMs() - checkedMs > PROMOTION_GRACE_MS) return;
    await redis.promote();
    this.#resumedMs = checkedMs;
    this.#leaseUntilMs = checkedMs + FAILSAFE_MS;
    logger.info("guard.resumed", { addr, why: "all other nodes replicate from this server" });
    this.wake();
  }

  async #fence(reason: FenceReason): Promise<void> {
    const { redis, addr, logger, memory } = this.#options;
    if (this.#pendingFence === null) logger.warn("guard.fenced", { addr, why: REASONS[reason] });
    const fenced = redis.fence(this.#lastStatus?.runId !== memory.read().runId);
    this.#isLeaseLogged = false;
    this.#isResumable = reason === "expired" && this.others.length > 0;
    this.#pendingFence = reason;
    this.#isFencing = true;
    // Report the fence now: a paused server reads the command when it resumes, and one that has exited is fenced when
    // it starts.
    if (this.#state !== "unable") this.#setState("fenced");
    try {
      await fenced;
      this.#pendingFence = null;
      this.#setState("fenced");
      // Saved only after the fence: if the agent dies earlier, the next agent must still detect the restart.
      if (reason === "restarted" && this.#lastStatus !== null)
        memory.update({ runId: this.#lastStatus.runId });
    } catch (thrown) {
      this.#onError(thrown);
    } finally {
      this.#isFencing = false;
    }
  }

  #setState(state: FencingState): void {
    if (state === this.#state) return;
    this.#state = state;
    this.#options.onChange();
  }

  #onError(thrown: unknown): void {
    const reply = replyErrorOf(thrown);
    // A server that is loading or running a script rejects commands only for a while.
    if (reply === "" || /^(LOADING|BUSY)/.test(reply)) return;
    const { addr, logger } = this.#options;
    if (this.#state !== "unable")
      logger.warn("guard.unable", { addr, message: messageOf(thrown), hint: ACL_HINT });
    this.#setState("unable");
  }

  #close(): void {
    const { redis, upstream, failsafe } = this.#options;
    for (const part of [redis, upstream, failsafe]) part.close();
    this.#cancelFence();
    this.wake();
  }
}
