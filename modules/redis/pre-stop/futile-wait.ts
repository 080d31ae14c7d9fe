/** A switchover needs a replica and a leader. Without either, waiting only prolongs the outage of a shutdown. */
import { ClusterduckError } from "../../../common/errors.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { majorityOf } from "../../../common/model/majority.js";
import type { ScheduledNode } from "../../../common/model/assignment.js";
import { observeRedis } from "./select-server.js";
import type { StopContext } from "./stop-context.js";

/**
 * Ends once no switchover can be confirmed. Resolves to a message if the server may stop, or to null when the signal aborts.
 * @param waitsForQuorum Coordinators that are down are waited for, because the operator has set a timeout.
 * @throws ClusterduckError if the server may still be the primary.
 */
export async function untilWaitIsFutile(
  assigned: ScheduledNode,
  { coordinators, hasLeader, memberCount, clock, signal }: StopContext,
  waitsForQuorum: boolean,
): Promise<string | null> {
  const failed = `Cannot switch over from ${assigned.node.addr}`;
  // A replica that has lost its link retries once per second, and a coordinator that restarts is back within seconds.
  const lacksReplica = lastsFor(TIMING.secondMs);
  const lacksQuorum = lastsFor(TIMING.absentMs);
  while (!signal.aborted) {
    const { state, status } = await observeRedis(assigned, clock);
    const nowMs = clock.monotonicMs();
    if (lacksReplica(state === "primary" && status?.connectedReplicas === 0, nowMs))
      throw new ClusterduckError("CONFLICT", `${failed}: it has no replica that could take over`, {
        hint: `duckctl failovers check ${assigned.node.cluster}`,
      });
    const total = memberCount() || coordinators().length;
    const connected = coordinators().filter((each) => each !== null).length;
    const isQuorumDown = !waitsForQuorum && !hasLeader() && connected < majorityOf(total);
    if (isQuorumDown && (state === "replica" || state === "fenced"))
      return `${assigned.node.addr} accepts no writes, and can be stopped; there is no leader to confirm its successor`;
    if (lacksQuorum(isQuorumDown, nowMs))
      throw new ClusterduckError(
        "UNREACHABLE",
        `${failed}: the agent reaches ${connected} of ${total} coordinators, which is too few to elect a leader`,
        { hint: "Start the coordinators. To wait for them, add --timeout" },
      );
    await clock.sleep(TIMING.overdueMs, signal);
  }
  return null;
}

/** Returns a function that takes samples of a condition, and tells whether it has held for this long. */
function lastsFor(durationMs: number): (isTrue: boolean, nowMs: number) => boolean {
  let sinceMs = Infinity;
  return (isTrue, nowMs) => {
    sinceMs = isTrue ? Math.min(sinceMs, nowMs) : Infinity;
    return nowMs - sinceMs > durationMs;
  };
}
