/** What the replicas and their agents show about a primary, whether or not the leader reaches it. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicationEvidence } from "../../../../coordinator/state/failover/model.js";
import { hasCurrentId } from "../datasets/lineage.js";
import { isFreshAt } from "../leases/agent-reports.js";
import type { AgentView, ClusterView, ServerView } from "../view.js";

/** A primary is not silent while the agent of a replica sees its process as a primary, or a replica receives its writes. */
export function withSightings(
  server: ServerView,
  servers: readonly ServerView[],
  evidence: ReplicationEvidence | undefined,
  nowMs: number,
): ServerView {
  // Writes can arrive long after they were sent, so they do not overrule the primary's own agent.
  const countsWrites = !isFreshAt(nowMs, server.agent);
  const seenMs = (dateOf: (agent: AgentView) => number): number =>
    lastSightingMs(server.addr, { servers, evidence }, { dateOf, countsWrites });
  // A report that arrives late postpones a failover, but must not make the replicas look disconnected for that long.
  const sentMs = seenMs((agent) => agent.sentMs ?? agent.reportedMs);
  const reportedMs = seenMs((agent) => agent.reportedMs);
  return {
    ...server,
    respondedMs: Math.max(server.respondedMs, reportedMs),
    writableMs: server.writableMs === null ? null : Math.max(server.writableMs, sentMs),
  };
}

export function lastSightingMs(
  primary: string,
  view: Pick<ClusterView, "servers" | "evidence">,
  { dateOf, countsWrites }: { readonly dateOf: (agent: AgentView) => number; readonly countsWrites: boolean },
): number {
  return Math.max(
    ...view.servers.flatMap(({ agent, status, advancedMs }) => [
      agent?.upstream !== undefined && agent.upstream.runId === view.evidence?.runId
        ? dateOf(agent) - agent.upstream.silentMs
        : -Infinity,
      countsWrites && status?.source === primary && hasCurrentId(view, status) ? advancedMs : -Infinity,
    ]),
  );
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
