import { ABSTAIN_LEVEL } from "../../../../common/model/assignment.js";
import type { Schedule } from "../../../../agent/checks/schedule.js";
import type { ObservedProblem } from "../../../members/health/tier-health.js";
import type { ControlContext, Problem } from "../../context.js";
import { balancerProblems, conflictProblems, rollbackProblems } from "./balancer-problems.js";
import { ownCertificateProblems, peerCertificateProblems } from "./certificate-problems.js";
import { drainProblems } from "./maintenance-problems.js";
import { mergeProblems } from "./merge-problems.js";
import { movedHostProblems } from "./moved-hosts.js";
import { nodeProblems, spareProblems } from "./node-problems.js";
import { requestProblems } from "./request-problems.js";
import { sinceField } from "../since-field.js";
import { uncheckableNodeProblems } from "./uncheckable-nodes.js";
import { unreportedProblems } from "./unobserved-problems.js";
import { sourceProblems } from "./source-problems.js";
import { agentProblems, pendingNodeProblems } from "./agent-problems.js";
import { leadershipProblems, memberProblems, refusedPeerProblems } from "./coordinator-problems.js";
import { resendProblems, runProblems } from "./trigger-problems.js";

/** Every problem that needs an operator's attention, errors first, each with a hint. */
export function statusProblemsOf(context: ControlContext): Problem[] {
  const problems = [
    ...leadershipProblems(context),
    ...memberProblems(context),
    ...fileProblems(context),
    ...uncheckableNodeProblems(context),
    ...nodeProblems(context),
    ...requestProblems(context),
    ...context.balancers.balancers().flatMap((status) => balancerProblems(status, context)),
    ...conflictProblems(context),
    ...rollbackProblems(context),
    ...agentProblems(context),
    ...unreportedProblems(context),
    ...movedHostProblems(context),
    ...drainProblems(context),
    ...pendingNodeProblems(context),
    ...sourceProblems(context),
    ...context.modules.running.flatMap((module) => module.problems?.(context) ?? []),
    ...spareProblems(context),
    ...runProblems(context),
    ...resendProblems(context),
    ...context.fleet
      .sessions()
      .flatMap(({ id, isConnected, selfDoubt }) =>
        isConnected ? overloadProblems(`agent ${id}`, selfDoubt) : [],
      ),
  ];
  return mergeProblems<Problem>(
    problems,
    observedProblemsOf(context),
    ...context.tier.members().map(({ observed = [] }) => observed),
    peerCertificateProblems(context),
  );
}

/** The problems that only this coordinator can see. A follower sends them to the leader with each heartbeat. */
export function observedProblemsOf(context: ControlContext): ObservedProblem[] {
  return [
    ...refusedPeerProblems(context),
    ...overloadProblems(`coordinator ${context.coordinatorId}`, context.schedule.selfDoubt()),
    ...ownCertificateProblems(context),
    ...context.modules.running.flatMap((module) => module.observedProblems?.() ?? []),
  ];
}

/** Reports configuration files that are not in effect, which would otherwise show only in the log of their host. */
function fileProblems({ fileTroubles, fleet, clock, replica }: ControlContext): Problem[] {
  const ofAgents = fleet
    .sessions()
    .filter(({ isConnected }) => isConnected)
    .map(({ id, fileTrouble }) => [`agent ${id}`, fileTrouble ?? null] as const);
  const ofCoordinators = [...fileTroubles()].map(([id, fault]) => [`coordinator ${id}`, fault] as const);
  return [...ofCoordinators, ...ofAgents].flatMap(([subject, fault]): Problem[] => {
    if (fault === null) return [];
    const { message, hint, sinceMs } = fault;
    const since = sinceField(clock.wallMs() - (clock.monotonicMs() - sinceMs));
    if (fault.isPending === true) return [{ severity: "warning", subject, message, hint, ...since }];
    const consequence =
      replica.state.config.revision === 0
        ? "No clusters or load balancers are configured until the file is fixed and reloaded"
        : "The rejected settings are not in effect";
    const rejected = `The configuration file was rejected: ${message}`;
    return [{ severity: "error", subject, message: rejected, hint, consequence, ...since }];
  });
}

function overloadProblems(
  subject: string,
  { level, cause }: ReturnType<Schedule["selfDoubt"]>,
): ObservedProblem[] {
  // At lower levels the observer only extends its timeouts, which `duckctl agents list` shows.
  if (level < ABSTAIN_LEVEL) return [];
  return [
    {
      severity: "warning",
      subject,
      message: `Its check timeouts are ignored: ${cause}`,
      hint: "Check the network and the CPU load of its host",
      consequence: "It cannot detect nodes that hang; responses and refused connections still count",
    },
  ];
}
