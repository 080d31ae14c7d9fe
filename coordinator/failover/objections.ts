/** The leader's part of an agent's readiness probe. Pure. */
import type { GuardedNode } from "../../common/model/lease.js";
import type { PrimaryRecord } from "../state/failover/primary.js";

/** Why a replica could not take over from the primary now, as a phrase that follows its address. Null if it could. */
export function takeoverObjection(
  record: PrimaryRecord | undefined,
  { node: { addr }, runId }: Pick<GuardedNode, "node" | "runId">,
): string | null {
  if (record?.replication === undefined || record.to === addr) return null;
  const { replicas, terms } = record.replication;
  const replica = replicas[addr];
  if (replica?.exclusion !== null || replica.runId !== runId || replica.behindSinceMs !== null)
    return "has not caught up with the primary";
  if (terms === undefined) return null;
  if (terms.watched[addr] === undefined) return "is out of service, or has replica-priority 0";
  return terms.promotable.includes(addr) ? null : "is not promotable until the primary's agent confirms it";
}
