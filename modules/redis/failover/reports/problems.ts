/** What `duckctl status` shows when failover needs the operator. No hint here may lead to split brain. */
import { ClusterduckError } from "../../../../common/errors.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { andList } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import { formatUtcTime } from "../../../../common/text/time-format.js";
import type { BackupProgress } from "../../../../common/model/redis/backup.js";
import { formatBytes } from "../../../../common/text/format-bytes.js";
import { divergedBytes } from "../../safety/history.js";
import { knownLossBytes } from "../plan/shortfall.js";
import { positionOf } from "../datasets/lineage.js";
import { isHeldByOperator, isServing } from "../plan/primary-health.js";
import { rankCandidates } from "../plan/succession.js";
import { isForeignPrimary, isLive, wait } from "../view.js";
import type {
  ClusterView,
  FailoverProblem,
  FailoverWait,
  LiveServer,
  ProbeFailure,
  ServerView,
} from "../view.js";

export const STOP_SENTINELS_HINT =
  "Move the Sentinels' clients first. Then stop each Sentinel, or run SENTINEL REMOVE on it";

/** Asks the operator to choose a primary. The problem lists each candidate and the data it would lose. */
export function waitForOperator(view: ClusterView, situation: string): FailoverWait {
  const { name, primary } = view;
  const options = rankCandidates(view, ({ server }) => !server.status.isLoading);
  const described = options.map(({ server, ineligibility }) => {
    const reason = server === primary ? null : ineligibility;
    return `${server.addr} ${reason === null ? "" : `${reason}, and `}${describeLoss(view, server)}`;
  });
  const ways = waysToKeepData(view);
  const keep = ways.join(". ") || "If another server or a backup has the missing writes, add or restore it";
  const hint =
    options.length === 0
      ? ["Failover waits for a server that it can promote", ...ways].join(". ")
      : `${keep}. Or choose a node and accept its loss: duckctl nodes promote ${name} ADDR`;
  return wait("blocked", { message: [situation, ...described].join(". "), hint });
}

/**
 * What brings back the servers that the leader cannot use. One that only fails to respond may hold writes in its memory
 * alone, so it must not be restarted lightly. `identityProblems` covers the other failures.
 */
function waysToKeepData({ servers }: ClusterView): readonly string[] {
  const remedy = (kinds: readonly ProbeFailure["kind"][], text: (addrs: string) => string): string[] => {
    const failed = servers.filter(
      (server) => !isLive(server) && kinds.includes(server.failure?.kind ?? "silent"),
    );
    return failed.length === 0 ? [] : [text(andList(failed.map(({ addr }) => addr)))];
  };
  return [
    ...remedy(
      ["refused"],
      (addrs) => `Restart ${addrs} if Redis has exited there, to recover what was saved to disk`,
    ),
    ...remedy(
      ["silent", "busy"],
      (addrs) =>
        `Restore the connection to ${addrs}, or wait for a response: a restart loses what is not saved to disk`,
    ),
    ...remedy(
      ["rejected"],
      (addrs) =>
        `Let the health check log in to ${addrs}: correct the password, the ACL, or what its error names`,
    ),
  ];
}

function describeLoss(view: ClusterView, { status }: LiveServer): string {
  const { evidence } = view;
  const has = `has ${counted(status.keys, "key")}`;
  if (evidence === undefined) return has;
  const { lastSeen } = evidence;
  const keys = `${has} (the primary had ${lastSeen === undefined ? "about " : ""}${evidence.keys})`;
  if (positionOf(view, status) === null || lastSeen === undefined)
    return `${keys}; the data loss from promoting it is unknown`;
  const bytes = knownLossBytes(view, status);
  return bytes === 0 ? keys : `${keys}; promoting it loses at least ${counted(bytes, "byte")} of writes`;
}

/**
 * The leader's own finding that no server accepts writes, whatever it is doing about that.
 * @param view Null until this leader has examined the servers.
 */
