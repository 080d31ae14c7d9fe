/** Whether the primary is withheld from Sentinel clients. A fenced server responds to reads, so its checks may pass. */
import type { MasterGroup } from "../known-clusters.js";
import {
  currentPrimary,
  openFenceOf,
  primaryRecord,
} from "../../../../coordinator/state/failover/primary.js";
import type { StateView } from "../../../../coordinator/state/model.js";
import type { ServerReport } from "./server-reports.js";

type State = Pick<StateView, "config" | "nodes" | "failovers">;

/** A new primary was often detached just before, and its last check may still show that. `last` is the previous result. */
export function isPrimaryFenced(
  state: State,
  cluster: string,
  report: ServerReport | undefined,
  last: MasterGroup | undefined,
): boolean {
  if (report?.detachedAtMs === undefined) return false;
  const record = primaryRecord(state, cluster);
  const wasSeenPromoted =
    last?.epoch === Number(record?.id ?? 0) &&
    (last.primary.isFenced ?? last.primary.info?.isPrimary) === true;
  return (
    wasSeenPromoted ||
    currentPrimary(state, cluster)?.isServing !== true ||
    openFenceOf(state, cluster) !== undefined
  );
}
