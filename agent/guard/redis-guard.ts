import { RIGHTS_HINT } from "../../checks/redis/redis-server.js";
import { ReplyError } from "../../redis/resp/reply-reader.js";
import type { Clock } from "../../common/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logger.js";
import { FOLLOWED_MS, LEASE_MS } from "../../common/model/lease.js";
import type { GuardState } from "../../common/model/lease.js";
import type { GuardedRedis, Seen } from "./guarded-redis.js";

const LOOK_EVERY_MS = 250;
/**
 * While nobody answers: one that starts takes writes until it is met. At first more often, as most are started again at once.
 * Milliseconds.
 */
const RETRY_EVERY_MS = { least: 2, most: 20, growth: 1.05 };
const STARTED = "it has just started";
const REPLACED = "another one is the primary";
/** Somebody has just promoted it: the leader has so long to say that it was the one. Milliseconds. */
const PROMOTED_MS = 300;
/** One that is replaced, and does not say within this time that it follows, is fenced unseen. Milliseconds. */
const LAST_LOOK_MS = 50;
/**
 * With so much of its lease left, replicas are asked ahead, so that one of them may be late twice. Coordinators renew it long
 * before, and the last question, when it is over, waits for no other. Milliseconds.
 */
const ASK_AHEAD_MS = { from: 700, until: 100 };

export type RedisGuardOptions = {
  readonly redis: GuardedRedis;
  readonly addr: string;
  /** As in `Guard`. */
  readonly others: readonly string[];
  /** Which start of its server was last dealt with, perhaps by this agent's process before this one; empty: none. */
  readonly run: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Something has changed that the leader should hear of, or only it can decide. */
  readonly onNews: () => void;
  /** Another start of the server than before was dealt with: it takes no writes, or it may. */
  readonly onRun: (run: string) => void;
};

/**
 * Keeps one Redis from taking writes unless it may: while a lease lasts, or while all others of its cluster follow it, so
 * that nobody else can be the primary. One that starts, wakes or was promoted by a stranger has to be granted it first.
 */
export class RedisGuard {
  readonly #options: RedisGuardOptions;
  #others: readonly string[];
  /** Monotonic milliseconds. */
  #leaseUntilMs = Number.NEGATIVE_INFINITY;
  /** What was asked before is about a server that is gone. */
  #askedSinceMs = Number.NEGATIVE_INFINITY;
  #isRefused = false;
  /** By a leader, and not lost since. */
  #isGranted = false;
  #run: string;
  /** The start that was dealt with. */
  #keptRun: string;
  #promotion = "";
  #isKnown = false;
  /** Why it is to take no writes, until it has obeyed. */
  #owed: string | null = null;
  #isFencing = false;
  /** As long as nothing is known of it, it may be the one. */
  #state: GuardState = "leading";
  #rest = new AbortController();
  #cancelFence = (): void => undefined;

  constructor(options: RedisGuardOptions) {
    this.#options = options;
    this.#others = options.others;
    this.#run = options.run;
    this.#keptRun = options.run;
  }

  get state(): GuardState {
    return this.#state === "following" && !this.#isRefused ? "ready" : this.#state;
  }

  regroup(others: readonly string[]): void {
    this.#others = others;
  }

