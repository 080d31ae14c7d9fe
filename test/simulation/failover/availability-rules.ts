/** A primary is fenced or replaced only for a cause that the guarantees list. Causes come from the true state. */
import { FAILSAFE_MS, LEASE_MS } from "../../../common/model/lease.js";
import { must } from "../raft/violation.js";
import type { SimulatedAgent } from "./agent.js";
import type { FailoverNetwork } from "./network.js";
import type { SimulatedRedis } from "./redis.js";

/** Timeouts count from the last successful request, which may precede the fault by this much. */
const POLL_SLACK_MS = 800;
/** A failover that has begun may still complete this long after its cause has ended. */
const SETTLE_MS = 3_000;
/** A leader that sees the primary needs this long to stop counting on a replica that is down or in maintenance. */
const REMOVAL_MS = 5_000;
/** TCP's backoff prolongs a network gap by up to its own length, but by no more than this. */
const BACKOFF_MAX_MS = 5_000;
const RECONNECT_MS = 500;

export type AvailabilityRulesOptions = {
  readonly network: FailoverNetwork;
  readonly servers: () => readonly SimulatedRedis[];
  readonly agentOf: (redis: SimulatedRedis) => SimulatedAgent;
  readonly isInMaintenance: (redis: SimulatedRedis) => boolean;
};

export type AvailabilitySample = {
  readonly primary: SimulatedRedis;
  /** The host of the coordinators' leader. */
  readonly leader: string | undefined;
  readonly downAfterMs: number;
  readonly isHealthy: boolean;
};

/** A period in which something is unavailable, including the time that its peers need to reach it again. */
class Outage {
  #sinceMs = -Infinity;
  #untilMs = -Infinity;

