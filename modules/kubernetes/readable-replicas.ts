/** Decides which servers the replica Service routes to: the rule for readers, applied to the leader's probes. Pure. */
import { compareText } from "../../common/text/compare-text.js";
import { readObjectionTo } from "../../common/redis/read-rule.js";
import { summarizeReplication } from "../redis/failover/reports/replication-summary.js";
import { serverAt } from "../redis/failover/view.js";
import type { ClusterView, ServerView } from "../redis/failover/view.js";
import { heldStateOf } from "../../coordinator/state/state.js";

export type ReadableReplica = { readonly addr: string; readonly ip: string; readonly runId: string };

const SILENT_MAX_MS = 3_000;

/** A replica enters when it is in sync. It stays until there is evidence against it, so reads survive a failover. */
export function readableReplicas(
  view: ClusterView,
  primaryAddr: string | undefined,
  before: readonly ReadableReplica[],
): readonly ReadableReplica[] {
  const { primary, inSync } = summarizeReplication(view, primaryAddr);
  return view.servers
    .flatMap((server) => {
      const { addr, status, ip } = server;
      if (addr === primaryAddr || isLeaving(server)) return [];
      if (inSync.includes(addr) && status !== null && ip !== undefined)
        return [{ addr, ip, runId: status.runId }];
      const known = before.find((each) => each.addr === addr);
      if (known === undefined) return [];
      if (status === null) return isProbablyRunning(view, server, known) ? [known] : [];
      return status.runId === known.runId && isCurrent(view, server, primary) ? [known] : [];
    })
    .sort((left, right) => compareText(left.addr, right.addr));
}

function isLeaving({ isOutOfService, status, agent }: ServerView): boolean {
  return isOutOfService || status?.isShuttingDown === true || agent?.isStopping === true;
}

/** The leader has no response from the server, perhaps because it was only just elected. */
function isProbablyRunning(
  view: ClusterView,
  { addr, failure, node, agent, respondedMs }: ServerView,
  known: ReadableReplica,
): boolean {
  return (
    (failure === null || failure.kind === "silent") &&
    view.nowMs - respondedMs < SILENT_MAX_MS &&
    heldStateOf(node) !== "down" &&
    (agent?.runId || known.runId) === known.runId &&
    view.evidence?.replicas[addr]?.exclusion == null
  );
}

/** @param primary Null while no server accepts writes. A replica then misses nothing, even if it is detached. */
function isCurrent(
  view: ClusterView,
  { addr, status, unlinkedSinceMs }: ServerView,
  primary: string | null,
): boolean {
  if (status === null || status.role === "primary") return false;
  const working = primary === null ? null : serverAt(view, primary)?.status;
  const ids = [
    working?.replicationId,
    working?.previous?.id,
    ...(view.evidence?.history.map(({ id }) => id) ?? []),
  ];
  const objection = readObjectionTo(status, {
    before: null,
    isReplicating: status.isLinkUp && status.replicationId === working?.replicationId,
    primaryIds: ids.filter((id) => id !== undefined),
    missedMs: primary === null ? 0 : view.nowMs - (unlinkedSinceMs ?? view.nowMs),
    isStaleAllowed: false,
  });
  if (objection !== null) return false;
  const exclusion = view.evidence?.replicas[addr]?.exclusion;
  // A replica that still has a link may have copied the server that took the primary's address.
  if (primary === null) return !(status.isLinkUp && exclusion === "syncing");
  return primary === view.primary?.addr && (unlinkedSinceMs !== null || exclusion !== "lagging");
}
