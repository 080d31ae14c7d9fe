import type { HealthCheck } from "../check.js";
import type { Deadline } from "../../../common/async/deadline.js";
import { messageOf } from "../../../common/errors.js";
import type { Observation } from "../../../common/model/observation.js";
import type { WheelEntry } from "./wheel.js";
import { wheelEntry } from "./wheel.js";

/**
 * waiting: not late yet. overdue: later than the usual latency allows. aborted: timed out, but the check may still
 * return its own details. finished: settled or abandoned.
 */
export type RunStage = "waiting" | "overdue" | "aborted" | "finished";

export type RunOwner = {
  onSettled(run: CheckRun, observation: Observation): void;
  /** The wheel entry of the run is due. */
  onDue(run: CheckRun): void;
};

/**
 * The controllers of runs that settled in time, for the next run of any check. A new one costs more CPU than most runs,
 * and one per check would cost 1 KB each.
 */
const spareControllers: AbortController[] = [];
const SPARE_CONTROLLERS_MAX = 256;
/** Node's default reason, created once: its stack trace is expensive when thousands of nodes time out together. */
const ABORT_REASON: unknown = AbortSignal.abort().reason;

/** One execution of a check. */
export class CheckRun {
  readonly owner: RunOwner;
  readonly entry: WheelEntry;
  readonly startedMs: number;
  readonly timeoutMs: number;
  stage: RunStage = "waiting";
  /** Time from the start until the run is overdue. */
  overdueMs = 0;
  deadline: Deadline | null = null;
  /** Set while the run is overdue: continues its deadline when the wheel entry is due. */
  onStep: (() => void) | null = null;
  /** Null once aborted or released, so that this run cannot abort the next user of the signal. */
  #controller: AbortController | null = null;

  constructor(owner: RunOwner, startedMs: number, timeoutMs: number) {
    this.owner = owner;
    this.startedMs = startedMs;
    this.timeoutMs = timeoutMs;
    this.entry = wheelEntry(() => this.owner.onDue(this));
  }

  start(check: HealthCheck): void {
    const onThrown = (thrown: unknown): void => this.#onSettled(observationOfBug(thrown));
    this.#controller = spareControllers.pop() ?? new AbortController();
    try {
      check.run(this.#controller.signal).then((observation) => {
        this.#releaseController();
        this.#onSettled(observation);
      }, onThrown);
    } catch (thrown) {
      // Treat it as a rejection: the owner must not be called before start() returns.
      queueMicrotask(() => onThrown(thrown));
    }
  }

  /** Aborts the check, and calls `onTimeout` unless the check settles with its own details within `afterReads`. */
  expire(afterReads: (callback: () => void) => void, onTimeout: () => void): void {
    this.stage = "aborted";
    this.abort();
    afterReads(() => {
      if (this.stage === "aborted") onTimeout();
    });
  }

  /** Aborts the check's signal. Its result still goes to the owner unless the stage is "finished". */
  abort(): void {
    this.#controller?.abort(ABORT_REASON);
    this.#controller = null;
  }

  #releaseController(): void {
    if (this.#controller !== null && spareControllers.length < SPARE_CONTROLLERS_MAX)
      spareControllers.push(this.#controller);
    this.#controller = null;
  }

  #onSettled(observation: Observation): void {
    if (this.stage !== "finished") this.owner.onSettled(this, observation);
  }
}

/** A check that throws has a bug or a bad configuration, which is no evidence against the service. */
export function observationOfBug(thrown: unknown): Observation {
  return { outcome: "inconclusive", reason: "internal", detail: messageOf(thrown), latencyMs: 0 };
}

/** The observation of a run that timed out. `afterAbort` is what the check returned when aborted, if anything. */
export function toTimeout(run: CheckRun, nowMs: number, afterAbort: Observation | null): Observation {
  const latencyMs = nowMs - run.startedMs;
  const hasOwnDetail =
    afterAbort?.outcome === "failed" && afterAbort.reason === "timedOut" && afterAbort.detail !== "";
  const detail = hasOwnDetail ? afterAbort.detail : `no response within ${Math.round(run.timeoutMs)} ms`;
  const facts = afterAbort?.facts;
  return {
    outcome: "failed",
    reason: "timedOut",
    detail,
    latencyMs,
    ...(facts === undefined ? {} : { facts }),
  };
}

/** Adds a slowness warning to a passed or degraded observation. */
export function markSlow(observation: Observation, remark: string): Observation {
  if (observation.outcome !== "passed" && observation.outcome !== "degraded") return observation;
  return { ...observation, warnings: [...(observation.warnings ?? []), `slow: ${remark}`] };
}
