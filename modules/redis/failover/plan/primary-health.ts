/** Whether the committed primary works, is only slow, or has to be replaced. */
import { plansFailover } from "../../../../common/config/cluster-types.js";
import { formatCause } from "../../../../common/display/cause-text.js";
import { formatDuration } from "../../../../common/text/duration.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { isFreshAt } from "../leases/agent-reports.js";
import { hasCurrentId } from "../datasets/lineage.js";
import type { ClusterView, LiveServer, ServerView } from "../view.js";

export function isServing(view: ClusterView, primary: ServerView): primary is LiveServer {
  const { status } = primary;
  if (status === null || status.role !== "primary" || status.isLoading) return false;
  return !plansFailover(view.mode) || !hasRestarted(view, status);
}

/** Whether the primary's run ID differs from the confirmed one, or no run ID was confirmed. */
export function hasRestarted(
  { evidence, record, servers, mayBeRestored }: ClusterView,
  primary: ServerStatus,
): boolean {
  if (primary.runId === (evidence?.runId ?? record?.end.run)) return false;
  // Records from older versions or from a backup may predate a harmless restart long ago.
  const hasReplica = servers.some(
    ({ status }) => status?.isLinkUp === true && status.replicationId === primary.replicationId,
  );
  return !(primary.role === "primary" && hasReplica && (evidence === undefined || mayBeRestored));
}

export type Diagnosis =
  | { readonly kind: "failed"; readonly reason: string }
  | { readonly kind: "uncertain"; readonly untilMs?: number };

/** Decides whether a primary that does not respond to the leader has failed. */
export function diagnose(view: ClusterView, primary: ServerView): Diagnosis {
  const { policy, nowMs } = view;
  const { addr, agent, failure, node, respondedMs } = primary;
  if (hasProcessExited(view, primary))
    return {
      kind: "failed",
      reason: `${addr} is down: ${hasExitReport(view, primary) ? "its process has exited" : formatCause(node.cause)}`,
    };
  const failedAfter = (timeoutMs: number, sinceMs: number, symptom: string): Diagnosis =>
    nowMs - sinceMs >= timeoutMs
      ? { kind: "failed", reason: `${addr} ${symptom} for ${formatDuration(timeoutMs)}` }
      : { kind: "uncertain", untilMs: sinceMs + timeoutMs };
  const { isolation } = primary;
  if (isolation !== undefined && isolation.untilMs - isolation.sinceMs >= policy.downAfterMs)
    return failedAfter(policy.downAfterMs, isolation.sinceMs, isolation.symptom);
  if (isolation !== undefined && agent?.state !== "fenced") return { kind: "uncertain" };
  // An error reply carries no run ID, so it may come from another server at this address.
  const isOwnReply = agent === null || hasFreshReport(view, primary);
  // It may have become busy as late as at its next check.
  if (failure?.kind === "busy")
    return failedAfter(policy.busyTimeoutMs, respondedMs + TIMING.pollMs, "was busy");
  if (failure?.kind === "rejected" && isOwnReply) return { kind: "uncertain" };
  // Agents need time to reconnect to a coordinator that has just started.
  if (agent?.reportedMs === Number.NEGATIVE_INFINITY) {
    const untilMs = (agent.awaitedSinceMs ?? respondedMs) + TIMING.restartMs;
    if (nowMs < untilMs) return { kind: "uncertain", untilMs };
  }
  if (agent === null || !hasFreshReport(view, primary))
    return failedAfter(policy.downAfterMs, respondedMs, "was unreachable");
  switch (agent.liveness?.activity ?? "unknown") {
    case "responsive":
      // Other hosts reach it, so it stays while it accepts writes.
      return agent.state === "leading" || agent.state === "unable"
        ? { kind: "uncertain", untilMs: agent.reportedMs + TIMING.freshMs }
        : failedAfter(policy.downAfterMs, primary.probedMs, "rejects writes, and was unreachable");
    case "busy":
      return failedAfter(policy.busyTimeoutMs, respondedMs + TIMING.pollMs, "was busy");
    case "unknown":
      return failedAfter(policy.busyTimeoutMs, respondedMs, "did not respond");
    case "stopped":
      return failedAfter(policy.downAfterMs, respondedMs, "was stopped");
    case "stuck":
      return failedAfter(policy.downAfterMs, respondedMs, "was hung");
    case "gone":
      return failedAfter(policy.downAfterMs, respondedMs, "refused connections");
  }
}

