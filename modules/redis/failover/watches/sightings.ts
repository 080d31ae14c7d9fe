/** What the replicas and their agents show about a primary, whether or not the leader reaches it. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { hasCurrentId } from "../datasets/lineage.js";
import { isFreshAt } from "../leases/agent-reports.js";
import type { ClusterView, ServerView } from "../view.js";

/** When other hosts last saw the primary work. */
export type Sightings = {
  /** By the arrival of the reports of its replicas' agents. */
  readonly reportedMs: number;
  /** By the sending of those reports, which is much earlier if this coordinator was stalled. */
  readonly sentMs: number;
  /** By the writes that its replicas have received. */
  readonly advancedMs: number;
};

export function sightingsOf(primary: string, view: Pick<ClusterView, "servers" | "evidence">): Sightings {
  let [reportedMs, sentMs, advancedMs] = [-Infinity, -Infinity, -Infinity];
  for (const { agent, status, ...server } of view.servers) {
    if (status?.source === primary && hasCurrentId(view, status))
      advancedMs = Math.max(advancedMs, server.advancedMs);
    if (agent?.upstream === undefined || agent.upstream.runId !== view.evidence?.runId) continue;
    reportedMs = Math.max(reportedMs, agent.reportedMs - agent.upstream.silentMs);
    sentMs = Math.max(sentMs, (agent.sentMs ?? agent.reportedMs) - agent.upstream.silentMs);
  }
  return { reportedMs, sentMs, advancedMs };
}

/** A primary is not silent while the agent of a replica sees its process as a primary, or a replica receives its writes. */
export function withSightings(server: ServerView, seen: Sightings, nowMs: number): ServerView {
  // Writes can arrive long after they were sent, so they do not overrule the primary's own agent.
  const advancedMs = isFreshAt(nowMs, server.agent) ? -Infinity : seen.advancedMs;
  // A report that arrives late postpones a failover, but must not make the replicas look disconnected for that long.
  return {
    ...server,
    respondedMs: Math.max(server.respondedMs, seen.reportedMs, advancedMs),
    writableMs: server.writableMs === null ? null : Math.max(server.writableMs, seen.sentMs, advancedMs),
  };
}

/** The highest offset at which an agent saw the lost primary well after `sinceWallMs`. Undefined if none did. */
export function offsetSeenAfter(
  { servers, evidence, nowMs, wallMs }: ClusterView,
  sinceWallMs: number,
): number | undefined {
  const offsets = servers.flatMap(({ agent }) => {
    if (agent?.upstream?.offset === undefined || agent.upstream.runId !== evidence?.runId) return [];
    const seenWallMs = wallMs - nowMs + (agent.sentMs ?? agent.reportedMs) - agent.upstream.silentMs;
    return seenWallMs > sinceWallMs + TIMING.secondMs ? [agent.upstream.offset] : [];
  });
  return offsets.length === 0 ? undefined : Math.max(...offsets);
}
