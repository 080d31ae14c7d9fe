/** Takes a chosen server through the gate: each way in which the gate is closed has one step that opens it. */
import { assertNever } from "../../../../common/errors.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { clear } from "../../safety/gate.js";
import type { Blocked, Clearance } from "../../safety/gate.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { isBlank } from "./bootstrap.js";
import { knownLossBytes } from "./shortfall.js";
import { describeProof, unprovenTarget } from "../reports/confirmed-text.js";
import { hasBackup } from "../datasets/overwrites.js";
import { isPromotable } from "../leases/lease-terms.js";
import { backupLimitReason } from "./plan-backup.js";
import { hasRestarted } from "./primary-health.js";
import { unfencedWriter, unwatchedTarget } from "../reports/problems.js";
import { isLive, serverAt, wait } from "../view.js";
import type { ClusterView, FailoverAction, PrimaryChoice } from "../view.js";
import { writerFacts } from "../writer-facts.js";

/** @param isForced The operator guarantees that servers without a working agent accept no writes. */
export function planPromotion(view: ClusterView, choice: PrimaryChoice, isForced = false): FailoverAction {
  const verdict = clear(writerFacts(view, choice.addr), choice.addr, isForced);
  if (verdict.kind !== "cleared") return planOpening(view, choice, verdict);
  // A replica that points at the target would copy its dataset immediately, before any backup.
  const target = serverAt(view, choice.addr);
  const isResumed = target === view.primary && isLive(target) && !hasRestarted(view, target.status);
  const exposed = view.servers.find(
    ({ addr, status, attempts }) =>
      status?.source === choice.addr &&
      !status.isLoading &&
      mayLoseBySync(status, target?.status ?? null) &&
      addr !== view.inProgress?.from &&
      attempts.retryAtMs <= view.nowMs,
  );
  if (exposed !== undefined && !isResumed) return { kind: "detach", addr: exposed.addr };
  const old = view.primary?.addr ?? "";
  const isPresumed = verdict.stopped[old] === "presumption" && choice.by !== null;
  const reason = isPresumed
    ? `${old} vanished without an agent to confirm its exit, and is presumed dead`
    : choice.reason;
  return planCommit(view, { ...choice, reason }, verdict);
}

/**
 * Whether a replica has or may still receive data that its source lacks. The kernel keeps sending buffered data after a
 * process exits. A source that restarts fenced from an RDB file keeps its replication ID, but has no backlog.
 */
function mayLoseBySync(replica: ServerStatus, source: ServerStatus | null): boolean {
  if (!replica.isLinkUp) return replica.keys > 0 || replica.isSyncing;
  return source?.hasBacklog !== true || replica.replicationId !== source.replicationId;
}

/** A switchover replaces one writer by another, so only the other servers that respond as primaries must stop first. */
export function planSwitchover(view: ClusterView, from: string, choice: PrimaryChoice): FailoverAction {
  const facts = writerFacts(view, choice.addr);
  const writers = facts.writers
    .filter(({ state }) => state !== "silent")
    .map((writer) => (writer.addr === from ? { ...writer, state: "handingOver" as const } : writer));
  const verdict = clear({ ...facts, writers, confirmations: undefined }, choice.addr);
  return verdict.kind === "cleared"
    ? { kind: "switchover", from, choice, clearance: verdict }
    : planOpening(view, choice, verdict);
}

/** Records a server that is a primary already, or that does not respond. Any other server needs a promotion. */
export function planRecord(view: ClusterView, choice: PrimaryChoice): FailoverAction {
  const role = serverAt(view, choice.addr)?.status?.role ?? "primary";
  return role === "primary" ? planCommit(view, choice, null) : planPromotion(view, choice);
}

/** Commits the intent first. The servers are probed again before the promotion, because a commit can take long. */
export function planCommit(
  view: ClusterView,
  choice: PrimaryChoice,
  clearance: Clearance | null,
): FailoverAction {
  if (view.inProgress === undefined)
    return { kind: "begin", choice, attach: firstReplicas(view, choice.addr) };
  const status = serverAt(view, choice.addr)?.status ?? null;
  const lostBytes = status === null ? 0 : knownLossBytes(view, status);
  return {
    kind: "promote",
    addr: choice.addr,
    clearance: status?.role === "primary" ? null : clearance,
    lostBytes,
    confirmedWrites: describeProof(view, choice.addr, clearance?.confirmed),
  };
}

