/**
 * One coordinator's verdict on one check of one node. It combines the local agent (`local`), the coordinator's probe
 * (`own`) and agents on other hosts (`peers`).
 */
import { isRoleCheck } from "../../common/config/cluster-types.js";
import { formatCause } from "../../common/display/cause-text.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import { hasRejectedCredentials } from "../../common/model/observation.js";
import { counted } from "../../common/text/plural.js";
import {
  FOREIGN_PROCESS_RULE,
  describeBusyTimeout,
  describePatience,
} from "../cluster-types/verdict-rules.js";
import type { VerdictRules } from "../cluster-types/verdict-rules.js";
import { isResponding, isCounted, isUnanswered } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";
import { hasResponded } from "../evidence/report-store.js";

/** `hold`: mixed or too little evidence. `silent`: no report counts. `inconclusive`: no observer can run the check. */
export type CheckState = "healthy" | "degraded" | "down" | "hold" | "silent" | "inconclusive";

export type CheckVerdict = {
  readonly check: string;
  readonly state: CheckState;
  /** Explains to operators which rule applied. */
  readonly rule: string;
  /** The failure that an observer reported, or empty if there is none. */
  readonly cause: string;
  /** A probe by this coordinator would add useful evidence. */
  readonly isProbeWanted: boolean;
};

export type CheckVerdictContext = {
  /** The node's local agent is connected, is not abstaining, and is expected to report. */
  readonly isLocalExpected: boolean;
  /** The number of coordinators. A single one waits for the local agent to confirm its probe. */
  readonly memberCount: number;
  readonly mayProbe: boolean;
  readonly rules: VerdictRules;
};

/** Observations from two hosts count as ordered only if they are at least this far apart. */
const ORDER_SLACK_MS = 20;

/** Remote agents that must agree on a failure when there is no coordinator probe. */
const AGREEING_PEERS_MIN = 2;

export function evaluateCheck(
  check: CheckConfig,
  evidence: readonly Evidence[],
  context: CheckVerdictContext,
): CheckVerdict {
  const input = inputOf(check, evidence, context);
  const { local, own, peers } = input;
  if (local === null && own === null && peers.length === 0) return evaluateWithoutReports(input);
  if (own?.isForeign === true) return down(input, FOREIGN_PROCESS_RULE, own);
  const busy = evaluateBusy(input);
  if (busy !== null) return busy;
  // An overdue report from the local agent holds the current state, unless a coordinator probe can replace it.
  if (local === null || (local.isOverdue && own !== null)) return evaluateRemote(input);
  if (local.isOverdue) return hold(input, `the report from agent ${local.observer} is overdue`, true);
  if (local.status === "failing") return evaluateLocalFailure(input, local);
  if (local.status === "suspect") return hold(input, `agent ${local.observer}: ${streakText(local)}`, true);
  return evaluateLocalPass(input, local);
}

type CheckInput = {
  readonly check: CheckConfig;
  readonly evidence: readonly Evidence[];
  readonly local: Evidence | null;
  readonly own: Evidence | null;
  readonly peers: readonly Evidence[];
  readonly failingPeers: readonly Evidence[];
  readonly isOwnPossible: boolean;
  readonly context: CheckVerdictContext;
};

function inputOf(
  check: CheckConfig,
  evidence: readonly Evidence[],
  context: CheckVerdictContext,
): CheckInput {
  const usable = evidence.filter(isCounted);
  const valid = usable.some(isResponding) ? usable.filter((each) => !each.isWeak) : usable;
  const ownEvidence = evidence.find((each) => each.role === "own");
  return {
    check,
    evidence,
    local: valid.find((each) => each.role === "local") ?? null,
    own: valid.find((each) => each.role === "own") ?? null,
    peers: valid.filter((each) => each.role === "peer"),
    failingPeers: valid.filter((each) => each.role === "peer" && each.status === "failing"),
    isOwnPossible: context.mayProbe && ownEvidence?.status !== "inconclusive",
    context,
  };
}

/** No report counts. If no available observer can run the check, it is left out of the node's verdict. */
function evaluateWithoutReports(input: CheckInput): CheckVerdict {
  const inconclusive = input.evidence.filter((each) => each.status === "inconclusive");
  const [first] = inconclusive;
  const isLocalUnable = inconclusive.some((each) => each.role === "local") || !input.context.isLocalExpected;
  if (first !== undefined && isLocalUnable && !input.isOwnPossible) {
    return verdict(input, "inconclusive", explainInconclusive(first), first, false);
  }
  const [last] = [...input.evidence].sort((a, b) => a.ageMs - b.ageMs);
  const observer = last?.role === "own" ? "the coordinator probe" : `agent ${last?.observer}`;
  const rule = last === undefined ? "not checked yet" : `${observer} ${explainIgnored(last)}`;
  return verdict(input, "silent", rule, first ?? null, true);
}

