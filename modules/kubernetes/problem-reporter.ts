/** Commits the problems of the leader's tasks as conditions, so that every coordinator shows them. */
import { allows } from "../../coordinator/state/features.js";
import type { KubernetesCondition } from "../../coordinator/state/tier/model.js";
import { conditionKey, isReported, kubernetesConditions } from "../../coordinator/state/tier/conditions.js";
import type { TaskContext } from "./object-task.js";
import type { TaskLoop } from "./task-loop.js";

/** A conflict or a closed connection is retried in less time than this. */
const REPORT_AFTER_MS = { misrouted: 1_000, failed: 4_000, slow: 15_000 };
/** Error texts may differ with every attempt, and must not fill the log. A new hint means a new cause, and does not wait. */
const REWORD_EVERY_MS = 30_000;

/** Returns a function that commits the pending changes. */
export function problemReporter(
  loops: readonly Pick<TaskLoop, "task" | "delay">[],
  { replica, clock, logger }: Pick<TaskContext, "replica" | "clock" | "logger">,
): () => Promise<void> {
  const rewordedAtMs = new Map<string, number>();
  const commit = async (condition: KubernetesCondition, isOver: boolean): Promise<void> => {
    await replica.propose({ type: "noteCondition", condition, isOver }, "leader");
    const { object, message, consequence, hint } = condition;
    if (isOver) logger.info("kubernetes.recovered", { object });
    else logger.warn("kubernetes.failed", { object, message, consequence, hint });
  };
  return async () => {
    if (!allows(replica.state, "kubernetesProblems")) return;
    const unclaimed = new Set(kubernetesConditions(replica.state));
    for (const { task, delay } of loops) {
      if (delay === null) continue;
      const { object, cluster } = task;
      const stored = [...unclaimed].find((each) => each.object === object && each.cluster === cluster);
      if (stored !== undefined) unclaimed.delete(stored);
      const { forMs, hasFailed, message, hint } = delay;
      const impact = task.impact(stored);
      const isMisrouted = impact.severity === "error" && impact.selected !== undefined;
      if (forMs < REPORT_AFTER_MS[isMisrouted ? "misrouted" : hasFailed ? "failed" : "slow"]) continue;
      const sinceMs = stored?.sinceMs ?? Math.round(clock.wallMs() - forMs);
      const condition = {
        kind: "kubernetes",
        coordinator: "",
        object,
        cluster,
        message,
        hint,
        sinceMs,
        ...impact,
      } as const;
      if (isReported(stored, condition)) continue;
      if (stored?.consequence === impact.consequence) {
        const key = `${conditionKey(condition)} ${hint}`;
        if (clock.monotonicMs() - (rewordedAtMs.get(key) ?? -Infinity) < REWORD_EVERY_MS) continue;
        rewordedAtMs.set(key, clock.monotonicMs());
      }
      await commit(condition, false);
    }
    for (const condition of unclaimed) await commit(condition, true);
  };
}
