/** Asks `plan()` what it would do now if the cluster had `failover: auto`. Pure. */
import { FENCE_CAUSE_TEXTS } from "../../../../common/display/fence-text.js";
import { BY_AUTO_FAILOVER } from "../../../../common/model/redis/failover.js";
import type { NewPrediction } from "../../../../coordinator/state/failover/model.js";
import { plan } from "../plan/plan.js";
import { hasRestarted, isServing } from "../plan/primary-health.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, FailoverAction, LiveServer, ServerView } from "../view.js";
import { isSuccessor } from "./follow.js";

/** A replica that has just been promoted is probably part of the other tool's failover. */
const PROMOTION_MS = 15_000;

export function predictionsOf(observed: ClusterView): readonly NewPrediction[] {
  const { name: cluster, primary, record, nowMs } = observed;
  if (primary === undefined) return [];
  const { action, fenced } = planPastFences({ ...observed, mode: "auto", request: null });
  const fenceOf = ({ addr, status }: LiveServer, result: "restarted" | "second"): NewPrediction => {
    const reason = result === "second" ? `${primary.addr} is the primary` : FENCE_CAUSE_TEXTS.restarted;
    return {
      cluster,
      action: "fence",
      addr,
      to: "",
      reason,
      result,
      fenceId: `${record?.id}.${status.runId}`,
    };
  };
  const rivals = fenced
    .filter(({ addr, node }) => addr !== primary.addr && node.hasJoined === true)
    .filter(
      (server) => !isSuccessor(observed, server) || nowMs - (server.detachedSinceMs ?? nowMs) >= PROMOTION_MS,
    );
  // An agent fences a restarted primary in any case.
  const isFencedForRestart =
    isLive(primary) &&
    primary.status.role === "primary" &&
    hasRestarted(observed, primary.status) &&
    (primary.agent !== null || fenced.some(({ addr }) => addr === primary.addr));
  const decision = decisionOf(observed, primary, action);
  return [
    ...rivals.map((server) => fenceOf(server, "second")),
    ...(isFencedForRestart ? [fenceOf(primary, "restarted")] : []),
    ...(decision === null || decision.to === primary.addr
      ? []
      : [{ ...decision, cluster, addr: primary.addr }]),
  ];
}

/** Fences and detachments precede a decision, so they are applied to the view until the plan gets to it. */
function planPastFences(view: ClusterView): {
  readonly action: FailoverAction;
  readonly fenced: readonly LiveServer[];
} {
  const action = plan(view);
  const server =
    action.kind === "fence" || action.kind === "detach" ? serverAt(view, action.addr) : undefined;
  if (!isLive(server) || server.status.role === "fenced") return { action, fenced: [] };
  const status = { ...server.status, role: "fenced", source: "", isLinkUp: false } as const;
  const servers = view.servers.map((each) => (each === server ? { ...server, status } : each));
  const rest = planPastFences({ ...view, servers, primary: serverAt({ servers }, view.primary?.addr ?? "") });
  return action.kind === "fence" ? { ...rest, fenced: [server, ...rest.fenced] } : rest;
}

function decisionOf(
  view: ClusterView,
  primary: ServerView,
  action: FailoverAction,
): Pick<NewPrediction, "action" | "to" | "reason"> | null {
  if (action.kind === "expireLeases") return { action: "failover", to: action.next, reason: action.reason };
  // A switchover as a precaution is no finding about the primary.
  if (action.kind === "switchover" && action.choice.isForStall !== true) return null;
  if ((action.kind === "begin" || action.kind === "switchover") && action.choice.by === BY_AUTO_FAILOVER)
    return { action: "failover", to: action.choice.addr, reason: action.choice.reason };
  const problem = action.kind === "wait" && !isServing(view, primary) ? action.problems[0] : undefined;
  return problem === undefined ? null : { action: "wait", to: "", reason: problem.message };
}