  granted(askedAtMs: number, durationMs: number): void {
    this.#isRefused = false;
    if (askedAtMs < this.#askedSinceMs) return;
    if (askedAtMs > 0 && !this.#isGranted) {
      this.#isGranted = true;
      this.#options.logger.info("guard.granted", { addr: this.#options.addr });
    }
    this.#leaseUntilMs = Math.max(this.#leaseUntilMs, askedAtMs + durationMs);
  }

  /** Somebody else is the primary, or is about to be. Whether this one can hear it or not: it is told before all else. */
  refused(): void {
    this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
    const isNews = !this.#isRefused;
    this.#isRefused = true;
    // Before the first look it may well be a replica, which would lose its primary. One that stands still is met when it wakes.
    if (!isNews || !this.#isKnown || this.#state === "following") return;
    if (this.#state !== "leading") return void this.#fence(REPLACED);
    // After a planned change it follows the new one already, and a fence would part it from that.
    this.#rest.abort();
    this.#cancelFence();
    this.#cancelFence = this.#options.clock.after(LAST_LOOK_MS, () => {
      if (this.#isRefused && this.#state === "leading") void this.#fence(REPLACED);
    });
  }

  /** Until `signal` aborts. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { redis, clock } = this.#options;
    signal.addEventListener(
      "abort",
      () => {
        redis.close();
        this.#cancelFence();
        this.#rest.abort();
      },
      { once: true },
    );
    // One that starts within the rest would give what it found on its disk to its replicas.
    redis.onLoss = () => this.#rest.abort();
    redis.onPrimaryEnd = (primary) => void this.#part(primary);
    let retryMs = RETRY_EVERY_MS.least;
    while (!signal.aborted) {
      this.#rest = new AbortController();
      let restMs = LOOK_EVERY_MS;
      try {
        await this.#judge(await redis.look());
        const leftMs = this.#leaseUntilMs - clock.monotonicMs();
        if (this.#state === "leading") restMs = Math.max(0, Math.min(restMs, leftMs));
        if (this.#owed === null) retryMs = RETRY_EVERY_MS.least;
        else restMs = RETRY_EVERY_MS.most;
      } catch (thrown) {
        this.#failed(thrown);
        restMs = retryMs;
        retryMs = Math.min(RETRY_EVERY_MS.most, retryMs * RETRY_EVERY_MS.growth);
      }
      await clock.sleep(restMs, this.#rest.signal);
    }
  }

  async #judge({ run, promotion, place }: Seen): Promise<void> {
    const { clock, onRun } = this.#options;
    const nowMs = clock.monotonicMs();
    const hasStarted = run !== this.#run && this.#run !== "";
    const isFirstLook = !this.#isKnown;
    this.#isKnown = true;
    this.#run = run;
    // Until it has obeyed, an agent that takes over from this one has to find that it has started.
    const isDealtWith = place !== "leading" || (!hasStarted && this.#owed === null);
    if (isDealtWith && run !== this.#keptRun) {
      this.#keptRun = run;
      onRun(run);
    }
    // A stranger may have promoted it right after a planned change: what it was granted before that does not count.
    const hasReturned = promotion !== "" && promotion !== this.#promotion;
    const hasYielded = this.#state === "leading" && !isFirstLook && (place !== "leading" || hasReturned);
    this.#promotion = promotion;
    if (hasStarted || hasYielded) {
      this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
      this.#askedSinceMs = nowMs;
    }
    if (place !== "leading") {
      this.#owed = null;
      return this.#become(place);
    }
    // What it said may be older than what it was told meanwhile.
    if (this.#isFencing) return;
    // One that loads its data refuses that, too.
    if (this.#owed !== null) return this.#fence(this.#owed);
    // What its replicas have may be more than what it found on its disk.
    if (hasStarted) return this.#fence(STARTED);
    if (this.#isRefused) return this.#fence(REPLACED);
    if (isFirstLook) this.#leaseUntilMs = Math.max(this.#leaseUntilMs, nowMs + LEASE_MS);
    const wasPromoted = hasYielded || (this.#state !== "leading" && !isFirstLook);
    if (wasPromoted && nowMs >= this.#leaseUntilMs) {
      this.#leaseUntilMs = nowMs + PROMOTED_MS;
      if (hasYielded) this.#options.onNews();
      return this.#become("leading");
    }
    const leftMs = this.#leaseUntilMs - nowMs;
    if (leftMs > 0) {
      this.#become("leading");
      if (leftMs > ASK_AHEAD_MS.from || leftMs < ASK_AHEAD_MS.until) return;
    }
    if (await this.#isFollowed()) this.#leaseUntilMs = Math.max(this.#leaseUntilMs, nowMs + FOLLOWED_MS);
    else if (clock.monotonicMs() >= this.#leaseUntilMs)
      await this.#fence("no coordinator has confirmed it as the primary, and not all others follow it");
  }

  async #isFollowed(): Promise<boolean> {
    if (this.#others.length === 0) return false;
    const followers = await this.#options.redis.followers();
    return this.#others.every((other) => followers.has(other));
  }

  async #fence(why: string): Promise<void> {
    const { redis, addr, logger } = this.#options;
    const isNews = this.#state !== "fenced";
    this.#isGranted = false;
    // One that stands still has it in its queue; one that is gone is met when it starts.
    const done = redis.fence(this.#keptRun);
    this.#owed = why;
    this.#isFencing = true;
    this.#become("fenced");
    if (isNews) logger.warn("guard.fenced", { addr, why });
    try {
      await done;
      this.#owed = null;
    } catch (thrown) {
      this.#failed(thrown);
    } finally {
      this.#isFencing = false;
    }
  }

  /** Whom it follows has ended. That one may be back with less than this one has, which it would copy if it went on following. */
  async #part(primary: string): Promise<void> {
    const { redis, addr, logger } = this.#options;
    // It is about to lead.
    if (!this.#isRefused) return;
    const hasParted = await redis.part(primary).catch(() => false);
    if (!hasParted) return;
    logger.info("guard.parted", { addr, primary, why: "its primary has ended" });
    this.#rest.abort();
  }

  #become(state: GuardState): void {
    if (state === this.#state) return;
    this.#state = state;
    this.#options.onNews();
  }

  #failed(thrown: unknown): void {
    // While it loads its data it takes no writes either.
    const isRefusal = thrown instanceof ReplyError && !thrown.message.startsWith("LOADING");
    if (!isRefusal) return;
    if (this.#state !== "unable") {
      const { addr, logger } = this.#options;
      logger.warn("guard.unable", { addr, message: messageOf(thrown), hint: RIGHTS_HINT });
    }
    this.#become("unable");
  }
}
