import { currentPrimary, primaryRecord } from "../../state/failover/primary.js";
import type { StateView } from "../../state/model.js";

/** A new primary that does not report its role within this time is a real problem. */
const GAP_MAX_MS = 10_000;

/**
 * After a switchover, a health check may see the old primary as a replica before one sees the new primary. No node then
 * has the primary role, although clients can write.
 */
export function isInSwitchoverGap(state: StateView, cluster: string, nowMs: number): boolean {
  const record = primaryRecord(state, cluster);
  if (record?.from == null || nowMs - record.end.atMs > GAP_MAX_MS) return false;
  const primary = currentPrimary(state, cluster);
  return primary?.isServing === true && primary.node.role === "replica";
}
