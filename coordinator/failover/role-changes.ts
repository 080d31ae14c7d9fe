/** Backs off when something else keeps undoing the role that the leader gives a server. Pure. */
import { backoffMs } from "../../common/async/backoff.js";
import { TIMING } from "../../common/model/failover-timing.js";
import { isAgentLate } from "./primary-health.js";
import type { ClusterView, FailoverProblem, ServerAttempts, ServerView } from "./view.js";

/** This many repeats need no explanation: a flaky network causes them too. */
const FREE_REPEATS = 5;
const BACKOFF = { firstMs: TIMING.secondMs, maxMs: TIMING.calmMs / 2 };

type Series = ServerAttempts["roleChanges"];

/** The series after one more change that makes the server `primary`, or a replica of `primary`. */
export function withRoleChange(view: ClusterView, server: ServerView, primary: string): Series {
  const before = openSeries(view, server);
  return {
    primary,
    count: before?.primary === primary ? before.count + 1 : 1,
    atMs: view.nowMs,
    lacksLease: server.addr === primary && server.status?.role === "fenced" && isAgentLate(view, server),
  };
}

/** The earliest time at which the server may be given its role under the committed primary again. */
export function nextRoleChangeMs(view: ClusterView, server: ServerView): number {
  const series = openSeries(view, server);
  if (series === null || series.primary !== view.record?.to || series.count < FREE_REPEATS) return 0;
  return series.atMs + backoffMs(BACKOFF, series.count - FREE_REPEATS + 1);
}

/** A series ends with its cause if that is known, and otherwise after a time without changes. */
function openSeries(view: ClusterView, server: ServerView): Series {
  const series = server.attempts.roleChanges;
  if (series === null || view.nowMs - series.atMs >= TIMING.calmMs) return null;
  return series.lacksLease && !isAgentLate(view, server) ? null : series;
}

/** Series without a known cause. The status reports a fenced primary and a disconnected agent by themselves. */
export function roleChangeProblems(view: ClusterView): readonly FailoverProblem[] {
  return view.servers.flatMap((server) => {
    const { count = 0, lacksLease = false } = server.attempts.roleChanges ?? {};
    if (lacksLease || nextRoleChangeMs(view, server) === 0) return [];
    return {
      message: `The role of ${server.addr} keeps changing: it was corrected ${count} times in a row, and further corrections are delayed`,
      hint: "Check whether a Sentinel, a second agent or another cluster manages this server, and whether its network is stable",
    };
  });
}
