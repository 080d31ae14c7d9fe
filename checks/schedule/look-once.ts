import type { Clock } from "../../common/async/clock.js";
import type { Observation } from "../../common/model/observation.js";
import type { HealthCheck } from "../check.js";
import { brokenCheck, markSlow, Run, timedOut } from "./run.js";

export type LookOnceOptions = {
  readonly clock: Clock;
  readonly afterReads: (callback: () => void) => void;
  readonly timeoutMs: number;
  readonly openCheck: () => HealthCheck;
};

/** One look on a connection of its own, which ends with it. Never rejects: a check that cannot run says so. */
export async function lookOnce(options: LookOnceOptions): Promise<Observation> {
  let check: HealthCheck;
  try {
    check = options.openCheck();
  } catch (thrown) {
    return brokenCheck(thrown);
  }
  try {
    return await look(check, options);
  } finally {
    check.close();
  }
}

function look(check: HealthCheck, { clock, afterReads, timeoutMs }: LookOnceOptions): Promise<Observation> {
  return new Promise((resolve) => {
    const startedMs = clock.monotonicMs();
    const finish = (run: Run, observation: Observation): void => {
      run.stage = "over";
      cancelTimer();
      resolve(observation);
    };
    const owner = {
      onDue: () => {},
      onSettled: (run: Run, observation: Observation) => {
        const isAnswer = observation.outcome === "passed" || observation.outcome === "degraded";
        const nowMs = clock.monotonicMs();
        if (run.stage === "aborted" && !isAnswer) finish(run, timedOut(run, nowMs, observation));
        else if (nowMs - startedMs <= timeoutMs) finish(run, observation);
        else finish(run, markSlow(observation, `the response took ${Math.round(nowMs - startedMs)} ms`));
      },
    };
    const run = new Run(owner, startedMs, timeoutMs);
    const cancelTimer = clock.deadline(timeoutMs, () =>
      run.expire(afterReads, () => finish(run, timedOut(run, clock.monotonicMs(), null))),
    );
    run.start(check);
  });
}