export function outageProblems(name: string, view: ClusterView | null): readonly FailoverProblem[] {
  const hint = `Wait a few seconds. If this lasts, see what the health checks report: duckctl nodes list ${name}`;
  if (view === null)
    return [
      { severity: "warning", isFallback: true, message: "The leader has not examined the servers yet", hint },
    ];
  const { primary, nowMs } = view;
  if (primary?.status?.isShuttingDown === true) {
    const message = `The primary ${primary.addr} is shutting down, and holds back writes while it waits for its replicas`;
    return [{ isFallback: true, message, hint }];
  }
  if (primary === undefined || isHeldByOperator(view, primary)) return [];
  const silenceMs = nowMs - (primary.writableMs ?? -Infinity);
  if (isServing(view, primary) || (primary.isolation === undefined && silenceMs < TIMING.absentMs)) {
    const message = doubtAbout(primary, nowMs);
    return message === null ? [] : [{ severity: "warning", isFallback: true, message, hint }];
  }
  if (primary.status?.role === "fenced") return [{ isFallback: true, ...fencedPrimary(name, primary.addr) }];
  // A server that rejects only clusterduck's login may still serve its clients.
  const message =
    primary.failure === null
      ? `The primary ${primary.addr} accepts no writes`
      : `The leader cannot confirm that the primary ${primary.addr} accepts writes: ${primary.failure.message}`;
  return [{ isFallback: true, message, hint }];
}

/** Why clients may be unable to use a primary that has just worked for the leader or its agent. */
function doubtAbout(
  { addr, status, probedMs, isRecovering, mayBeIsolated }: ServerView,
  nowMs: number,
): string | null {
  if (
    mayBeIsolated === true &&
    (status === null || (status.role === "primary" && status.activeReplicas === 0))
  )
    return `No replica or coordinator has shown yet that other hosts reach the primary ${addr}`;
  return isRecovering === true || (status === null && nowMs - probedMs >= TIMING.absentMs)
    ? `The primary ${addr} has failed to respond to the leader in the last seconds, so writes may still fail`
    : null;
}

/** The leader is locked out of the primary or of every replica. The agents' health checks may pass all the while. */
export function leaderLoginProblems({ name, servers, primary }: ClusterView): readonly FailoverProblem[] {
  const failing = servers.filter(({ failure }) => failure?.isLogin === true);
  const hasReplica = servers.some((server) => server !== primary && isLive(server));
  if (failing.length === 0 || (hasReplica && primary?.failure?.isLogin !== true)) return [];
  return [
    {
      message: `The leader cannot log in to ${andList(failing.map(({ addr }) => addr))}, so automatic failover may not work: ${failing[0]?.failure?.message}`,
      hint: `Give the coordinators a password and TLS settings that every server accepts, in the health check or the files that it names. For details: duckctl failovers check ${name}`,
    },
  ];
}

export function fencedPrimary(name: string, addr: string): FailoverProblem {
  return {
    message: `The primary ${addr} is fenced and rejects writes`,
    hint: `If this lasts, check that the primary's agent runs and reaches the coordinators. For details: duckctl explain ${name}`,
  };
}

/** @param presumedDeadAtMs When failover goes ahead nevertheless. */
export function unfencedWriter(
  view: ClusterView,
  addr: string,
  next: string,
  presumedDeadAtMs = Infinity,
): FailoverProblem {
  const { wallMs, nowMs } = view;
  const outlook =
    presumedDeadAtMs === Infinity
      ? ""
      : `. Its connections have ended, so it is presumed dead at ${formatUtcTime(wallMs + presumedDeadAtMs - nowMs, wallMs)} (presume_dead_after)`;
  return {
    message: `${addr} may still accept writes, and no agent can fence it. Promoting another node now could create two primaries${outlook}`,
    hint: forceHint(view, addr, next),
  };
}