  /** Returns how long the outage has lasted, or -Infinity if there is none. */
  sample(nowMs: number, { isDown = false, isPartitioned = false }): number {
    if (isDown || isPartitioned) {
      if (nowMs > this.#untilMs) this.#sinceMs = nowMs;
      const backoffMs = isPartitioned ? Math.min(BACKOFF_MAX_MS, nowMs - this.#sinceMs) : 0;
      this.#untilMs = Math.max(this.#untilMs, nowMs + backoffMs + RECONNECT_MS);
    }
    return nowMs > this.#untilMs ? -Infinity : nowMs - this.#sinceMs;
  }
}

type Tracked = {
  readonly fromPrimary: Outage;
  readonly fromLeader: Outage;
  /** Since when the leader could see that it must not count on this replica. */
  excludedSinceMs: number;
  isPromotable: boolean;
  /** It was lost, and its replication link is not up again yet. */
  isRejoining: boolean;
};

export class AvailabilityRules {
  readonly #options: AvailabilityRulesOptions;
  readonly #stall = new Outage();
  readonly #tracked = new Map<SimulatedRedis, Tracked>();
  /** A cause stays valid until the cluster has been healthy for `SETTLE_MS`. Null if there is none. */
  #causeMs: number | null = 0;
  /** The shortest `down_after` that the primary's agent may still obey. */
  #downAfterMs = 0;
  #leaderLostMs = 0;

  constructor(options: AvailabilityRulesOptions) {
    this.#options = options;
  }

  /** An operator or a stranger has asked for a change of roles. */
  onRequest(): void {
    this.#causeMs = this.#options.network.clock.monotonicMs();
  }

  /** Call before clusterduck demotes the committed primary or promotes another server. @throws Violation */
  onInterruption(primary: SimulatedRedis, what: "fenced" | "replaced"): void {
    must(
      this.#causeMs !== null || hasExited(primary),
      `a primary is not ${what} without a cause`,
      () => `${primary.addr}, with a down_after of ${this.#downAfterMs} ms`,
    );
  }

  sample(sample: AvailabilitySample): void {
    const { nowMs } = sample.primary;
    if (this.#hasCause(sample) || (this.#causeMs !== null && !sample.isHealthy)) this.#causeMs = nowMs;
    else if (this.#causeMs !== null && nowMs - this.#causeMs > SETTLE_MS) this.#causeMs = null;
  }

  #hasCause({ primary, leader, downAfterMs }: AvailabilitySample): boolean {
    const { nowMs } = primary;
    const stalledMs = this.#stall.sample(nowMs, { isDown: !primary.process.isRunning });
    const withoutLeaderMs = this.#withoutLeaderMs(primary, leader);
    const isSeenServing = withoutLeaderMs < 0 && stalledMs < 0 && primary.takesWrites;
    if (!isSeenServing || downAfterMs <= this.#downAfterMs) this.#leaderLostMs = nowMs;
    if (downAfterMs < this.#downAfterMs || nowMs - this.#leaderLostMs > SETTLE_MS)
      this.#downAfterMs = downAfterMs;
    const limitMs = this.#downAfterMs - POLL_SLACK_MS;
    // An agent that has just restarted does not know how much of its lease was left.
    const hasLostLease = this.#options.agentOf(primary).process.monotonicMs() < LEASE_MS + RECONNECT_MS;
    const leaseLimitMs = Math.max(hasLostLease ? 0 : this.#downAfterMs, LEASE_MS) - POLL_SLACK_MS;
    let isReplicaLost = false;
    let hasWitness = false;
    for (const replica of this.#options.servers()) {
      if (replica === primary) continue;
      const lostMs = this.#lostMs(replica, primary);
      const failsafeLimitMs = replica.hasErrorStats ? leaseLimitMs : FAILSAFE_MS - POLL_SLACK_MS;
      // An agent that was not running has no earlier confirmation to rely on.
      const isLost = lostMs >= failsafeLimitMs || (lostMs >= 0 && this.#wasAgentAway(primary));
      if (this.#isPromotable(replica, isSeenServing) && isLost) isReplicaLost = true;
      if (this.#withoutLeaderMs(replica, leader) < 0 && lostMs < 0) hasWitness = true;
    }
    const isUnseen =
      leader !== undefined && !hasWitness && !this.#options.network.reachesRedis(leader, primary.host);
    return (
      hasExited(primary) ||
      this.#options.isInMaintenance(primary) ||
      stalledMs >= limitMs ||
      (withoutLeaderMs >= leaseLimitMs && isReplicaLost) ||
      (withoutLeaderMs >= limitMs && isUnseen)
    );
  }

  #wasAgentAway(primary: SimulatedRedis): boolean {
    const { process, runningSinceMs } = this.#options.agentOf(primary);
    return !process.isRunning || primary.nowMs - runningSinceMs < LEASE_MS + RECONNECT_MS;
  }

  #withoutLeaderMs(redis: SimulatedRedis, leader: string | undefined): number {
    const { network, agentOf } = this.#options;
    return this.#trackedOf(redis).fromLeader.sample(redis.nowMs, {
      isDown: leader === undefined || !agentOf(redis).process.isRunning,
      isPartitioned: leader !== undefined && !network.reachesRedis(leader, redis.host),
    });
  }

  /** A replica that clusterduck detaches without a cause does not count as lost. */
  #lostMs(replica: SimulatedRedis, primary: SimulatedRedis): number {
    const { network } = this.#options;
    const tracked = this.#trackedOf(replica);
    const isPartitioned =
      !network.reachesRedis(primary.host, replica.host) || !network.reachesRedis(replica.host, primary.host);
    const isDown = !replica.process.isRunning || !replica.isConfirmed || replica.isLinkRejected;
    const isLinked = replica.link === "connected";
    const lostMs = tracked.fromPrimary.sample(replica.nowMs, {
      isDown: isDown || (tracked.isRejoining && !isLinked),
      isPartitioned,
    });
    tracked.isRejoining = lostMs >= 0;
    return lostMs;
  }

  #isPromotable(replica: SimulatedRedis, isSeenServing: boolean): boolean {
    const tracked = this.#trackedOf(replica);
    const isExcluded = replica.process.isDead || this.#options.isInMaintenance(replica);
    if (!isExcluded || !isSeenServing) tracked.excludedSinceMs = replica.nowMs;
    if (!isExcluded) tracked.isPromotable = true;
    else if (replica.nowMs - tracked.excludedSinceMs > REMOVAL_MS) tracked.isPromotable = false;
    return tracked.isPromotable;
  }

  #trackedOf(redis: SimulatedRedis): Tracked {
    const tracked = this.#tracked.get(redis) ?? {
      fromPrimary: new Outage(),
      fromLeader: new Outage(),
      excludedSinceMs: redis.nowMs,
      isPromotable: true,
      isRejoining: false,
    };
    this.#tracked.set(redis, tracked);
    return tracked;
  }
}

function hasExited({ process, isConfirmed, isShuttingDown }: SimulatedRedis): boolean {
  return process.isDead || !isConfirmed || isShuttingDown;
}
