/**
 * Plans the steps that lead to a promotion. No node is promoted while another one may accept writes.
 * The "failsafe" lets a primary without a lease accept writes while all other nodes replicate from it.
 */
import { FAILSAFE_MS } from "../../common/model/lease.js";
import { knownLossBytes } from "./candidates.js";
import { hasProcessExited, hasRestarted, hasFreshReport } from "./primary-health.js";
import { unfencedWriter } from "./problems.js";
import { isLive, serverAt, wait } from "./view.js";
import type { FailoverAction, PrimaryChoice, ClusterView, ServerView } from "./view.js";

/** An agent needs this long to notice that its lease has expired and to fence its server. */
const FENCING_MS = 300;

/** @param isForced The operator guarantees that servers without a working agent accept no writes. */
export function planPromotion(view: ClusterView, choice: PrimaryChoice, isForced = false): FailoverAction {
  const { nowMs, withheldSinceMs } = view;
  const target = serverAt(view, choice.addr);
  const others = view.servers.filter(
    (server) => server !== target && !(server.isForeign && server.status?.role === "primary"),
  );
  // 1. Fence servers that respond as primaries. One that is loading rejects the command, and is fenced afterwards.
  const writer = others.find(({ status }) => status?.role === "primary" && !status.isLoading);
  if (writer !== undefined) {
    const { problem, retryAtMs } = writer.attempts;
    if (nowMs >= retryAtMs) return { kind: "fence", addr: writer.addr };
    if (!isForced) return wait(problem ?? unfencedWriter(view, writer, choice.addr));
  }
  // 2. Wait until the agents of unreachable servers have fenced them.
  const possibleWriters = others.filter((server) => mayAcceptWrites(view, server));
  const unfenceable = possibleWriters.find((server) => !isFenceable(server));
  if (unfenceable !== undefined && !isForced) return wait(unfencedWriter(view, unfenceable, choice.addr));
  const unconfirmed = possibleWriters.filter(
    (server) => isFenceable(server) && !isConfirmedFenced(view, server),
  );
  const untilMs = Math.max(...unconfirmed.map((server) => fencedAtMs(view, server)));
  if (unconfirmed.length > 0 && (withheldSinceMs === null || nowMs < untilMs)) {
    const detach = untilMs === Infinity ? replicaToDetach(view, choice.addr, possibleWriters) : null;
    const { problem = null, retryAtMs = 0 } = serverAt(view, detach ?? "")?.attempts ?? {};
    if (problem !== null && nowMs < retryAtMs)
      return { kind: "wait", problems: [problem], untilMs: retryAtMs };
    return {
      kind: "expireLeases",
      next: choice.addr,
      // A silent agent may only be stalled. If it returns with a working primary, the failover is cancelled.
      revoke: unconfirmed.filter((server) => hasFreshReport(view, server)).map(({ addr }) => addr),
      detach,
      untilMs,
    };
  }
  // 3. A replica that points at the target would copy its dataset immediately, before any backup.
  const isResumed = target === view.primary && isLive(target) && !hasRestarted(view, target.status);
  const exposed = others.find(
    ({ status, attempts }) =>
      status?.source === choice.addr &&
      !status.isLinkUp &&
      !status.isLoading &&
      status.keys > 0 &&
      attempts.retryAtMs <= nowMs,
  );
  if (exposed !== undefined && !isResumed && view.inProgress?.from !== exposed.addr)
    return { kind: "detach", addr: exposed.addr };
  return planCommitOrPromote(view, choice);
}

/** Commits the intent first. The servers are probed again before the promotion, because a commit can take long. */
export function planCommitOrPromote(view: ClusterView, choice: PrimaryChoice): FailoverAction {
  if (view.inProgress === undefined) return { kind: "begin", choice };
  const status = serverAt(view, choice.addr)?.status ?? null;
  return {
    kind: "promote",
    addr: choice.addr,
    lostBytes: status === null ? 0 : knownLossBytes(view, status),
  };
}

/** Whether a server that the leader cannot fence itself may accept writes, now or by its agent's failsafe. */
export function mayAcceptWrites(view: ClusterView, server: ServerView): boolean {
  const { status, node } = server;
  if (status === null)
    return (
      (server === view.primary ||
        server.mayHaveBeenPromoted ||
        (node.role === "primary" && !server.isForeign)) &&
      !hasProcessExited(view, server)
    );
  return (
    server === view.primary && status.role === "fenced" && isFenceable(server) && !hasRestarted(view, status)
  );
}

/** Whether the server has an agent that would fence it. */
export function isFenceable({ agent }: ServerView): boolean {
  return agent !== null && agent.state !== "unable";
}

function isConfirmedFenced({ withheldSinceMs }: ClusterView, { agent }: ServerView): boolean {
  if (agent === null || withheldSinceMs === null || agent.reportedMs <= withheldSinceMs) return false;
  return agent.state !== "leading" && !agent.isResumable;
}

/** When both the lease and the failsafe of a server have expired. Infinity: the failsafe may still be in effect. */
function fencedAtMs({ servers }: ClusterView, server: ServerView): number {
  const others = servers.filter((other) => other !== server);
  const detachedSinceMs = Math.min(...others.map((other) => other.detachedSinceMs ?? Infinity));
  return Math.max(server.agent?.leaseUntilMs ?? 0, detachedSinceMs + FAILSAFE_MS) + FENCING_MS;
}

/** Picks a replica to detach, which ends the failsafe. The target comes last, as it still receives writes. */
function replicaToDetach(view: ClusterView, target: string, possibleWriters: readonly ServerView[]): string {
  const isUsable = (server: ServerView): boolean =>
    server.addr !== target &&
    !possibleWriters.includes(server) &&
    server.status?.role === "replica" &&
    !server.status.isLoading &&
    !server.isForeign &&
    server.attempts.retryAtMs <= view.nowMs;
  return view.servers.find(isUsable)?.addr ?? target;
}
