import type { Clock } from "../../../common/async/clock.js";
import type { Observation } from "../../../common/model/observation.js";
import type { HealthCheck } from "../check.js";
import { observationOfBug, markSlow, CheckRun, toTimeout } from "./run.js";

export type RunOnceOptions = {
  readonly clock: Clock;
  readonly afterReads: (callback: () => void) => void;
  readonly timeoutMs: number;
  readonly openCheck: () => HealthCheck;
};

/** Creates a check, runs it once and closes it. Never rejects: a broken check is inconclusive. */
export async function runCheckOnce(options: RunOnceOptions): Promise<Observation> {
  let check: HealthCheck;
  try {
    check = options.openCheck();
  } catch (thrown) {
    return observationOfBug(thrown);
  }
  try {
    return await runWithTimeout(check, options);
  } finally {
    check.close();
  }
}

function runWithTimeout(
  check: HealthCheck,
  { clock, afterReads, timeoutMs }: RunOnceOptions,
): Promise<Observation> {
  return new Promise((resolve) => {
    const startedMs = clock.monotonicMs();
    const finish = (run: CheckRun, observation: Observation): void => {
      run.stage = "finished";
      cancelTimer();
      resolve(observation);
    };
    const owner = {
      onDue: () => {},
      onSettled: (run: CheckRun, observation: Observation) => {
        const hasResponded = observation.outcome === "passed" || observation.outcome === "degraded";
        const nowMs = clock.monotonicMs();
        if (run.stage === "aborted" && !hasResponded) finish(run, toTimeout(run, nowMs, observation));
        else if (nowMs - startedMs <= timeoutMs) finish(run, observation);
        else finish(run, markSlow(observation, `the response took ${Math.round(nowMs - startedMs)} ms`));
      },
    };
    const run = new CheckRun(owner, startedMs, timeoutMs);
    const cancelTimer = clock.deadline(timeoutMs, () =>
      run.expire(afterReads, () => finish(run, toTimeout(run, clock.monotonicMs(), null))),
    );
    run.start(check);
  });
}
