import type { RolloutStep } from "../state/proxies/rollouts.js";
import type { RolloutRecord } from "../state/model.js";
import { holdOf } from "../state/proxies/rollouts.js";
import type { DeliveryState } from "./ledger.js";

/** How one proxy stands while settings of its balancer are rolled out. */
export type Standing = {
  /** As rollouts call it. */
  readonly proxy: string;
  readonly state: DeliveryState;
  /** Why it did not take its order. */
  readonly error: string;
  /** What is wrong with the proxy itself, whatever it has taken; empty: nothing that is known. */
  readonly problem: string;
};

/** How long changed settings are watched once all proxies have them. Milliseconds. */
export const WATCH_MS = 30_000;
/** A proxy that goes first and is not heard of for this long may have been cut off by what it took. Milliseconds. */
const SILENCE_MS = 10_000;

/** Follows one phase of a rollout, and says when and where it goes on. Time is an argument, of one monotonic clock. */
export class RolloutWatch {
  readonly rollout: RolloutRecord;
  /** Proxies of which it is not the new settings' doing when they are unwell. */
  readonly unwellBefore: ReadonlySet<string>;
  readonly #canaryMs: number;
  #wellSinceMs: number | null = null;
  #silentSinceMs: number | null = null;

  constructor(rollout: RolloutRecord, canaryMs: number, unwellBefore: ReadonlySet<string>) {
    this.rollout = rollout;
    this.unwellBefore = unwellBefore;
    this.#canaryMs = canaryMs;
  }

  /** @param refusal Why nothing can be rendered with the new settings, though it can with those before; empty: it can. */
  next(standings: readonly Standing[], refusal: string, nowMs: number): RolloutStep | null {
    if (refusal !== "") return { kind: "returned", proxy: null, reason: refusal };
    return this.rollout.phase === "canary"
      ? this.#nextOfCanary(standings, nowMs)
      : this.#nextEverywhere(standings, nowMs);
  }

  #nextOfCanary(standings: readonly Standing[], nowMs: number): RolloutStep | null {
    const canary = standings.find(({ proxy }) => proxy === this.rollout.canary);
    if (canary === undefined) {
      const fit = standings.find(({ state, problem }) => state === "converged" && problem === "");
      return fit === undefined ? null : { kind: "canary", proxy: fit.proxy };
    }
    const reason = this.#troubleOf(canary, nowMs);
    if (reason !== "") return { kind: "returned", proxy: null, reason: `${canary.proxy}: ${reason}` };
    return this.#isWellFor(canary.state === "converged", this.#canaryMs, nowMs)
      ? { kind: "everywhere" }
      : null;
  }

  #troubleOf({ state, error, problem }: Standing, nowMs: number): string {
    if (state === "failed") return error;
    if (state !== "unreachable") {
      this.#silentSinceMs = null;
      return problem;
    }
    this.#silentSinceMs ??= nowMs;
    return nowMs - this.#silentSinceMs < SILENCE_MS
      ? ""
      : `unreachable for ${SILENCE_MS / 1_000} s during the canary rollout`;
  }

  #nextEverywhere(standings: readonly Standing[], nowMs: number): RolloutStep | null {
    const having = standings.filter(({ proxy }) => holdOf(this.rollout, proxy) === null);
    const collapsed = having.find(
      ({ proxy, state, problem }) =>
        state !== "unreachable" && problem !== "" && !this.unwellBefore.has(proxy),
    );
    if (collapsed !== undefined)
      return { kind: "returned", proxy: collapsed.proxy, reason: collapsed.problem };
    const present = having.filter(({ state }) => state !== "unreachable");
    const isWell = present.length > 0 && present.every(({ state }) => state === "converged");
    return this.#isWellFor(isWell, WATCH_MS, nowMs) ? { kind: "settled" } : null;
  }

  #isWellFor(isWell: boolean, neededMs: number, nowMs: number): boolean {
    if (!isWell) this.#wellSinceMs = null;
    else this.#wellSinceMs ??= nowMs;
    return this.#wellSinceMs !== null && nowMs - this.#wellSinceMs >= neededMs;
  }
}
