/**
 * The primary's replication IDs, including those that no leader has recorded. A primary takes a new ID whenever the
 * failsafe resumes it, and the agents of its replicas remember those. Pure.
 *
 * An agent may infer such an ID from a partial sync, which could also have come from a switchover's target or from a
 * primary that restarted unfenced. The ID therefore only ranks datasets and shows that the primary works. Proofs about
 * confirmed writes, and the decision to skip a backup, use the record alone.
 */
import { hasEpoch, hasUnrecordedPromotion, positionIn } from "../../safety/history.js";
import type { Lineage } from "../../safety/history.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { isFreshAt } from "../leases/agent-reports.js";
import type { ClusterView, ServerView } from "../view.js";

type Sources = Pick<ClusterView, "evidence" | "servers">;

/** The offset up to which a server is known to hold the primary's writes. Null if unknown. */
export function positionOf(view: Sources, status: ServerStatus): number | null {
  return positionIn(lineageOf(view), status);
}

/** Whether the server's dataset comes from the primary process, since the leader last recorded its ID. */
export function hasCurrentId(view: Sources, { replicationId }: ServerStatus): boolean {
  return replicationId === view.evidence?.history[0]?.id || laterIds(view).includes(replicationId);
}

/** Whether the server has an ID that only its agent can explain, and that agent has been silent for under `down_after`. */
export function awaitsWitness(view: ClusterView, { status, agent }: ServerView): boolean {
  const { nowMs, policy } = view;
  const lineage = lineageOf(view);
  if (lineage === undefined || status === null || agent === null || isFreshAt(nowMs, agent)) return false;
  const silentMs = nowMs - (agent.awaitedSinceMs ?? agent.reportedMs);
  return silentMs < policy.downAfterMs && hasUnrecordedPromotion(lineage.history, status);
}

/** The IDs of one process name one stream of writes, so none of them needs an end. */
function lineageOf(view: Sources): Lineage | undefined {
  const { evidence } = view;
  const later = laterIds(view).map((id) => ({ id, endOffset: null }));
  return evidence && { keys: evidence.keys, history: [...later, ...evidence.history] };
}

/** An ID that an agent saw before the recorded one may be from an earlier period of the same process as the primary. */
function laterIds({ evidence, servers }: Sources): readonly string[] {
  if (evidence === undefined) return [];
  return servers.flatMap(({ agent }) => {
    const ids = agent?.followed?.runId === evidence.runId ? agent.followed.replicationIds : [];
    const recordedAt = ids.indexOf(evidence.history[0]?.id ?? "");
    return ids.slice(0, Math.max(0, recordedAt)).filter((id) => !hasEpoch(evidence.history, id));
  });
}