/** Whether the server's agent or the health checks have proved an exit. */
export function hasProcessExited(view: ClusterView, server: ServerView): boolean {
  const { node, status, failure, agent } = server;
  if (status !== null) return false;
  const isReported = hasExitReport(view, server);
  if (isReported && agent?.liveness?.isProcessVisible === true) return true;
  // Any other proof may rest on refused connections, and a firewall can refuse new ones while the old ones work.
  const isLinked = ({ status: other }: ServerView): boolean =>
    other?.isLinkUp === true && other.source === server.addr && hasCurrentId(view, other);
  if (view.servers.some(isLinked)) return false;
  if (isReported) return true;
  // An agent that reports run IDs also reports an exit immediately, so refused connections have another cause.
  const isDenied =
    agent?.runId !== undefined && agent.endedMs === null && agent.liveness?.activity !== "gone";
  if (node.state !== "down" || !node.isConclusive || (isDenied && hasFreshReport(view, server))) return false;
  // A verdict that is older than the last promotion may be about an earlier process.
  return failure?.kind === "refused" || node.cutIndex > (view.record?.end.index ?? 0);
}

/** The exit of the last known process stays a proof after its agent has stopped. */
function hasExitReport({ primary, evidence }: ClusterView, server: ServerView): boolean {
  const { agent, lastRunId } = server;
  const runId = lastRunId || (server === primary ? evidence?.runId : undefined);
  return agent?.liveness?.activity === "gone" && runId !== undefined && agent.runId === runId;
}

/** Until when a new leader waits for the first report of an agent, which would fence the server again without a lease. */
export function agentExpectedUntilMs({ agent }: ServerView): number {
  const isExpected = agent?.reportedMs === Number.NEGATIVE_INFINITY && agent.state !== "unable";
  return isExpected ? agent.leaseUntilMs + TIMING.restartMs : Number.NEGATIVE_INFINITY;
}

export function hasFreshReport({ nowMs }: ClusterView, { agent }: ServerView): boolean {
  return isFreshAt(nowMs, agent);
}

/** The agent is dead, slow, or without a leader, in which case it would fence a new primary. */
export function isAgentLate({ nowMs }: ClusterView, { agent }: ServerView): boolean {
  return agent !== null && (agent.endedMs !== null || nowMs - agent.reportedMs >= TIMING.leaseMinMs);
}

/** Whether an agent has just seen the confirmed process work as the primary. */
export function isSeenServing(view: ClusterView, primary: ServerView): boolean {
  const runId = view.evidence?.runId;
  return view.servers.some((server) => {
    const { agent } = server;
    if (agent === null || runId === undefined || !hasFreshReport(view, server)) return false;
    return server === primary
      ? agent.runId === runId && agent.state === "leading" && agent.liveness?.activity === "responsive"
      : agent.upstream?.runId === runId && agent.upstream.silentMs < TIMING.freshMs;
  });
}

/** Whether the server has been silent for so short a time that it may only be slow. An isolated one may keep responding to the leader. */
export function mayBeSlow({ nowMs }: ClusterView, { failure, probedMs, isolation }: ServerView): boolean {
  if (isolation !== undefined) return false;
  return (
    (failure?.kind === "silent" || failure?.kind === "unidentified") && nowMs - probedMs < TIMING.commandMs
  );
}

/** The server has replied BUSY for `busy_timeout`. If the script can be stopped, a primary needs no failover. */
export function hasOverdueScript({ nowMs, policy }: ClusterView, server: ServerView): boolean {
  const { addr, failure, respondedMs, isForeign, attempts } = server;
  if (failure?.kind !== "busy" || isForeign || addr === policy.externalPrimary) return false;
  return nowMs - Math.max(respondedMs, attempts.scriptStoppedMs ?? -Infinity) >= policy.busyTimeoutMs;
}

/** An operator has taken the primary out of service, for example to restart it. A drain only moves traffic. */
export function isHeldByOperator({ record }: ClusterView, { node: { overlay } }: ServerView): boolean {
  return overlay !== null && overlay.kind !== "drain" && record?.isInterim !== true;
}
