/** Classifies one observer's latest report on one check: whether it still counts, and what it shows. */
import { ABSTAIN_LEVEL, freshnessMs, timeoutFactor } from "../../common/model/assignment.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { BallotEvidence } from "../../common/model/decision.js";
import { isSilence } from "../../common/model/observation.js";
import type { CheckReason, Observation } from "../../common/model/observation.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { CheckHistory, ObserverState } from "./report-store.js";

/** `local`: the agent on the node's host. `own`: this coordinator. `peer`: an agent on another host. */
export type ObserverRole = "local" | "own" | "peer";

export type EvidenceStatus =
  /** Passed at least `rise` times in a row. `rise` and `fall` are the check's thresholds. */
  | "passing"
  /** Degraded at least `fall` times in a row. */
  | "degraded"
  /** Passed or degraded, but fewer times in a row than the threshold. */
  | "settling"
  /** Failed, but fewer than `fall` times in a row. */
  | "suspect"
  /** Failed at least `fall` times in a row. */
  | "failing"
  /** Does not count: the observer could not evaluate the check. */
  | "inconclusive"
  /** Does not count: too old. */
  | "stale"
  /** Does not count: reported before the observer restarted. */
  | "unverified"
  /** Does not count: no response, but the observer may be isolated itself. */
  | "abstaining"
  /** Does not count: the observer is disconnected. */
  | "disconnected";

export type Evidence = {
  readonly observer: string;
  readonly role: ObserverRole;
  readonly check: CheckConfig;
  readonly history: CheckHistory;
  readonly status: EvidenceStatus;
  /** Time since the check produced this result. */
  readonly ageMs: number;
  /** The next report is late. This one still holds the current state, but does not outweigh newer evidence. */
  readonly isOverdue: boolean;
  /** A timeout or similar seen by an overloaded observer. Ignored if another observer gets a response. */
  readonly isWeak: boolean;
  /** The response came from another process than the node's, so it counts as a failure. */
  readonly isForeign?: true;
};

/** The age at which a report is overdue. One missed interval is tolerated. */
export function overdueMs(check: CheckConfig, overloadLevel: number): number {
  return (2 * check.everyMs + check.timeoutMs) * timeoutFactor(overloadLevel);
}

export function toEvidence(
  current: { readonly observer: string; readonly role: ObserverRole; readonly history: CheckHistory },
  check: CheckConfig,
  observer: ObserverState,
  nowMs: number,
): Evidence {
  const ageMs = Math.max(0, nowMs - current.history.report.takenAtMs);
  const isFresh = ageMs <= freshnessMs(check, observer.overloadLevel);
  return {
    // No object spread: this runs for every report on every node, and a spread costs several times as much.
    observer: current.observer,
    role: current.role,
    history: current.history,
    check,
    ageMs,
    status: statusOf(current.history, check, observer, isFresh),
    isOverdue: ageMs > overdueMs(check, observer.overloadLevel),
    isWeak: observer.overloadLevel > 0 && isSilence(current.history.report.observation),
  };
}

export function isCounted(evidence: Evidence): boolean {
  return isResponding(evidence) || evidence.status === "suspect" || evidence.status === "failing";
}

export function isResponding(evidence: Evidence): boolean {
  const { status } = evidence;
  return status === "passing" || status === "degraded" || status === "settling";
}

const UNANSWERED: ReadonlySet<CheckReason> = new Set([
  "timedOut",
  "unreachable",
  "refused",
  "reset",
  "closed",
  "dns",
]);

/** Whether the check failed without a response from the service, so that the network may be at fault. */
export function isUnanswered(observation: Observation): boolean {
  return observation.outcome === "failed" && UNANSWERED.has(observation.reason);
}

/** Consecutive refused connections, at least 100 ms apart, that count towards a conclusive failure. */
const REFUSALS_NEEDED = 2;

export function isRefused(evidence: Evidence): boolean {
  return isCounted(evidence) && evidence.history.report.refusals >= REFUSALS_NEEDED;
}

/** Converts evidence to the form that is stored in the replicated log. */
export function toBallotEvidence(evidence: Evidence): BallotEvidence {
  const { report, exitedAtMs } = evidence.history;
  const { observation } = report;
  const isPassed = observation.outcome === "passed";
  return {
    observer: evidence.observer,
    check: evidence.check.id,
    outcome: observation.outcome,
    reason: isPassed ? null : observation.reason,
    detail: isPassed ? "" : observation.detail,
    ageMs: Math.round(evidence.ageMs),
    latencyMs: observation.latencyMs,
    consecutive: report.consecutive,
    threshold: observation.outcome === "passed" ? evidence.check.rise : evidence.check.fall,
    isConclusive: exitedAtMs !== null || isRefused(evidence),
    isAbstaining: evidence.status === "abstaining" || observation.outcome === "inconclusive",
  };
}

function statusOf(
  history: CheckHistory,
  check: CheckConfig,
  observer: ObserverState,
  isFresh: boolean,
): EvidenceStatus {
  if (!history.isVerified) return "unverified";
  if (!isFresh) return "stale";
  if (observer.overloadLevel >= ABSTAIN_LEVEL && isSilence(history.report.observation)) return "abstaining";
  if (!observer.isConnected) return "disconnected";
  switch (history.report.observation.outcome) {
    case "inconclusive":
      return "inconclusive";
    case "failed":
      return history.report.consecutive >= check.fall ? "failing" : "suspect";
    case "degraded":
      return history.sameOutcome >= check.fall ? "degraded" : "settling";
    case "passed":
      return history.sameOutcome >= check.rise ? "passing" : "settling";
  }
}

/** Reports of observers that have disconnected or stopped checking. Nothing will update them. */
const OUTDATED: ReadonlySet<EvidenceStatus> = new Set(["stale", "unverified", "disconnected"]);

export function isCurrentReport({ status }: Evidence): boolean {
  return !OUTDATED.has(status);
}

/** The current evidence, or the outdated evidence if there is no other. */
export function currentEvidence(evidence: readonly Evidence[]): readonly Evidence[] {
  const current = evidence.filter(isCurrentReport);
  return current.length > 0 ? current : evidence;
}

const ROLES: readonly ObserverRole[] = ["local", "own", "peer"];

export function nearestFirst(evidence: readonly Evidence[]): readonly Evidence[] {
  return [...evidence].sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role));
}

/**
 * The IP address to use for a node that has a host name. Keeps `known` while it responds, so that a name with several
 * addresses does not flap. A loopback address is the last resort: /etc/hosts often maps a host's own name to one, which
 * is useless to other hosts.
 */
export function chooseNodeIp(evidence: readonly Evidence[], known: string | undefined): string | undefined {
  const reported = nearestFirst(evidence)
    .filter(isResponding)
    .flatMap(({ history }) => history.facts["ip"] ?? []);
  const routable = reported.filter((ip) => !isLoopbackHost(ip));
  const candidates = routable.length > 0 ? routable : reported;
  return known !== undefined && candidates.includes(known) ? known : (candidates[0] ?? known);
}
