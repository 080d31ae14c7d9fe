/** Turns the view into the facts that the gate needs: which servers may accept writes, and what would stop them. Pure. */
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { Witness, Writer, WriterFacts } from "../safety/gate.js";
import { holdsAllOf } from "../safety/history.js";
import { confirmationFacts } from "./datasets/confirmed-writes.js";
import { hasBackup } from "./datasets/overwrites.js";
import { isPromotable } from "./leases/lease-terms.js";
import { hasClosed, hasRestartedFenced, presumedDeadAtMs } from "./plan/presumption.js";
import { hasFreshReport, hasProcessExited, hasRestarted } from "./plan/primary-health.js";
import { isForeignPrimary, isLive, serverAt } from "./view.js";
import type { ClusterView, LiveServer, ServerView } from "./view.js";

export function writerFacts(view: ClusterView, target: string): WriterFacts {
  const { nowMs, withheldSinceMs, servers } = view;
  return {
    nowMs,
    withheldSinceMs,
    writers: servers.flatMap((server) => writerOf(view, server) ?? []),
    // The target of an interrupted failover may be a primary already.
    replicas: servers
      .filter(isLive)
      .filter(({ addr, status }) => addr === target || (status.role !== "primary" && !status.isLoading))
      .map((server) => witnessOf(view, server, serverAt(view, target))),
    confirmations: confirmationFacts(view),
  };
}

/** Whether the server has an agent that would fence it. */
export function isFenceable({ agent }: ServerView): boolean {
  return agent !== null && agent.state !== "unable";
}

function writerOf(view: ClusterView, server: ServerView): Writer | null {
  const { addr, agent } = server;
  const state = writerStateOf(view, server);
  if (state === null) return null;
  const isFinal = agent !== null && !["leading", "unable"].includes(agent.state) && !agent.isResumable;
  return {
    addr,
    state,
    isGuarded: isFenceable(server),
    isReporting: hasFreshReport(view, server),
    finalFenceMs: isFinal ? agent.reportedMs : -Infinity,
    leaseUntilMs: agent?.leaseUntilMs ?? 0,
    // Only the committed primary has terms. Any other agent watches all nodes.
    watched: view.servers.flatMap((other) =>
      server !== view.primary || isPromotable(view, other.addr) ? other.addr : [],
    ),
    leaseMs: view.record?.replication?.terms?.leaseMaxMs ?? null,
    marksQueries: agent?.runId !== undefined,
    hasClosed: hasClosed(view, server),
    selfFenceMs: selfFenceMsOf(view, server),
    presumedDeadMs: presumedDeadAtMs(view, server),
  };
}

/** A server that the leader cannot detach may be on the primary's side of a partition. */
function selfFenceMsOf(view: ClusterView, server: ServerView): number | undefined {
  const minReplicas = server === view.primary && !view.mayBeRestored ? view.evidence?.minReplicas : undefined;
  const others = view.servers
    .filter((each) => each !== server && each.status?.isLoading !== false)
    .filter((each) => each.failure?.kind !== "duplicate" && !hasProcessExited(view, each));
  // Redis counts the lag in whole seconds, and checks it once per second.
  return minReplicas !== undefined && others.length < minReplicas.count
    ? minReplicas.maxLagMs + 2 * TIMING.secondMs
    : undefined;
}

/** Null for a server that accepts no writes, and that only the leader could change that for. */
function writerStateOf(view: ClusterView, server: ServerView): Writer["state"] | null {
  const { status, failure, node, attempts } = server;
  // A primary that is loading rejects the fence, and is fenced afterwards.
  if (status?.role === "primary" && !status.isLoading && !isForeignPrimary(server))
    return view.nowMs >= attempts.retryAtMs ? "writable" : "unfenceable";
  const isCommitted = server === view.primary;
  if (status !== null)
    return isCommitted && status.role === "fenced" && server.agent !== null && !hasRestarted(view, status)
      ? "fenced"
      : null;
  // With automatic failover a former primary had exited or was fenced for good before it was replaced.
  const isRecordComplete = view.mode === "auto" && view.primary !== undefined && !view.mayBeRestored;
  const mayBePrimary = !isRecordComplete && node.role === "primary" && !server.isForeign;
  if (!(isCommitted || server.abortedId !== undefined || mayBePrimary) || failure?.kind === "duplicate")
    return null;
  const hasExited =
    hasProcessExited(view, server) ||
    (isRecordComplete && hasRestartedFenced(view, server) && view.nowMs >= presumedDeadAtMs(view, server));
  return hasExited ? "exited" : "silent";
}

function witnessOf(view: ClusterView, server: LiveServer, target: ServerView | undefined): Witness {
  const { addr, status, detachedSinceMs, queriedMs } = server;
  const canFollowTarget =
    isLive(target) && (status.keys === 0 || holdsAllOf(target.status, status) || hasBackup(view, server));
  return {
    addr,
    detachedSinceMs,
    queriedMs,
    countsQueries: (status.failsafeQueries ?? status.errorReplies) !== null,
    canFollowTarget,
  };
}
