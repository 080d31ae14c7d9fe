/** Backs off when something else keeps undoing the role that the leader gives a server. Pure. */
import { backoffMs } from "../../common/async/backoff.js";
import { TIMING } from "../../common/model/failover-timing.js";
import type { ClusterView, FailoverProblem, ServerAttempts, ServerView } from "./view.js";

/** This many repeats need no explanation: a flaky network causes them too. */
const FREE_REPEATS = 5;
const BACKOFF = { firstMs: TIMING.secondMs, maxMs: TIMING.calmMs / 2 };

/** The series after one more change that makes the server `primary`, or a replica of `primary`. */
export function withRoleChange(
  { attempts }: ServerView,
  primary: string,
  nowMs: number,
): ServerAttempts["roleChanges"] {
  const before = attempts.roleChanges;
  const isRepeat = before?.primary === primary && nowMs - before.atMs < TIMING.calmMs;
  return { primary, count: isRepeat ? before.count + 1 : 1, atMs: nowMs };
}

/** The earliest time at which the server may be given its role under the committed primary again. */
export function nextRoleChangeMs({ record }: ClusterView, { attempts: { roleChanges } }: ServerView): number {
  if (roleChanges === null || roleChanges.primary !== record?.to || roleChanges.count < FREE_REPEATS)
    return 0;
  return roleChanges.atMs + backoffMs(BACKOFF, roleChanges.count - FREE_REPEATS + 1);
}

export function roleChangeProblems(view: ClusterView): readonly FailoverProblem[] {
  return view.servers.flatMap((server) => {
    const { count = 0, atMs = 0 } = server.attempts.roleChanges ?? {};
    if (nextRoleChangeMs(view, server) === 0 || view.nowMs - atMs >= TIMING.calmMs) return [];
    return {
      message: `The role of ${server.addr} keeps changing: it was corrected ${count} times in a row, and further corrections are delayed`,
      hint: "Check whether a Sentinel, a second agent or another cluster manages this server, and whether its network is stable",
    };
  });
}
