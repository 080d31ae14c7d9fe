/** Plans the steps that lead to a promotion. No node is promoted while another one may accept writes. */
import { knownLossBytes } from "./candidates.js";
import {
  fencedAtMs,
  isConfirmedFenced,
  isFenceable,
  mayAcceptWrites,
  presumedDeadAtMs,
  replicaToDetach,
  yieldsTo,
} from "./old-primary.js";
import { hasRestarted, hasFreshReport } from "./primary-health.js";
import { unfencedWriter, unwatchedTarget } from "./problems.js";
import { isForeignPrimary, isLive, serverAt, wait } from "./view.js";
import type { FailoverAction, PrimaryChoice, ClusterView, ServerView } from "./view.js";

/** @param isForced The operator guarantees that servers without a working agent accept no writes. */
export function planPromotion(view: ClusterView, choice: PrimaryChoice, isForced = false): FailoverAction {
  const { nowMs } = view;
  const target = serverAt(view, choice.addr);
  const others = view.servers.filter((server) => server !== target && !isForeignPrimary(server));
  // 1. Fence servers that respond as primaries. One that is loading rejects the command, and is fenced afterwards.
  const writer = others.find(({ status }) => status?.role === "primary" && !status.isLoading);
  if (writer !== undefined) {
    const { problem, retryAtMs } = writer.attempts;
    if (nowMs >= retryAtMs) return { kind: "fence", addr: writer.addr };
    if (!isForced) return wait("blocked", problem ?? unfencedWriter(view, writer, choice.addr));
  }
  // 2. Wait until the agents of unreachable servers have fenced them.
  const possibleWriters = others.filter(
    (server) => mayAcceptWrites(view, server) && !isConfirmedFenced(view, server),
  );
  const expiry = planExpiry(view, possibleWriters, choice, isForced);
  if (expiry !== null) return expiry;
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

/** Null when none of `writers` accepts writes any more. */
function planExpiry(
  view: ClusterView,
  writers: readonly ServerView[],
  { addr: next, reason }: PrimaryChoice,
  isForced: boolean,
): FailoverAction | null {
  const { nowMs, withheldSinceMs } = view;
  const hasAgent = (server: ServerView): boolean =>
    isFenceable(server) || isLive(server) || nowMs >= presumedDeadAtMs(view, server);
  const expiring = writers.filter((server) => hasAgent(server) && yieldsTo(view, server, next));
  const blocker = writers.find((server) => !expiring.includes(server));
  if (blocker !== undefined && !isForced) {
    if (hasAgent(blocker)) return wait("blocked", unwatchedTarget(view, blocker, next));
    const untilMs = presumedDeadAtMs(view, blocker);
    return wait("blocked", unfencedWriter(view, blocker, next, untilMs), untilMs);
  }
  const untilMs = Math.max(...expiring.map((server) => fencedAtMs(view, server, next)));
  if (expiring.length === 0 || (withheldSinceMs !== null && nowMs >= untilMs)) return null;
  const unbounded = expiring.find((server) => fencedAtMs(view, server, next) === Infinity);
  const detach = unbounded === undefined ? null : replicaToDetach(view, unbounded, next);
  const { problem = null, retryAtMs = 0 } = serverAt(view, detach ?? "")?.attempts ?? {};
  if (problem !== null && nowMs < retryAtMs) return wait("backingOff", problem, retryAtMs);
  // A silent agent may only be stalled. If it returns with a working primary, the failover is cancelled.
  const revoke = expiring.filter((server) => hasFreshReport(view, server)).map(({ addr }) => addr);
  return { kind: "expireLeases", next, reason, revoke, detach, untilMs };
}
