import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import type { FailoverRecord } from "../../../coordinator/state/failover/model.js";
import { must } from "../../support/violation.js";
import type { Exemptions } from "./exemptions.js";
import type { RedisWrite } from "./redis-disk.js";
import type { SimulatedRedis } from "./redis.js";
import type { WriteLedger } from "./write-ledger.js";

/** The `by` of a change that an operator requested. Every other change is automatic. */
export const OPERATOR = "operator";
/** After this long without a fault, every coordinator and agent can know the true state. */
const STEADY_MS = 4_000;
/** The leader samples replication once per second, and then has to commit what it saw. */
const SAMPLING_SLACK_MS = 2_000;

export type PromotionRulesOptions = {
  readonly policy: FailoverPolicy;
  readonly ledger: WriteLedger;
  readonly exemptions: Exemptions;
  readonly servers: () => readonly SimulatedRedis[];
  readonly committedPrimary: () => SimulatedRedis | undefined;
  readonly underWay: () => FailoverRecord | undefined;
  /** Since when no fault has kept the leader from reaching a server or its agent. */
  readonly steadySinceMs: (redis: SimulatedRedis) => number;
  /** The wait for missing data has ended, so a dataset of unknown age may be promoted. Without this, it never ends. */
  readonly hasWaitedForData?: (() => boolean) | undefined;
};

/** The primary's data when a leader last sampled it. */
type PrimarySample = {
  readonly redis: SimulatedRedis;
  readonly run: number;
  /** Grows after `atMs`; only writes acknowledged before then count. */
  readonly entries: readonly RedisWrite[];
  readonly atMs: number;
};

/** Which server the coordinators may promote, and when. */
export class PromotionRules {
  readonly #options: PromotionRulesOptions;
  #lastSample: PrimarySample | null = null;
  #visible: { readonly term: number; readonly redis: SimulatedRedis; readonly sinceMs: number } | null = null;

  constructor(options: PromotionRulesOptions) {
    this.#options = options;
  }

  /** Called periodically. `term` is that of a leader that can reach the committed primary, or null if there is none. */
  sample(term: number | null): void {
    const { committedPrimary, exemptions } = this.#options;
    const redis = committedPrimary();
    if (term === null || redis?.takesWrites !== true || exemptions.isUnattended(redis))
      return void (this.#visible = null);
    const { run, entries, nowMs } = redis;
    if (this.#visible?.term !== term || this.#visible.redis !== redis)
      this.#visible = { term, redis, sinceMs: nowMs };
    // A leader that could reach the primary only briefly may not have sampled it.
    if (nowMs - this.#visible.sinceMs >= SAMPLING_SLACK_MS)
      this.#lastSample = { redis, run, entries, atMs: nowMs };
  }

  /** Call before a coordinator's REPLICAOF NO ONE takes effect. @throws Violation */
  onPromotion(candidate: SimulatedRedis): void {
    const { committedPrimary, underWay, servers } = this.#options;
    const former = committedPrimary();
    const change = underWay();
    const sample = this.#lastSample?.redis === former ? this.#lastSample : null;
    this.#lastSample = null;
    for (const other of servers()) {
      if (other === candidate) continue;
      if (change?.to === candidate.addr && change.from === other.addr)
        this.#checkSwitchover(candidate, other);
      this.#checkFreshest(candidate, other);
    }
    this.#options.ledger.onPromotion(candidate);
    if (former === undefined || former === candidate || change?.by === OPERATOR) return;
    this.#checkBusy(candidate, former);
    if (this.#options.hasWaitedForData?.() !== true) this.#checkEligible(candidate, former, sample);
  }

  #checkSwitchover(candidate: SimulatedRedis, former: SimulatedRedis): void {
    const { length } = this.#options.ledger.missing(former.entries, candidate.entries);
    must(
      length === 0,
      "a switchover loses no write",
      () => `${candidate.addr} lacks ${length} of ${former.addr}`,
    );
  }

  #checkFreshest(candidate: SimulatedRedis, other: SimulatedRedis): void {
    const { ledger, steadySinceMs } = this.#options;
    const steadyMs = other.nowMs - STEADY_MS;
    const isReachable =
      other.process.isRunning &&
      !other.isLoading &&
      Math.max(steadySinceMs(other), other.busy.untilMs) <= steadyMs;
    // After a restart from an AOF the offset is 0 and does not show how much the server has.
    if (!isReachable || other.replication.offset === 0) return;
    // With `wait_replicas`, a durable AOF has every confirmed write, which a replica may be unable to prove.
    if (this.#options.policy.waitReplicas !== undefined && candidate === this.#options.committedPrimary())
      return;
    const { length } = ledger
      .missing(other.entries, candidate.entries, steadyMs)
      .filter((entry) => !ledger.isDiverged(entry));
    const present = new Set(other.entries.map(({ write }) => write));
    must(
      length === 0 || candidate.entries.some(({ write }) => !present.has(write)),
      "the freshest reachable server is promoted",
      () => `${candidate.addr} lacks ${length} writes that ${other.addr} has`,
    );
  }

  #checkBusy(candidate: SimulatedRedis, former: SimulatedRedis): void {
    const { policy, steadySinceMs, exemptions } = this.#options;
    const { busy, nowMs } = former;
    const busyMs = Math.min(nowMs, busy.untilMs) - busy.sinceMs;
    // Only the local agent can tell busy from dead, so the rule needs a host without any other fault.
    const isOnlyBusy =
      former.exitedMs <= busy.sinceMs &&
      !former.process.isDead &&
      nowMs < busy.untilMs + SAMPLING_SLACK_MS &&
      steadySinceMs(former) <= busy.sinceMs - STEADY_MS &&
      !exemptions.isSetByStranger(former);
    must(
      !isOnlyBusy || busyMs >= policy.busyTimeoutMs,
      "a busy primary is not replaced",
      () => `${candidate.addr} replaces ${former.addr}, which was busy for ${Math.round(busyMs)} ms`,
    );
  }

  #checkEligible(candidate: SimulatedRedis, former: SimulatedRedis, sample: PrimarySample | null): void {
    const { ledger, policy } = this.#options;
    // After a restart the server with the newest data becomes the primary, however far it lagged before.
    const hasRestarted = former.run !== (sample?.run ?? 1);
    if (hasRestarted && ledger.missing(former.entries, candidate.entries).length === 0) return;
    // A former primary has its dataset without a sync.
    must(
      candidate.hasSynced || candidate.entries.length > 0,
      "a replica that never synced is not promoted",
      () => `${candidate.addr} replaces ${former.addr}`,
    );
    if (sample === null) return;
    const beforeMs = sample.atMs - policy.maxLagMs - SAMPLING_SLACK_MS;
    const { length } = ledger.missing(sample.entries, candidate.entries, beforeMs);
    must(
      length === 0,
      "a lagging replica is not promoted",
      () => `${candidate.addr} lacks ${length} writes of ${former.addr} that are older than max_lag`,
    );
  }
}
