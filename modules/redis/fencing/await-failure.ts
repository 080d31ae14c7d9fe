import type { ScheduledNode } from "../../../common/model/assignment.js";
import type { Clock } from "../../../common/async/clock.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { nodeKey } from "../../../common/model/node.js";
import type { ObservationReport } from "../../../common/model/observation.js";
import type { AgentCore } from "../../../agent/module.js";

/**
 * Waits until a health check has reported a server as exited or down, which a stopping agent must not cut short. The
 * wait is limited, because a check such as a script may keep passing.
 */
export async function awaitFailure(
  schedule: AgentCore["schedule"],
  { node, checks }: ScheduledNode,
  clock: Clock,
): Promise<void> {
  const isFailure = ({ check, observation, consecutive, hasProcessExited }: ObservationReport): boolean =>
    hasProcessExited ||
    (observation.outcome === "failed" && checks.some(({ id, fall }) => id === check && consecutive >= fall));
  const isReported = (): boolean =>
    schedule.latest().some((report) => nodeKey(report.node) === nodeKey(node) && isFailure(report));
  const endMs = clock.monotonicMs() + TIMING.commandMs;
  while (checks.length > 0 && !isReported() && clock.monotonicMs() < endMs)
    await clock.sleep(TIMING.instantMs);
  // The schedule passes a report on at the end of the turn.
  await clock.sleep(TIMING.spinMs);
}