/**
 * The empty servers of a new cluster have nothing to lose, so they are attached before the first promotion. The
 * failsafe then protects the primary, however long the coordinators take to record it.
 */
function firstReplicas(view: ClusterView, target: string): readonly string[] {
  const { mode, record, servers } = view;
  const role = serverAt(view, target)?.status?.role ?? "primary";
  if (mode !== "auto" || record !== undefined || role === "primary") return [];
  return servers
    .filter((server) => server.addr !== target && isBlank(server, servers))
    .map(({ addr }) => addr);
}

function planOpening(view: ClusterView, choice: PrimaryChoice, blocked: Blocked): FailoverAction {
  switch (blocked.kind) {
    case "writable":
      return { kind: "fence", addr: blocked.addr };
    case "unproven":
      return wait("blocked", unprovenTarget(view, choice.addr, blocked));
    case "confirming": {
      const { problem, retryAtMs = 0 } = serverAt(view, blocked.addr)?.attempts ?? {};
      return view.nowMs < retryAtMs
        ? wait("backingOff", problem, retryAtMs)
        : { kind: "detach", addr: blocked.addr };
    }
    case "unfenceable":
      return wait(
        "blocked",
        serverAt(view, blocked.addr)?.attempts.problem ?? unfencedWriter(view, blocked.addr, choice.addr),
      );
    case "unguarded":
      return wait(
        "blocked",
        unfencedWriter(view, blocked.addr, choice.addr, blocked.untilMs),
        blocked.untilMs,
      );
    case "unwatched":
      return planWitness(view) ?? wait("blocked", unwatchedTarget(view, blocked.addr, choice.addr));
    case "expiring":
      return (isOrderLost(view, blocked) ? planWitness(view) : null) ?? planExpiry(view, choice, blocked);
    default:
      return assertNever(blocked);
  }
}

/** The agent reports, but does not carry out the order to fence. */
function isOrderLost(
  { nowMs, withheldSinceMs }: ClusterView,
  { untilMs, detach }: Extract<Blocked, { kind: "expiring" }>,
): boolean {
  return (
    untilMs === Infinity && detach.length === 0 && nowMs - (withheldSinceMs ?? nowMs) >= TIMING.commandMs
  );
}

/** The agent would notice that a watched replica follows the target. That replica's dataset needs a backup first. */
function planWitness(view: ClusterView): FailoverAction | null {
  const witness = view.servers
    .filter(isLive)
    .filter(
      ({ status, attempts }) =>
        status.role === "fenced" && !status.isLoading && attempts.retryAtMs <= view.nowMs,
    )
    .find((server) => server !== view.primary && isPromotable(view, server.addr) && !hasBackup(view, server));
  if (witness?.attempts.isBackingUp === true) return wait("backingUp");
  return witness === undefined || backupLimitReason(view, witness) !== null
    ? null
    : { kind: "backUp", addr: witness.addr };
}

/** Detaches the writers' other replicas too, so that none of them confirms a write that the target lacks. */
function planExpiry(
  view: ClusterView,
  { addr: next, reason }: PrimaryChoice,
  { writers, detach: needed, untilMs }: Extract<Blocked, { kind: "expiring" }>,
): FailoverAction {
  const attached = view.servers
    .filter(isLive)
    .filter(
      ({ addr, status }) => needed.includes(addr) || writers.some((each) => each.addr === status.source),
    )
    .filter(
      ({ addr, status, isForeign }) =>
        !status.isLoading && (!isForeign || addr === next || needed.includes(addr)),
    );
  const refusing = attached.filter(({ attempts }) => view.nowMs < attempts.retryAtMs);
  const obstacle = refusing.find(({ addr }) => untilMs === Infinity && needed.includes(addr))?.attempts;
  if (obstacle?.problem != null) return wait("backingOff", obstacle.problem, obstacle.retryAtMs);
  const detach = attached.filter((server) => !refusing.includes(server)).map(({ addr }) => addr);
  // A silent agent may only be stalled. If it returns with a working primary, the failover is cancelled.
  const revoke = writers.filter(({ isReporting }) => isReporting).map(({ addr }) => addr);
  return { kind: "expireLeases", next, reason, revoke, detach, untilMs };
}
