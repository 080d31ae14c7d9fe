/** The problems of leadership, of individual coordinators and of their store. */
import { majorityOf } from "../../../../common/model/majority.js";
import { counted } from "../../../../common/text/plural.js";
import { quorumStatusOf } from "../../../members/health/tier-health.js";
import type { MemberHealth, ObservedProblem } from "../../../members/health/tier-health.js";
import type { ControlContext, Problem } from "../../context.js";
import { sinceField } from "../since-field.js";
import { unavailableCoordinatorsOf } from "../headline-input.js";

/** With etcd as the store, one coordinator can be the leader, but too few coordinators vote on node states. */
const NO_MAJORITY = {
  severity: "error",
  consequence: "Failed nodes stay in rotation, unless their cluster's quorum is less than a majority",
} as const;

export function leadershipProblems({ log, tier, clock }: ControlContext): Problem[] {
  const subject = "coordinators";
  if (log.leadership().leaderId === null) {
    return [{ severity: "error", subject, ...tier.noLeaderReport(), ...sinceField(tier.knownAtMs()) }];
  }
  const members = tier.members();
  const missing = tier.missingSummary();
  const voters = members.filter(({ role }) => role === "voter");
  const tolerated = voters.length - majorityOf(voters.length);
  const lost = voters.filter(({ state }) => state === "missing");
  const absent = members.filter(({ state }) => state === "missing");
  const problems: Problem[] = [];
  if (missing !== "") {
    const remaining = tolerated - lost.length;
    const lacksVotingQuorum = remaining < 0 && log.status().storeSilentMs !== undefined;
    const consequence =
      remaining <= 0
        ? "If one more coordinator fails, quorum is lost"
        : `The coordinators tolerate ${counted(remaining, "more failure")}`;
    const since = sinceField(
      Math.min(...unavailableCoordinatorsOf(members, clock.wallMs()).map(({ sinceMs }) => sinceMs)),
    );
    problems.push({
      severity: "warning",
      subject,
      message: missing,
      hint: missingHint(absent),
      consequence,
      ...since,
      ...(lacksVotingQuorum ? NO_MAJORITY : {}),
    });
  }
  if (voters.length > 0 && voters.length % 2 === 0) {
    const message = `${voters.length} voting coordinators tolerate no more failures than ${voters.length - 1}`;
    problems.push({
      severity: "warning",
      subject,
      message,
      hint: "Add a coordinator with the command that this prints: duckctl coordinators add NEW_ID. Or remove one permanently: duckctl coordinators remove ID",
    });
  }
  return problems;
}

function missingHint(missing: readonly MemberHealth[]): string {
  // A coordinator that reports a fault or is rejected has its own problem, with the hint for that cause.
  const silent = missing
    .filter(({ trouble, problem }) => (trouble ?? problem) === undefined)
    .map(({ id }) => id);
  if (silent.length === 0)
    return `Fix the problem that is reported for ${missing.map(({ id }) => id).join(", ")}`;
  const id = silent.length === 1 ? silent[0] : "ID";
  return `Start duck-coordinator on the host of ${silent.join(", ")}, or repair its network. Only if the host is gone, remove the coordinator permanently: duckctl coordinators remove ${id}`;
}

/** A peer from another installation is an error: both would update proxies. */
export function refusedPeerProblems({ log }: ControlContext): ObservedProblem[] {
  return (log.status().refusedPeers ?? []).map(({ id, problem }) => ({
    severity: "error",
    subject: `coordinator ${id}`,
    ...problem,
  }));
}

/** Problems of individual coordinators. */
export function memberProblems({ log, tier }: ControlContext): Problem[] {
  const all = tier.members();
  const { isLeader, leaderId } = log.leadership();
  const { answering, needed } = quorumStatusOf(all);
  // Only the leader is in contact with all coordinators.
  const isQuorumLost = isLeader && answering < needed;
  const members = all.flatMap(({ id, isSelf, problem, trouble: fault, warning }): Problem[] => {
    const subject = `coordinator ${id}`;
    const reported: Problem[] = problem === undefined ? [] : [{ severity: "warning", subject, ...problem }];
    if (warning !== undefined) {
      const { message, hint, sinceMs } = warning;
      const consequence = "When the disk is full, the coordinator cannot commit changes";
      reported.push({ severity: "warning", subject, message, hint, consequence, ...sinceField(sinceMs) });
    }
    // If there is no leader, the no-leader report already includes this coordinator's fault.
    if (fault === undefined || (isSelf && leaderId === null)) return reported;
    const { message, hint, sinceMs } = fault;
    const severity = isQuorumLost || id === leaderId ? "error" : "warning";
    return [{ severity, subject, message, hint, ...sinceField(sinceMs) }, ...reported];
  });
  const store = (log.status().storeWarnings ?? []).map((warning): Problem => ({
    severity: "warning",
    subject: "etcd",
    ...warning,
  }));
  return [...members, ...store];
}
