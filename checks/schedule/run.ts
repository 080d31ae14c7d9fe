import type { HealthCheck } from "../check.js";
import type { Deadline } from "../../common/async/deadline.js";
import { messageOf } from "../../common/errors.js";
import type { Observation } from "../../common/model/observation.js";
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

/** One execution of a check. The object is reused, because allocating it costs more than most runs. */
export class CheckRun {
  readonly owner: RunOwner;
  readonly entry: WheelEntry;
  startedMs: number;
  timeoutMs: number;
  stage: RunStage = "waiting";
  /** Time from the start until the run is overdue. */
  overdueMs = 0;
  deadline: Deadline | null = null;
  /** Set while the run is overdue: continues its deadline when the wheel entry is due. */
  onStep: (() => void) | null = null;
  readonly #controller = new AbortController();

  constructor(owner: RunOwner, startedMs: number, timeoutMs: number) {
    this.owner = owner;
    this.startedMs = startedMs;
    this.timeoutMs = timeoutMs;
    this.entry = wheelEntry(() => this.owner.onDue(this));
  }

  start(check: HealthCheck): void {
    try {
      check.run(this.#controller.signal).then(this.#onSettled, this.#onThrown);
    } catch (thrown) {
      // Treat it as a rejection: the owner must not be called before start() returns.
      queueMicrotask(() => this.#onThrown(thrown));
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
    this.#controller.abort();
  }

  /** An aborted run cannot be reused: its signal is spent, and its check may still settle. */
  get isReusable(): boolean {
    return !this.#controller.signal.aborted;
  }

  reuse(startedMs: number, timeoutMs: number): void {
    this.startedMs = startedMs;
    this.timeoutMs = timeoutMs;
    this.stage = "waiting";
    this.deadline = null;
    this.onStep = null;
  }

  readonly #onSettled = (observation: Observation): void => {
    if (this.stage !== "finished") this.owner.onSettled(this, observation);
  };

  readonly #onThrown = (thrown: unknown): void => this.#onSettled(observationOfBug(thrown));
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
