/** When a silent server that no agent can fence is presumed dead. Pure. */
import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicationEvidence } from "../../../../coordinator/state/failover/model.js";
import { isLive } from "../view.js";
import type { ClusterView, ServerView } from "../view.js";

/** Infinity if nothing suggests that the server has stopped. */
export function presumedDeadAtMs(view: ClusterView, server: ServerView): number {
  const { presumeDeadAfterMs = CONFIG_DEFAULTS.failover.presumeDeadAfterMs, downAfterMs } = view.policy;
  if (presumeDeadAfterMs === "off") return Infinity;
  if (hasClosed(view, server) || isBehindFirewall(server)) return server.respondedMs + downAfterMs;
  const endedMs = server.agent?.endedMs ?? null;
  const hasVanished = endedMs !== null && hasVanishedWithAgent(view, server, endedMs);
  return !isLinked(view, server) && (hasVanished || hasExitedUnseen(view, server))
    ? Math.max(endedMs ?? 0, server.respondedMs) + presumeDeadAfterMs
    : Infinity;
}

/**
 * The primary refuses connections, and lost its agent just before this leader took over. So no leader could switch over,
 * or see whether Redis closed the last connections or a firewall did.
 */
function hasExitedUnseen({ primary, evidence }: ClusterView, server: ServerView): boolean {
  const { agent, lastRunId, watchedMs } = server;
  const isUnseen = server === primary && lastRunId === "" && evidence?.lastSeen === undefined;
  const agentLostMs = agent?.endedMs ?? agent?.reportedMs ?? -Infinity;
  return isUnseen && isRefusing(server) && watchedMs - agentLostMs < TIMING.restartMs;
}

/** A host that shuts down refuses connections only until its power is off. */
function isRefusing({ failure, wasRefused }: ServerView): boolean {
  return failure?.kind === "refused" || wasRefused === true;
}

/** The server has shown that it exits or has restarted, or closed the leader's connection as its links ended. No firewall does that. */
export function hasClosed(view: ClusterView, server: ServerView): boolean {
  const { status, lastStatus, failure, isClosedByServer, probedMs } = server;
  if (status !== null || isLinked(view, server) || !["refused", "silent"].includes(failure?.kind ?? ""))
    return false;
  const isRecorded = server === view.primary && recordedStop(view) !== undefined;
  if (isRecorded || hasRestartedFenced(view, server) || lastStatus?.isShuttingDown === true) return true;
  // If the links had ended long before, or never existed, refused connections must confirm the exit.
  const sinceMs = Math.max(...linkEndsMs(view)) - probedMs;
  const haveLinksEnded = sinceMs < -TIMING.absentMs ? isRefusing(server) : sinceMs <= TIMING.absentMs;
  return isClosedByServer === true && haveLinksEnded;
}

/** A restored record may predate a return of the primary. */
export function recordedStop({ evidence, mayBeRestored }: ClusterView): ReplicationEvidence["isClosed"] {
  return mayBeRestored ? undefined : evidence?.isClosed;
}

/** How the primary has stopped, to be recorded for the next leader. Undefined if it may still run. */
export function stopOf(view: ClusterView, primary: ServerView): ReplicationEvidence["isClosed"] {
  const isClosed = hasClosed(view, primary);
  // Without automatic failover, the operator may lift the fence.
  const staysFenced = view.mode === "auto" && hasRestartedFenced(view, primary);
  if (staysFenced && (isClosed || primary.status !== null)) return "fenced";
  return isClosed || undefined;
}

/** The primary was last seen as a new process behind a fence, which only a promotion lifts. */
export function hasRestartedFenced(view: ClusterView, server: ServerView): boolean {
  const { addr, lastStatus, abortedId } = server;
  if (server !== view.primary || view.inProgress?.to === addr || abortedId !== undefined) return false;
  if (lastStatus === undefined) return recordedStop(view) === "fenced";
  return lastStatus.role === "fenced" && lastStatus.runId !== (view.evidence?.runId ?? lastStatus.runId);
}

/**
 * The stream of a working agent was reset, and the server has refused connections since, so the agent probably still fences.
 * The kernel also resets the stream of a killed agent that had unread data.
 */
function isBehindFirewall(server: ServerView): boolean {
  const { agent, respondedMs } = server;
  if (agent?.wasReset !== true || agent.endedMs === null || !isRefusing(server)) return false;
  return agent.endedMs - agent.reportedMs < TIMING.absentMs / 2 && respondedMs <= agent.endedMs;
}

function isLinked({ servers }: ClusterView, { addr }: ServerView): boolean {
  return servers.some(({ status }) => status?.isLinkUp === true && status.source === addr);
}

/**
 * A killed container and a firewall that resets connections both end the agent's stream and Redis's connections at one
 * moment, and behind a firewall the agent still fences. An agent that crashes at that very moment looks the same.
 */
function hasVanishedWithAgent(view: ClusterView, server: ServerView, endedMs: number): boolean {
  if (lastResponseMs(view, server) > endedMs + TIMING.absentMs / 2) return false;
  const endsMs = linkEndsMs(view);
  const wasReachedUntilThen = server.lastRunId !== "" && endedMs - server.probedMs <= TIMING.absentMs;
  if (isRefusing(server) && (endsMs.length === 0 || wasReachedUntilThen)) return true;
  // A stalled coordinator notices the end of the stream late, and a replica that sends nothing the end of its link.
  return [endedMs, server.agent?.sentMs ?? endedMs].some((atMs) =>
    endsMs.some((endMs) => Math.abs(endMs - atMs) <= TIMING.absentMs),
  );
}

/** A leader that started later has only the committed time. */
function lastResponseMs({ evidence, nowMs, wallMs }: ClusterView, server: ServerView): number {
  const isWitness = server.lastRunId !== "" || Number.isFinite(server.agent?.reportedMs);
  return isWitness ? server.respondedMs : nowMs - wallMs + (evidence?.lastSeen?.atMs ?? Infinity);
}

/** When the replicas lost their links. They forget that when they restart. */
function linkEndsMs({ servers }: ClusterView): readonly number[] {
  return servers
    .filter(isLive)
    .flatMap(({ status, probedMs }) =>
      status.isLinkUp || status.linkDownMs === null ? [] : probedMs - status.linkDownMs,
    );
}
