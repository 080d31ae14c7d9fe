/** One coordinator's verdict on one node: conclusive evidence first, then the worst of its checks. */
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { NodeState } from "../../common/model/node.js";
import type { VerdictRules } from "../cluster-types/verdict-rules.js";
import { describeProblem, evaluateCheck } from "./check-verdict.js";
import type { CheckState, CheckVerdict } from "./check-verdict.js";
import { isResponding, isCounted, isRefused } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";

export type Verdict = {
  /** `unknown` means too little or mixed evidence, so the committed state stays. */
  readonly state: NodeState;
  /** Explains to operators which rule applied. */
  readonly rule: string;
  /** The problem, for operators. Empty if the node is healthy. */
  readonly cause: string;
  /** The failure is proven by a process exit or by refused connections. */
  readonly isConclusive: boolean;
  /** At least one fresh report counted, even if that was not enough to decide. */
  readonly isInformed: boolean;
  /** At least one observer currently reports a failure. */
  readonly isSuspect: boolean;
  readonly isProbeWanted: boolean;
  /** Results arrive, but every check is inconclusive for every observer. */
  readonly isInconclusive?: boolean;
};

export type VerdictContext = {
  readonly cluster: Pick<ClusterConfig, "checks">;
  readonly isLocalExpected: (check: CheckConfig) => boolean;
  readonly memberCount: number;
  readonly mayProbe: boolean;
  readonly rules: VerdictRules;
};

/** How many remote observers must get refused connections for a conclusive failure without the local agent. */
const REMOTE_REFUSALS = 3;

const SEVERITY: readonly CheckState[] = ["down", "hold", "silent", "degraded", "healthy"];

const CONCLUSIVELY_DOWN = {
  state: "down",
  isConclusive: true,
  isInformed: true,
  isSuspect: true,
  isProbeWanted: false,
} as const;

/** The verdict on a node whose cluster has at least one check. See `evaluateUnchecked` for the others. */
export function evaluateNode(evidence: readonly Evidence[], context: VerdictContext): Verdict {
  const { checks } = context.cluster;
  const isInformed = evidence.some(isCounted);
  const failure = conclusiveFailure(evidence, context.rules.needsLocalProof);
  if (failure !== null) return { ...CONCLUSIVELY_DOWN, ...failure };
  const verdicts = checks.map((check) =>
    evaluateCheck(
      check,
      evidence.filter((each) => each.check.id === check.id),
      {
        isLocalExpected: context.isLocalExpected(check),
        memberCount: context.memberCount,
        mayProbe: context.mayProbe,
        rules: context.rules,
      },
    ),
  );
  const worst = worstOf(verdicts);
  return {
    state: stateOf(worst.state),
    rule: checks.length === 1 ? worst.rule : `check ${worst.check}: ${worst.rule}`,
    cause: worst.cause,
    isConclusive: false,
    isInformed,
    isSuspect: evidence.some((each) => each.status === "suspect" || each.status === "failing"),
    isProbeWanted: verdicts.some((each) => each.isProbeWanted),
    isInconclusive: worst.state === "inconclusive",
  };
}

/**
 * The verdict on a stopped container: a check that passes has reached another program. Only the evidence can make it
 * conclusive, because that counts as proof of an exit, and the container may have started since its agent's last report.
 */
export function stoppedVerdict({ isConclusive, isProbeWanted }: Verdict): Verdict {
  const rule = "its agent reports that its container is not running";
  return { ...CONCLUSIVELY_DOWN, isConclusive, isProbeWanted, rule, cause: "its container is not running" };
}

/**
 * A failure is conclusive, without waiting for `fall`, if an observer on the node's host saw the process exit, or if
 * connections are refused for the local agent and one remote observer, or for three remote observers. Refusals at a
 * single observer may come from a firewall. Any later response refutes the evidence.
 */
function conclusiveFailure(
  evidence: readonly Evidence[],
  needsLocalProof = false,
): { rule: string; cause: string } | null {
  const lastResponseMs = evidence
    .filter(isResponding)
    .reduce((latest, each) => Math.max(latest, each.history.report.takenAtMs), Number.NEGATIVE_INFINITY);
  const exited = evidence.find(
    ({ role, status, history }) =>
      // A peer may have seen its own local process, at an address that several hosts share.
      role !== "peer" &&
      status !== "stale" &&
      status !== "unverified" &&
      history.exitedAtMs !== null &&
      history.exitedAtMs >= lastResponseMs,
  );
  if (exited !== undefined) {
    const rule = `the process exited and its port is closed, reported by ${exited.observer}`;
    return { rule, cause: "its process has exited" };
  }
  const refused = evidence.filter(
    (each) => isRefused(each) && (each.history.refusedSinceMs ?? lastResponseMs) > lastResponseMs,
  );
  const local = refused.find((each) => each.role === "local");
  if (local === undefined && needsLocalProof) return null;
  const remotes = new Set(refused.filter((each) => each.role !== "local").map((each) => each.observer));
  const [first] = refused;
  if (first === undefined || remotes.size < (local === undefined ? REMOTE_REFUSALS : 1)) return null;
  const observers = [...(local === undefined ? [] : [local.observer]), ...remotes].join(", ");
  return {
    rule: `connection refused at least twice on each of ${observers}`,
    cause: describeProblem(local ?? first),
  };
}

/** The most severe verdict. An inconclusive check decides only if all checks are inconclusive. */
function worstOf(verdicts: readonly CheckVerdict[]): CheckVerdict {
  for (const state of SEVERITY) {
    const found = verdicts.find((each) => each.state === state);
    if (found !== undefined) return found;
  }
  const [inconclusive] = verdicts;
  if (inconclusive === undefined) throw new Error("evaluateNode() needs at least one check");
  return inconclusive;
}

function stateOf(state: CheckState): NodeState {
  return state === "hold" || state === "silent" || state === "inconclusive" ? "unknown" : state;
}

/**
 * Without health checks, the only evidence is from the agent that supervises the server's process. `isReturnAwaited`:
 * the node is down and that agent has not reported yet, which must not count as a recovery.
 */
export function evaluateUnchecked(
  evidence: readonly Evidence[],
  context: { readonly isPassing: boolean; readonly isReturnAwaited: boolean },
): Verdict {
  const failure = conclusiveFailure(evidence);
  if (failure !== null) return { ...CONCLUSIVELY_DOWN, ...failure };
  const supervisor = evidence.find(isResponding);
  if (supervisor !== undefined)
    return unchecked("healthy", `; ${supervisor.observer} reports that its process is running`);
  if (context.isReturnAwaited)
    return unchecked("unknown", "; its agent has not reported a restart of its process");
  return context.isPassing
    ? unchecked("healthy", " and counts nodes as healthy (pass_without_checks)")
    : unchecked("unknown", "");
}

function unchecked(state: NodeState, ruleSuffix: string): Verdict {
  return {
    state,
    rule: `its cluster has no health checks${ruleSuffix}`,
    cause: "",
    isConclusive: false,
    isInformed: true,
    isSuspect: false,
    isProbeWanted: false,
  };
}
