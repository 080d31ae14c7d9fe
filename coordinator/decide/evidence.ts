/** Weighs one observer's last word on one check: does it count now, and what does it say? */
import { ABSTAIN_LEVEL, freshnessMs, timeoutFactor } from "../../common/model/assignment.js";
import type { CheckConfig } from "../../common/config/model.js";
import type { BallotEvidence } from "../../common/model/decision.js";
import type { NodeRole } from "../../common/model/node.js";
import { isSilence } from "../../common/model/observation.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { CheckMemory, ObserverMemory } from "./knowledge.js";

/** Where an observer stands: beside the node, on another host, or in this coordinator. */
export type Role = "local" | "own" | "peer";

export type Standing =
  /** Passed at least `rise` times in a row. */
  | "passing"
  /** Alive but not for every use, at least `fall` times in a row. */
  | "degraded"
  /** Answers, but not yet often enough to say more. */
  | "settling"
  /** Failed, but fewer than `fall` times in a row. */
  | "faltering"
  /** Failed at least `fall` times in a row. */
  | "failing"
  /** Does not count: the observer could not judge. */
  | "inconclusive"
  /** Does not count: too old. */
  | "stale"
  /** Does not count: from before the observer restarted. */
  | "unverified"
  /** Does not count: it heard nothing, and doubts that it hears anybody. */
  | "abstaining"
  /** Does not count: the observer is away. */
  | "disconnected";

export type Evidence = {
  readonly observer: string;
  readonly role: Role;
  readonly check: CheckConfig;
  readonly memory: CheckMemory;
  readonly standing: Standing;
  /** Milliseconds since the check ended. */
  readonly ageMs: number;
  /** The next word should have come by now: holds what is, but no longer contradicts others. */
  readonly isOverdue: boolean;
  /** Silence that a busy observer hears: it counts, but not against an answer that another one got. */
  readonly isWeak: boolean;
};

/** When the next word must have arrived: one missed turn is forgiven. */
export function overdueMs(check: CheckConfig, doubtLevel: number): number {
  return (2 * check.everyMs + check.timeoutMs) * timeoutFactor(doubtLevel);
}

export function weigh(
  seen: { readonly observer: string; readonly role: Role; readonly memory: CheckMemory },
  check: CheckConfig,
  observer: ObserverMemory,
  nowMs: number,
): Evidence {
  const ageMs = Math.max(0, nowMs - seen.memory.report.takenAtMs);
  const isFresh = ageMs <= freshnessMs(check, observer.doubtLevel);
  return {
    // Field by field: this runs for every word on every node, and copying an object whole costs several times as much.
    observer: seen.observer,
    role: seen.role,
    memory: seen.memory,
    check,
    ageMs,
    standing: standingOf(seen.memory, check, observer, isFresh),
    isOverdue: ageMs > overdueMs(check, observer.doubtLevel),
    isWeak: observer.doubtLevel > 0 && isSilence(seen.memory.report.observation),
  };
}

/** Whether it counts at all. */
export function isCounted(evidence: Evidence): boolean {
  return isAnswering(evidence) || evidence.standing === "faltering" || evidence.standing === "failing";
}

export function isAnswering(evidence: Evidence): boolean {
  const { standing } = evidence;
  return standing === "passing" || standing === "degraded" || standing === "settling";
}

/** Refused connections in a row, at least 100 ms apart, that make one observer's word strong. */
const REFUSALS_NEEDED = 2;

export function isRefused(evidence: Evidence): boolean {
  return isCounted(evidence) && evidence.memory.report.refusals >= REFUSALS_NEEDED;
}

/** The evidence as it is kept in the log. */
export function toBallotEvidence(evidence: Evidence): BallotEvidence {
  const { report, exitedAtMs } = evidence.memory;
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
    isAbstaining: evidence.standing === "abstaining" || observation.outcome === "inconclusive",
  };
}

function standingOf(
  memory: CheckMemory,
  check: CheckConfig,
  observer: ObserverMemory,
  isFresh: boolean,
): Standing {
  if (!memory.isVerified) return "unverified";
  if (!isFresh) return "stale";
  if (observer.doubtLevel >= ABSTAIN_LEVEL && isSilence(memory.report.observation)) return "abstaining";
  if (!observer.isConnected) return "disconnected";
  switch (memory.report.observation.outcome) {
    case "inconclusive":
      return "inconclusive";
    case "failed":
      return memory.report.consecutive >= check.fall ? "failing" : "faltering";
    case "degraded":
      return memory.sameOutcome >= check.fall ? "degraded" : "settling";
    case "passed":
      return memory.sameOutcome >= check.rise ? "passing" : "settling";
  }
}

/** Words of observers that are away, or were asked to look no longer: nobody takes them back. */
const PAST: ReadonlySet<Standing> = new Set(["stale", "unverified", "disconnected"]);

/** What is seen now; where nobody looks, what was seen last. */
export function latestSeen(evidence: readonly Evidence[]): readonly Evidence[] {
  const seen = evidence.filter(({ standing }) => !PAST.has(standing));
  return seen.length > 0 ? seen : evidence;
}

const ROLES: readonly Role[] = ["local", "own", "peer"];

/** Nearest observers first. */
export function nearestFirst(evidence: readonly Evidence[]): readonly Evidence[] {
  return [...evidence].sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role));
}

/**
 * What the service says that it is, and why it serves none of what a check asks for though it is well (empty: it
 * does). Of each check the nearest observer is believed; `info` asks for the role, others only meet it.
 */
export function roleOf(evidence: readonly Evidence[]): { role: NodeRole | null; standby: string } {
  const byCheck = new Map<string, Evidence>();
  for (const each of nearestFirst(latestSeen(evidence))) {
    if (each.memory.facts["role"] !== undefined && !byCheck.has(each.check.id))
      byCheck.set(each.check.id, each);
  }
  const told = [...byCheck.values()];
  const role = (told.find(({ check }) => check.type === "info") ?? told[0])?.memory.facts["role"];
  const standby = told.map(({ memory }) => memory.facts["standby"] ?? "").find((why) => why !== "") ?? "";
  return { role: role === "primary" || role === "replica" ? role : null, standby };
}

/**
 * Where the node's name leads: to where it was, while it answers there, so that a name with several addresses stays with
 * one. Hosts often have their own names in a file, with a loopback address that leads nobody else there: that counts
 * only where nobody knows better.
 */
export function placeOf(evidence: readonly Evidence[], known: string | undefined): string | undefined {
  const told = nearestFirst(evidence)
    .filter(isAnswering)
    .flatMap(({ memory }) => memory.facts["ip"] ?? []);
  const elsewhere = told.filter((ip) => !isLoopbackHost(ip));
  const places = elsewhere.length > 0 ? elsewhere : told;
  return known !== undefined && places.includes(known) ? known : (places[0] ?? known);
}
