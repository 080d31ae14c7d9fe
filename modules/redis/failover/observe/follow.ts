/** Which server the other tool has made the primary. Pure. */
import { numericAddrOf } from "../../../../common/model/address.js";
import { isServing } from "../plan/primary-health.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

/**
 * Undefined while that is unclear, or while the primary does not respond. Sentinel leaves a replaced primary writable
 * for seconds, so the role alone does not decide.
 * @param announced The primary according to the Sentinels, if they can be heard.
 */
export function actualPrimary(view: ClusterView, announced: string | null): LiveServer | undefined {
  const live = view.servers.filter(isLive);
  const primaries = live.filter(({ status }) => status.role === "primary" && !status.isLoading);
  const named = view.servers.find(
    ({ addr, node, failure }) =>
      failure?.kind !== "duplicate" && (addr === announced || numericAddrOf(node) === announced),
  );
  if (named !== undefined && named.status?.role !== "replica")
    return primaries.find((server) => server === named);
  const [first, second] = primaries
    .map((server) => ({ server, score: scoreOf(view, server) }))
    .toSorted((left, right) => right.score - left.score);
  // An unrelated or long replaced server does not become the primary only because the real one is down.
  const toBeat = second?.score ?? (view.primary === undefined ? -1 : 0);
  return first !== undefined && first.score > toBeat ? first.server : undefined;
}

/** Replicas count most. Among equals, the known primary stays while it works, and its successor follows. */
function scoreOf(view: ClusterView, server: LiveServer): number {
  const replicas = view.servers.filter(
    ({ status }) => status?.isLinkUp === true && status.replicationId === server.status.replicationId,
  );
  const own = server === view.primary ? (isServing(view, server) ? 3 : 1) : isSuccessor(view, server) ? 2 : 0;
  return 4 * replicas.length + own;
}

/** Whether the server was a replica of the known primary until its promotion. */
export function isSuccessor({ evidence }: ClusterView, { status }: LiveServer): boolean {
  return status.previous !== null && status.previous.id === evidence?.history[0]?.id;
}
