/** When a silent server that no agent can fence is presumed dead. Pure. */
import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { isLive } from "../view.js";
import type { ClusterView, ServerView } from "../view.js";

/** Infinity if nothing suggests that the server has stopped. */
export function presumedDeadAtMs(view: ClusterView, server: ServerView): number {
  const { presumeDeadAfterMs = CONFIG_DEFAULTS.failover.presumeDeadAfterMs, downAfterMs } = view.policy;
  if (presumeDeadAfterMs === "off") return Infinity;
  if (hasClosed(view, server)) return server.respondedMs + downAfterMs;
  const endedMs = server.agent?.endedMs ?? null;
  if (endedMs === null || !hasVanishedWithAgent(view, server, endedMs)) return Infinity;
  return Math.max(endedMs, server.respondedMs) + presumeDeadAfterMs;
}

/** The server has shown that it exits or has restarted, or closed the leader's connection as its links ended. No firewall does that. */
export function hasClosed(view: ClusterView, server: ServerView): boolean {
  const { status, lastStatus, failure, isClosedByServer, probedMs } = server;
  if (status !== null || isLinked(view, server) || !["refused", "silent"].includes(failure?.kind ?? ""))
    return false;
  const isRecorded = server === view.primary && view.evidence?.isClosed === true;
  if (isRecorded || hasRestartedFenced(view, server) || lastStatus?.isShuttingDown === true) return true;
  return isClosedByServer === true && haveLinksEndedAt(view, server, probedMs);
}

/** The primary was last seen as a new process behind a fence, which only a promotion lifts. */
export function hasRestartedFenced(view: ClusterView, server: ServerView): boolean {
  const { addr, lastStatus, abortedId } = server;
  if (server !== view.primary || view.inProgress?.to === addr || abortedId !== undefined) return false;
  return lastStatus?.role === "fenced" && lastStatus.runId !== (view.evidence?.runId ?? lastStatus.runId);
}

function isLinked({ servers }: ClusterView, { addr }: ServerView): boolean {
  return servers.some(({ status }) => status?.isLinkUp === true && status.source === addr);
}

/**
 * A killed container and a firewall that resets connections both end the agent's stream and the replication links at one
 * moment, and behind a firewall the agent still fences. An agent that crashes at that very moment looks the same.
 */
function hasVanishedWithAgent(view: ClusterView, server: ServerView, endedMs: number): boolean {
  if (lastResponseMs(view, server) > endedMs + TIMING.absentMs / 2) return false;
  // A coordinator that was stalled notices the end of the stream late, so the agent's last report dates it too.
  return [endedMs, server.agent?.sentMs ?? endedMs].some((atMs) => haveLinksEndedAt(view, server, atMs));
}

/** A leader that started later has only the committed time. */
function lastResponseMs({ evidence, nowMs, wallMs }: ClusterView, server: ServerView): number {
  const isWitness = server.lastRunId !== "" || Number.isFinite(server.agent?.reportedMs);
  return isWitness ? server.respondedMs : nowMs - wallMs + (evidence?.lastSeen?.atMs ?? Infinity);
}

function haveLinksEndedAt(view: ClusterView, server: ServerView, atMs: number): boolean {
  const endMs = lastLinkEndMs(view, server);
  // Replicas forget the end of their links when they restart.
  return endMs === -Infinity ? server.failure?.kind === "refused" : Math.abs(endMs - atMs) <= TIMING.absentMs;
}

function lastLinkEndMs({ servers, nowMs }: ClusterView, { addr }: ServerView): number {
  const ends = servers
    .filter(isLive)
    .filter(({ status }) => !status.isLinkUp || status.source === addr)
    .map(({ status, probedMs }) => (status.isLinkUp ? nowMs : probedMs - (status.linkDownMs ?? Infinity)));
  return Math.max(...ends);
}
