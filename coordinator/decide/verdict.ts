/** What one coordinator believes of one node: conclusive evidence first, then the worst of its checks. */
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { CheckConfig, ClusterConfig } from "../../common/config/model.js";
import type { NodeState } from "../../common/model/node.js";
import { complaintText, judgeCheck } from "./check-verdict.js";
import type { CheckState, CheckVerdict } from "./check-verdict.js";
import { isAnswering, isCounted, isRefused } from "./evidence.js";
import type { Evidence } from "./evidence.js";

export type Verdict = {
  /** `unknown`: too little or mixed evidence, the committed state stays. */
  readonly state: NodeState;
  /** The rule in words. */
  readonly rule: string;
  /** What is wrong, for people; empty for healthy. */
  readonly cause: string;
  /** Dead for certain. */
  readonly isConclusive: boolean;
  /** Somebody's fresh word was there, even if it did not suffice. */
  readonly isInformed: boolean;
  /** Somebody accuses and it is not decided yet: others may follow within moments. */
  readonly isAccused: boolean;
  readonly isProbeWanted: boolean;
  /** Results arrive, but every check is inconclusive for every observer. */
  readonly isInconclusive?: boolean;
};

export type NodeSurroundings = {
  readonly cluster: Pick<ClusterConfig, "checks" | "failoverPolicy">;
  readonly isLocalExpected: (check: CheckConfig) => boolean;
  readonly memberCount: number;
  /** This coordinator's own probe can reach the node. */
  readonly mayProbe: boolean;
};

/** Remote observers whose refusals suffice together when the local agent says nothing. */
const REMOTE_REFUSALS = 3;

const SEVERITY: readonly CheckState[] = ["down", "hold", "silent", "degraded", "healthy"];

const DEAD = {
  state: "down",
  isConclusive: true,
  isInformed: true,
  isAccused: true,
  isProbeWanted: false,
} as const;

/** Of a node whose cluster has checks. */
export function judge(evidence: readonly Evidence[], around: NodeSurroundings): Verdict {
  const { checks } = around.cluster;
  const isInformed = evidence.some(isCounted);
  const death = conclusiveDeath(evidence);
  if (death !== null) return { ...DEAD, ...death };
  const verdicts = checks.map((check) =>
    judgeCheck(
      check,
      evidence.filter((each) => each.check.id === check.id),
      {
        isLocalExpected: around.isLocalExpected(check),
        memberCount: around.memberCount,
        mayProbe: around.mayProbe,
        busyTimeoutMs: (around.cluster.failoverPolicy ?? CONFIG_DEFAULTS.failover).busyTimeoutMs,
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
    isAccused: evidence.some((each) => each.standing === "faltering" || each.standing === "failing"),
    isProbeWanted: verdicts.some((each) => each.isProbeWanted),
    isInconclusive: worst.state === "mute",
  };
}

/**
 * Certain death needs no waiting: somebody on its host saw the process exit and its port closed; or connections
 * are refused to the local agent and a remote observer, or to three remote ones. One observer's refusal may
 * be a firewall. Any answer since then refutes it.
 */
function conclusiveDeath(evidence: readonly Evidence[]): { rule: string; cause: string } | null {
  const lastAnswerMs = evidence
    .filter(isAnswering)
    .reduce((latest, each) => Math.max(latest, each.memory.report.takenAtMs), Number.NEGATIVE_INFINITY);
  const exited = evidence.find(
    ({ role, standing, memory }) =>
      // Others may have seen a process of their own, at an address that hosts have in common.
      role !== "peer" &&
      standing !== "stale" &&
      standing !== "unverified" &&
      memory.exitedAtMs !== null &&
      memory.exitedAtMs >= lastAnswerMs,
  );
  if (exited !== undefined) {
    const rule = `the process exited and its port is closed, reported by ${exited.observer}`;
    return { rule, cause: "its process has exited" };
  }
  const refused = evidence.filter(
    (each) => isRefused(each) && (each.memory.refusedSinceMs ?? lastAnswerMs) > lastAnswerMs,
  );
  const local = refused.find((each) => each.role === "local");
  const remotes = new Set(refused.filter((each) => each.role !== "local").map((each) => each.observer));
  const [first] = refused;
  if (first === undefined || remotes.size < (local === undefined ? REMOTE_REFUSALS : 1)) return null;
  const who = [...(local === undefined ? [] : [local.observer]), ...remotes].join(", ");
  return {
    rule: `connection refused at least twice on each of ${who}`,
    cause: complaintText(local ?? first),
  };
}

/** The worst check decides. One that nobody can judge is left out while others can be judged. */
function worstOf(verdicts: readonly CheckVerdict[]): CheckVerdict {
  for (const state of SEVERITY) {
    const found = verdicts.find((each) => each.state === state);
    if (found !== undefined) return found;
  }
  const [mute] = verdicts;
  if (mute === undefined) throw new Error("judge() needs at least one check");
  return mute;
}

function stateOf(state: CheckState): NodeState {
  return state === "hold" || state === "silent" || state === "mute" ? "unknown" : state;
}

/**
 * In a cluster without checks, only the keeper of a server has a word. `isReturnAwaited`: the node is down, and its agent
 * is away or yet to speak; that silence brings no dead server back.
 */
export function judgeUnchecked(
  evidence: readonly Evidence[],
  around: { readonly isPassing: boolean; readonly isReturnAwaited: boolean },
): Verdict {
  const death = conclusiveDeath(evidence);
  if (death !== null) return { ...DEAD, ...death };
  const keeper = evidence.find(isAnswering);
  if (keeper !== undefined)
    return unchecked("healthy", `; ${keeper.observer} reports that its process is running`);
  if (around.isReturnAwaited)
    return unchecked("unknown", "; its agent has not reported a restart of its process");
  return around.isPassing
    ? unchecked("healthy", " and counts nodes as healthy (pass_without_checks)")
    : unchecked("unknown", "");
}

function unchecked(state: NodeState, more: string): Verdict {
  return {
    state,
    rule: `its cluster has no health checks${more}`,
    cause: "",
    isConclusive: false,
    isInformed: true,
    isAccused: false,
    isProbeWanted: false,
  };
}