function explainInconclusive(evidence: Evidence): string {
  const { observation } = evidence.history.report;
  // A `tcp` check has no credentials.
  return observation.outcome === "inconclusive" &&
    evidence.check.type !== "tcp" &&
    hasRejectedCredentials(observation)
    ? `the server rejected the credentials of the check (${observation.detail}); correct \`password\` or the user's permissions`
    : `the check is inconclusive for every observer: ${formatCause(describeProblem(evidence))}`;
}

/** Explains why an observer's last report does not count. */
function explainIgnored(last: Evidence): string {
  const summary = `last result: ${streakText(last)}`;
  switch (last.status) {
    case "inconclusive":
      return `has an inconclusive result: ${formatCause(describeProblem(last))}`;
    case "abstaining":
      return "gets no response, but may be isolated itself";
    case "disconnected":
      return `is disconnected; ${summary}`;
    case "unverified":
      return `has restarted and not checked the node yet; ${summary}`;
    default:
      return `has stopped reporting this check; ${summary}`;
  }
}

/**
 * A busy server is degraded until the busy timeout, then down. Only the local agent can see the process, so its report
 * outweighs remote timeouts. Null if the server is not busy or the other rules apply.
 */
function evaluateBusy(input: CheckInput): CheckVerdict | null {
  const { local, own, context } = input;
  const nearest = local === null || local.isOverdue ? own : local;
  if (nearest === null || nearest.history.busySinceMs === null) return null;
  const observer = nearest === local ? `agent ${nearest.observer}` : "coordinator probe";
  if (nearest.history.report.takenAtMs - nearest.history.busySinceMs > context.rules.busyTimeoutMs)
    return down(input, `${observer}: ${describeBusyTimeout(context.rules)}`, nearest);
  if (nearest !== local) return null;
  const rule = `${observer}: ${streakText(nearest)}`;
  return nearest.status === "degraded"
    ? verdict(input, "degraded", rule, nearest, false)
    : hold(input, rule, false);
}

function evaluateLocalFailure(input: CheckInput, local: Evidence): CheckVerdict {
  const { own, peers, failingPeers: failing, check } = input;
  const failure = `agent ${local.observer}: ${streakText(local)}`;
  const wait = (seen: number): CheckVerdict => {
    const progress = `${seen} of ${counted(check.fall, "failure")}`;
    return hold(input, `${failure}; waiting for the coordinator probe (${progress})`, true, local);
  };
  if (own === null || predates(own, local)) {
    if (failing.length >= AGREEING_PEERS_MIN && failing.length * 2 > peers.length) {
      return down(
        input,
        `${failure}; the check also fails on ${failing.length} of ${peers.length} other agents`,
        local,
      );
    }
    if (!input.isOwnPossible) return down(input, `${failure}; no other observer can run this check`, local);
    return wait(0);
  }
  switch (own.status) {
    case "failing":
      if (failing.length * 2 < peers.length) {
        return hold(input, `${failure}, but most other agents disagree`, true, local);
      }
      return down(input, `${failure}; coordinator probe: ${streakText(own)}`, local);
    case "suspect":
      return wait(own.history.report.consecutive);
    case "settling":
      return hold(input, `${failure}; coordinator probe: ${streakText(own)}`, true, local);
    default: {
      const rule = `${failure}, but the coordinator probe passes`;
      if (predates(local, own))
        return hold(input, `${rule}; waiting for the agent's next report`, true, local);
      return verdict(input, "degraded", rule, local, true);
    }
  }
}

function evaluateLocalPass(input: CheckInput, local: Evidence): CheckVerdict {
  const { own, peers } = input;
  const summary = `agent ${local.observer}: ${streakText(local)}`;
  if (own?.status === "failing") {
    if (predates(own, local)) {
      return hold(input, `${summary}; the coordinator probe failed earlier and is being repeated`, true, own);
    }
    const rule = `${summary}, but the coordinator probe ${streakText(own)}`;
    if (predates(local, own)) return hold(input, `${rule}; waiting for the agent's next report`, true, own);
    const isConfirmed = input.failingPeers.length * 2 >= peers.length;
    if (isConfirmed) return verdict(input, "degraded", `unreachable: ${rule}`, own, true);
  }
  if (own?.status === "suspect" && !predates(own, local)) {
    return hold(input, `${summary}; coordinator probe: ${streakText(own)}`, true, own);
  }
  if (local.status === "settling") return hold(input, summary, false);
  return passed(input, summary, local, false);
}

