/** Whether a server that the leader cannot fence itself may accept writes, and until when. Pure. */
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { FAILSAFE_MS } from "../../common/model/lease.js";
import { canHoldLease } from "./candidates.js";
import { isPromotable } from "./lease-terms.js";
import { hasFreshReport, hasProcessExited, hasRestarted, isAgentAbsent } from "./primary-health.js";
import { isLive } from "./view.js";
import type { ClusterView, ServerView } from "./view.js";

/** An agent needs this long to notice that its lease has expired and to fence its server. */
const FENCING_MS = 300;
/** How far a server's last response, and the end of its replication links, may be from the end of its agent's stream. */
const TOGETHER_MS = { response: 1_500, links: 3_000 };

/** Whether the server may accept writes, now or by its agent's failsafe. */
export function mayAcceptWrites(view: ClusterView, server: ServerView): boolean {
  const { status, failure, node } = server;
  if (status !== null)
    return (
      server === view.primary &&
      status.role === "fenced" &&
      server.agent !== null &&
      !hasRestarted(view, status)
    );
  // With automatic failover a former primary had exited or was fenced for good before it was replaced.
  const isRecordComplete = view.mode === "auto" && view.primary !== undefined && !view.mayBeRestored;
  const mayBePrimary = !isRecordComplete && node.role === "primary" && !server.isForeign;
  return (
    (server === view.primary || server.mayHaveBeenPromoted || mayBePrimary) &&
    failure?.kind !== "duplicate" &&
    !hasProcessExited(view, server)
  );
}

/** Whether the server has an agent that would fence it. */
export function isFenceable({ agent }: ServerView): boolean {
  return agent !== null && agent.state !== "unable";
}

/**
 * When a server that vanished together with its agent is presumed dead or fenced. Infinity if it did not.
 * A killed container and a firewall that resets connections both end the agent's stream and the replication links at one
 * moment, and behind a firewall the agent still fences. An agent that crashes at that very moment looks the same.
 */
export function presumedDeadAtMs(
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
  if (presumeDeadAfterMs === "off" || endedMs === null || lastResponseMs > endedMs + TOGETHER_MS.response)
    return Infinity;
  const linkEnds = servers
    .filter(isLive)
    .filter(({ status }) => !status.isLinkUp || status.source === server.addr)
    .map(({ status, probedMs }) => (status.isLinkUp ? nowMs : probedMs - (status.linkDownMs ?? Infinity)));
  // A coordinator that was stalled notices the end of the stream late, so the agent's last report dates it too.
  const isTogether = [endedMs, server.agent?.sentMs ?? endedMs].some(
    (atMs) => Math.abs(Math.max(...linkEnds) - atMs) <= TOGETHER_MS.links,
  );
  return isTogether ? Math.max(endedMs, server.respondedMs) + presumeDeadAfterMs : Infinity;
}

/** Whether the server's agent can be ordered to fence it, or fences it by itself once `target` is promoted. */
export function yieldsTo(view: ClusterView, server: ServerView, target: string): boolean {
  return isWatchedBy(view, server, target) || (isFenceable(server) && hasFreshReport(view, server));
}

export function isConfirmedFenced({ withheldSinceMs }: ClusterView, { agent }: ServerView): boolean {
  if (agent === null || withheldSinceMs === null || agent.reportedMs <= withheldSinceMs) return false;
  return agent.state !== "leading" && agent.state !== "unable" && !agent.isResumable;
}

/** When both the lease and the failsafe of a server have expired. Infinity: the failsafe may still be in effect. */
export function fencedAtMs(view: ClusterView, server: ServerView, target: string): number {
  if (!isWatchedBy(view, server, target)) return Infinity;
  const failsafeMs = Math.min(
    ...witnessesOf(view, server, target).map((other) => failsafeEndMs(view, server, other)),
  );
  return Math.max(server.agent?.leaseUntilMs ?? 0, failsafeMs) + FENCING_MS;
}

/** Picks the replica whose detachment ends the server's failsafe first. Null if only its agent's report can help. */
export function replicaToDetach(view: ClusterView, server: ServerView, target: string): string | null {
  if (!isWatchedBy(view, server, target)) return null;
  // The target comes last among equals, as it may still receive writes.
  const rank = ({ addr, queriedMs }: ServerView): number => queriedMs + (addr === target ? FAILSAFE_MS : 0);
  const [first] = witnessesOf(view, server, target)
    .filter(({ status }) => status?.role === "replica" && !status.isLoading)
    .filter(({ isForeign, attempts }) => !isForeign && attempts.retryAtMs <= view.nowMs)
    .toSorted((left, right) => rank(left) - rank(right));
  return first?.addr ?? target;
}

/** The nodes that the failsafe needs. An agent that has lost the leader may attach its replica again, so that one is left out. */
function witnessesOf(view: ClusterView, server: ServerView, target: string): readonly ServerView[] {
  return view.servers.filter(
    (other) =>
      other !== server &&
      isWatchedBy(view, server, other.addr) &&
      canHoldLease(other) &&
      (other.addr === target || !isAgentAbsent(view, other)),
  );
}

/** Only the committed primary has terms. Any other agent watches all nodes. */
function isWatchedBy(view: ClusterView, server: ServerView, addr: string): boolean {
  return server !== view.primary || isPromotable(view, addr);
}

/** When the last confirmation that `witness` can have given to the server's agent expires. */
function failsafeEndMs(view: ClusterView, server: ServerView, witness: ServerView): number {
  const { detachedSinceMs, queriedMs, status } = witness;
  if (detachedSinceMs === null) return Infinity;
  const terms = view.record?.replication?.terms;
  const uncountedMs = detachedSinceMs + FAILSAFE_MS;
  if (terms === undefined) return uncountedMs;
  const countedMs = Math.min(queriedMs, detachedSinceMs) + terms.leaseMaxMs;
  const areAllCounted = server.agent?.runId !== undefined && status?.failsafeQueries != null;
  return areAllCounted ? countedMs : Math.max(countedMs, uncountedMs);
}
