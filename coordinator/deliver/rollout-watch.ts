import type { RolloutStep } from "../state/proxies/rollouts.js";
import type { RolloutRecord } from "../state/proxies/model.js";
import { rolloutHoldOf } from "../state/proxies/rollouts.js";
import type { DeliveryState } from "./sync-status.js";

export type ProxyRolloutState = {
  /** The proxy's name, unique across coordinators (see `uniqueProxyName`). */
  readonly proxy: string;
  readonly state: DeliveryState;
  /** Why the update failed. */
  readonly error: string;
  /** The proxy's own health problem, or empty. */
  readonly problem: string;
};

/** How long new settings are watched after all proxies have applied them. */
export const ROLLOUT_WATCH_MS = 30_000;
/** A canary that is unreachable for this long may have been disconnected by the new settings. */
const UNREACHABLE_MAX_MS = 10_000;

/** Watches one phase of a rollout and decides the next step. All times come from one monotonic clock. */
export class RolloutWatch {
  readonly rollout: RolloutRecord;
  /** Proxies that were already unhealthy, whose problems do not count against the new settings. */
  readonly unhealthyBefore: ReadonlySet<string>;
  readonly #canaryMs: number;
  #healthySinceMs: number | null = null;
  #unreachableSinceMs: number | null = null;

  constructor(rollout: RolloutRecord, canaryMs: number, unhealthyBefore: ReadonlySet<string>) {
    this.rollout = rollout;
    this.unhealthyBefore = unhealthyBefore;
    this.#canaryMs = canaryMs;
  }

  /**
   * Returns the next step, or null to keep waiting. "everywhere" updates all proxies, and "returned" rolls back.
   * @param renderError Why the new settings cannot be rendered although the previous ones can, or empty.
   */
  next(proxies: readonly ProxyRolloutState[], renderError: string, nowMs: number): RolloutStep | null {
    if (renderError !== "") return { kind: "returned", proxy: null, reason: renderError };
    return this.rollout.phase === "canary"
      ? this.#nextCanaryStep(proxies, nowMs)
      : this.#nextFullRolloutStep(proxies, nowMs);
  }

  #nextCanaryStep(proxies: readonly ProxyRolloutState[], nowMs: number): RolloutStep | null {
    const canary = proxies.find(({ proxy }) => proxy === this.rollout.canary);
    if (canary === undefined) {
      const candidate = proxies.find(({ state, problem }) => state === "converged" && problem === "");
      return candidate === undefined ? null : { kind: "canary", proxy: candidate.proxy };
    }
    const reason = this.#canaryFailure(canary, nowMs);
    if (reason !== "") return { kind: "returned", proxy: null, reason: `${canary.proxy}: ${reason}` };
    return this.#trackHealthyPeriod(canary.state === "converged", this.#canaryMs, nowMs)
      ? { kind: "everywhere" }
      : null;
  }

  #canaryFailure({ state, error, problem }: ProxyRolloutState, nowMs: number): string {
    if (state === "failed") return error;
    if (state !== "unreachable") {
      this.#unreachableSinceMs = null;
      return problem;
    }
    this.#unreachableSinceMs ??= nowMs;
    return nowMs - this.#unreachableSinceMs < UNREACHABLE_MAX_MS
      ? ""
      : `unreachable for ${UNREACHABLE_MAX_MS / 1_000} s during the canary rollout`;
  }

  #nextFullRolloutStep(proxies: readonly ProxyRolloutState[], nowMs: number): RolloutStep | null {
    const updated = proxies.filter(({ proxy }) => rolloutHoldOf(this.rollout, proxy) === null);
    const broken = updated.find(
      ({ proxy, state, problem }) =>
        state !== "unreachable" && problem !== "" && !this.unhealthyBefore.has(proxy),
    );
    if (broken !== undefined) return { kind: "returned", proxy: broken.proxy, reason: broken.problem };
    const reachable = updated.filter(({ state }) => state !== "unreachable");
    const isHealthy = reachable.length > 0 && reachable.every(({ state }) => state === "converged");
    return this.#trackHealthyPeriod(isHealthy, ROLLOUT_WATCH_MS, nowMs) ? { kind: "settled" } : null;
  }

  #trackHealthyPeriod(isHealthy: boolean, neededMs: number, nowMs: number): boolean {
    if (!isHealthy) this.#healthySinceMs = null;
    else this.#healthySinceMs ??= nowMs;
    return this.#healthySinceMs !== null && nowMs - this.#healthySinceMs >= neededMs;
  }
}