/** There is no usable report from a local agent, which by itself is no evidence against the service. */
function evaluateRemote(input: CheckInput): CheckVerdict {
  const { own, peers, failingPeers: failing, context } = input;
  if (own === null) {
    const failure = failing[0] ?? null;
    if (failing.length >= AGREEING_PEERS_MIN && failing.length * 2 > peers.length)
      return down(input, `the check fails on ${failing.length} of ${peers.length} remote agents`, failure);
    return hold(input, "only remote agents have checked the node, and too few to decide", true, failure);
  }
  const summary = `coordinator probe: ${streakText(own)}`;
  switch (own.status) {
    case "failing": {
      if (failing.length * 2 < peers.length)
        return hold(input, `${summary}, but most remote agents disagree`, true, own);
      const isAlone = context.memberCount === 1 && failing.length === 0 && context.isLocalExpected;
      if (isAlone) return hold(input, `${summary}; waiting for the local agent`, true, own);
      return down(input, summary, own);
    }
    case "suspect":
      return hold(input, summary, true, own);
    case "settling":
      return hold(input, summary, needsRoleProbe(input));
    default:
      return passed(input, summary, own, needsRoleProbe(input));
  }
}

/** If the local agent cannot run a role check, a pause between probes would leave a demotion unnoticed. */
function needsRoleProbe({ check, evidence }: CheckInput): boolean {
  return (
    isRoleCheck(check) && evidence.some(({ role, status }) => role === "local" && status === "inconclusive")
  );
}

/** Whether `evidence` predates the current run of equal results of `other`, and so does not contradict it. */
function predates(evidence: Evidence, other: Evidence): boolean {
  return evidence.history.report.takenAtMs < other.history.sinceMs + ORDER_SLACK_MS;
}

/** "failed 3 times in a row" or "failed once (threshold 3)". Names no node state, as operators grep for those. */
export function streakText(evidence: Evidence): string {
  const { outcome } = evidence.history.report.observation;
  const needed = outcome === "passed" ? evidence.check.rise : evidence.check.fall;
  const streak = outcome === "failed" ? evidence.history.report.consecutive : evidence.history.sameOutcome;
  const text = `${outcome} ${streak === 1 ? "once" : `${streak} times in a row`}`;
  if (streak >= needed || outcome === "inconclusive") return text;
  return `${text} (threshold ${needed})`;
}

/** For example "basic: refused (connect ECONNREFUSED)". Empty if the check passed. */
export function describeProblem(evidence: Evidence): string {
  const { observation } = evidence.history.report;
  if (observation.outcome === "passed") return "";
  return `${evidence.check.id}: ${observation.reason}${observation.detail === "" ? "" : ` (${observation.detail})`}`;
}

function down(input: CheckInput, rule: string, failure: Evidence | null): CheckVerdict {
  const { rules } = input.context;
  const isSilent = failure !== null && isUnanswered(failure.history.report.observation);
  if (!isSilent || silenceMs(input, failure) >= rules.patienceMs)
    return verdict(input, "down", rule, failure, true);
  return verdict(input, "degraded", `${rule}; ${describePatience(rules)}`, failure, true);
}

/** The time since the first check of `failure`'s streak began, or since a later response to any observer. */
function silenceMs({ evidence }: CheckInput, { ageMs, history: { report, sinceMs } }: Evidence): number {
  const responses = evidence.filter(({ history }) => hasResponded(history.report));
  const failingMs = ageMs + Math.max(0, report.takenAtMs - sinceMs) + report.observation.latencyMs;
  return Math.min(failingMs, ...responses.map((each) => each.ageMs));
}

function passed(input: CheckInput, rule: string, evidence: Evidence, isProbeWanted: boolean): CheckVerdict {
  return evidence.status === "degraded"
    ? verdict(input, "degraded", rule, evidence, isProbeWanted)
    : verdict(input, "healthy", rule, null, isProbeWanted);
}

function hold(
  input: CheckInput,
  rule: string,
  isProbeWanted: boolean,
  failure: Evidence | null = null,
): CheckVerdict {
  return verdict(input, "hold", rule, failure, isProbeWanted);
}

function verdict(
  input: CheckInput,
  state: CheckState,
  rule: string,
  failure: Evidence | null,
  isProbeWanted: boolean,
): CheckVerdict {
  const shouldProbe = isProbeWanted && input.isOwnPossible;
  const cause =
    failure === null || (isResponding(failure) && failure.status !== "degraded" && state !== "down")
      ? ""
      : describeProblem(failure);
  return { check: input.check.id, state, rule, cause, isProbeWanted: shouldProbe };
}