export function unwatchedTarget(view: ClusterView, addr: string, next: string): FailoverProblem {
  return {
    message: `${addr} may still accept writes, and its agent would not notice a promotion of ${next}, which was not a watched replica when ${addr} was last seen`,
    hint: forceHint(view, addr, next),
  };
}

export function fencedWhilePaused({ name }: ClusterView, { addr }: ServerView): FailoverProblem {
  return {
    message: `The primary ${addr} is fenced, and stays so because automatic failover is off`,
    hint: `Let it accept writes again: duckctl nodes promote ${name} ${addr}`,
  };
}

function forceHint({ name }: ClusterView, writer: string, next: string): string {
  return `Restore the connection to ${writer} and its agent. Or give up the writes that ${next} has not received: stop Redis on ${writer} or power off its host. Only then run: duckctl nodes promote ${name} ${next} --force`;
}

/** The problem of a diverged server without a backup. `reason` says why there is no backup. */
export function divergedDataset(
  { name, evidence, primary }: ClusterView,
  { addr, status }: LiveServer,
  reason: string,
): FailoverProblem {
  const bytes = divergedBytes(evidence, status);
  const holds = bytes === null ? "may hold writes" : `holds ${counted(bytes, "byte")} of writes`;
  return {
    message: `${addr} stays fenced because it ${holds} that ${primary?.addr} lacks, and its dataset was not backed up: ${reason}`,
    hint: `Fix that cause, and the backup is retried: immediately if you change failover_policy, for example to raise a limit. Or save the data with BGSAVE, copy the file, and discard it: duckctl nodes resync ${name} ${addr}`,
  };
}

/** The problem of an action that has just failed. Its cause is not checked again until the retry, so the message says when. */
export function failedAttempt(problem: FailoverProblem, wallMs: number, retryInMs: number): FailoverProblem {
  const [last, next] = [formatUtcTime(wallMs, wallMs), formatUtcTime(wallMs + retryInMs, wallMs)];
  return { ...problem, message: `${problem.message} (last attempt at ${last}, next at ${next})` };
}

/** @param host Where the backup runs, such as "agent a1". */
export function backupInProgress(
  { name }: ClusterView,
  { addr, status }: LiveServer,
  { phase, keys, bytes }: BackupProgress,
  host: string,
): FailoverProblem {
  const read = `${keys} of ${counted(status.keys, "key")}`;
  const activity = {
    queued: `its backup waits to start on ${host}`,
    comparing: `${host} compares it with the primary, to see whether it needs a backup: ${read}`,
    saving: `${host} saves a backup of its dataset: ${read}, ${formatBytes(bytes)}`,
  }[phase];
  return {
    severity: "warning",
    message: `${addr} is fenced while ${activity}`,
    hint: `Wait: it becomes a replica afterwards. Or discard its dataset without a backup: duckctl nodes resync ${name} ${addr}`,
  };
}

export function foreignDataset(
  { name, servers }: ClusterView,
  { addr, status }: LiveServer,
  primary: LiveServer,
): FailoverProblem {
  const remove = (node: string): string => `duckctl nodes remove ${name} ${node}`;
  // The primary goes last, because its removal would switch over to a replica.
  const members = [...servers.filter((server) => server !== primary && !isForeignPrimary(server)), primary];
  return {
    message: `${addr} joined with ${counted(status.keys, "key")} of its own, which a sync from ${primary.addr} would erase. It stays unchanged and out of rotation`,
    hint:
      primary.status.keys === 0
        ? `${primary.addr} has no keys, so removing it loses none. If ${addr} should be the primary, remove the other nodes in this order, and add them again later: ${members.map((server) => remove(server.addr)).join("; ")}`
        : `To keep the keys, remove it from the cluster: ${remove(addr)}. To discard the keys: duckctl nodes resync ${name} ${addr}`,
  };
}

export function failoverConflict(message: string, hint?: string): ClusterduckError {
  return new ClusterduckError("CONFLICT", message, { hint });
}
