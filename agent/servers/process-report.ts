import { PROCESS_CHECK } from "../../common/model/assignment.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";

const RUNNING: Observation = { outcome: "passed", latencyMs: 0 };
const EXITED: Observation = {
  outcome: "failed",
  reason: "closed",
  detail: "its process has exited",
  latencyMs: 0,
};

/** Reports whether a node's process runs, in place of a health check. @param before The node's previous report. */
export function processReport(
  { cluster, addr }: NodeRef,
  hasProcessExited: boolean,
  before: ObservationReport | undefined,
  takenAtMs: number,
): ObservationReport {
  return {
    node: { cluster, addr },
    check: PROCESS_CHECK.id,
    observation: hasProcessExited ? EXITED : RUNNING,
    consecutive: before?.hasProcessExited === hasProcessExited ? before.consecutive + 1 : 1,
    refusals: 0,
    hasProcessExited,
    isDoubt: false,
    takenAtMs,
  };
}
