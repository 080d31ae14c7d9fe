/** Which node is the primary, and which replicas are in sync with it. Pure. */
import { isServing } from "../plan/primary-health.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

export type ReplicationSummary = {
  /** Null if no primary works, or while the primary is being changed. */
  readonly primary: string | null;
  readonly inSync: readonly string[];
  readonly hasReplicas: boolean;
};

/** @param primaryAddr The primary according to the committed state, if it names one. */
export function summarizeReplication(view: ClusterView, primaryAddr: string | undefined): ReplicationSummary {
  const live = view.servers.filter(isLive);
  const hasReplicas = live.some(({ status }) => status.role === "replica");
  const [only, second] = live.filter(({ status }) => status.role === "primary");
  const primary =
    primaryAddr === undefined && second === undefined ? only : serverAt(view, primaryAddr ?? "");
  if (primary === undefined || view.inProgress !== undefined || !isServing(view, primary))
    return { primary: null, inSync: [], hasReplicas };
  const inSync = live.filter((server) => isInSync(view, server, primary)).map(({ addr }) => addr);
  return { primary: primary.addr, inSync, hasReplicas };
}

function isInSync(view: ClusterView, { addr, status }: LiveServer, primary: LiveServer): boolean {
  if (status.role !== "replica" || status.isLoading || !status.isLinkUp) return false;
  if (status.replicationId !== primary.status.replicationId) return false;
  if (view.mode !== "auto") return true;
  // Automatic failover must be able to rely on this very process.
  const evidence = view.evidence?.replicas[addr];
  return evidence?.runId === status.runId && evidence.exclusion === null && evidence.behindSinceMs === null;
}
