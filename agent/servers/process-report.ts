import type { Clock } from "../../common/async/clock.js";
import { PROCESS_CHECK } from "../../common/model/assignment.js";
import type { NodeRef } from "../../common/model/node.js";
import { nodeKey } from "../../common/model/node.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import type { ListedNode } from "../sources/source.js";
import { pollPause } from "../../common/async/repeat.js";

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

/** Keeps reporting whether containers run, so that a crashed one is down even in a cluster without health checks. */
export async function reportProcesses(
  nodes: () => readonly ListedNode[],
  onReports: (reports: readonly ObservationReport[]) => void,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> {
  let reports: readonly ObservationReport[] = [];
  while (!signal.aborted) {
    const before = new Map(reports.map((report) => [nodeKey(report.node), report]));
    reports = nodes().flatMap((node) =>
      node.isRunning === undefined
        ? []
        : processReport(node, !node.isRunning, before.get(nodeKey(node)), clock.monotonicMs()),
    );
    if (reports.length > 0) onReports(reports);
    await pollPause(clock, PROCESS_CHECK.everyMs, signal);
  }
}
