/** Turns the view into the facts that the gate needs: which servers may accept writes, and what would stop them. Pure. */
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { Witness, Writer, WriterFacts } from "../safety/gate.js";
import { holdsAllOf } from "../safety/history.js";
import { confirmationFacts } from "./datasets/confirmed-writes.js";
import { isPromotable } from "./leases/lease-terms.js";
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
      .map((server) => witnessOf(server, serverAt(view, target))),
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
    presumedDeadMs: presumedDeadAtMs(view, server),
  };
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
  return hasProcessExited(view, server) ? "exited" : "silent";
}

function witnessOf(server: LiveServer, target: ServerView | undefined): Witness {
  const { addr, status, detachedSinceMs, queriedMs } = server;
  const canFollowTarget = isLive(target) && holdsAllOf(target.status, status);
  return {
    addr,
    detachedSinceMs,
    queriedMs,
    countsQueries: (status.failsafeQueries ?? status.errorReplies) !== null,
    canFollowTarget,
  };
}

/**
 * When a server that vanished together with its agent is presumed dead or fenced. Infinity if it did not.
 * A killed container and a firewall that resets connections both end the agent's stream and the replication links at one
 * moment, and behind a firewall the agent still fences. An agent that crashes at that very moment looks the same.
 */
function presumedDeadAtMs(
  { servers, policy, evidence, nowMs, wallMs }: ClusterView,
  server: ServerView,
): number {
  const { presumeDeadAfterMs = CONFIG_DEFAULTS.failover.presumeDeadAfterMs } = policy;
  const endedMs = server.agent?.endedMs ?? null;
  // A leader that started later has only the committed time of the last response.
  const isWitness = server.lastRunId !== "" || Number.isFinite(server.agent?.reportedMs);
  const lastResponseMs = isWitness
    ? server.respondedMs
    : nowMs - wallMs + (evidence?.lastSeen?.atMs ?? Infinity);
  if (presumeDeadAfterMs === "off" || endedMs === null || lastResponseMs > endedMs + TIMING.absentMs / 2)
    return Infinity;
  const linkEnds = servers
    .filter(isLive)
    .filter(({ status }) => !status.isLinkUp || status.source === server.addr)
    .map(({ status, probedMs }) => (status.isLinkUp ? nowMs : probedMs - (status.linkDownMs ?? Infinity)));
  // A coordinator that was stalled notices the end of the stream late, so the agent's last report dates it too.
  const isTogether = [endedMs, server.agent?.sentMs ?? endedMs].some(
    (atMs) => Math.abs(Math.max(...linkEnds) - atMs) <= TIMING.absentMs,
  );
  return isTogether ? Math.max(endedMs, server.respondedMs) + presumeDeadAfterMs : Infinity;
}
