/** Backs off when something else keeps undoing the role that the leader gives a server. Pure. */
import { backoffMs } from "../../../common/async/backoff.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { isAgentLate } from "./plan/primary-health.js";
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
  // A replica's own agent may detach it during an outage of the primary, and `min-replicas-to-write` needs it back.
  if (server.addr !== series.primary && view.primary?.isRecovering === true) return null;
  return series.lacksLease && !isAgentLate(view, server) ? null : series;
}

export function roleChangeProblems(view: ClusterView): readonly FailoverProblem[] {
  return view.servers.flatMap((server) => {
    const { count = 0, lacksLease = false } = server.attempts.roleChanges ?? {};
    if (lacksLease) return repeatedFence(view, server);
    if (nextRoleChangeMs(view, server) === 0) return [];
    return {
      message: `The role of ${server.addr} keeps changing: it was corrected ${count} times in a row, and further corrections are delayed`,
      hint: "Check whether a Sentinel, a second agent or another cluster manages this server, and whether its network is stable",
    };
  });
}

/** Each fence can be too short to be reported by itself, and the agent that knows of them does not reach the leader. */
function repeatedFence(view: ClusterView, server: ServerView): FailoverProblem | [] {
  const series = openSeries(view, server);
  // The first change of a series may be the promotion.
  if (series === null || series.primary !== view.record?.to || series.count <= 2) return [];
  if (server.status?.role !== "fenced" && view.nowMs - series.atMs >= TIMING.restartMs) return [];
  return {
    message: `The primary ${server.addr} keeps being fenced while its agent does not reach the leader. Each time, it rejects writes for up to ${BACKOFF.maxMs / TIMING.secondMs} s`,
    hint: "Restore the connection from its agent to the coordinators, or start the replicas that are down. Allow CLIENT LIST and CLIENT SETNAME, so that the lease can be renewed through Redis. If its agent is not running, start it, and check whether a second agent manages this server",
  };
}
