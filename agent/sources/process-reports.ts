import type { Clock } from "../../common/async/clock.js";
import { PROCESS_CHECK } from "../../common/model/assignment.js";
import { nodeKey } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { processReport } from "../servers/process-report.js";
import type { ListedNode } from "./source.js";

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
    await clock.sleep(PROCESS_CHECK.everyMs, signal);
  }
}
