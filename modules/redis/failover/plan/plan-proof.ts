/** What to do while no server is proven to have the confirmed writes. Pure. */
import type { Unproven } from "../../safety/confirmed.js";
import { unprovenTarget } from "../reports/confirmed-text.js";
import { doubtAbout, pairId } from "../datasets/confirmed-writes.js";
import { isServing } from "./primary-health.js";
import { successorOf } from "./succession.js";
import { isLive, serverAt, wait } from "../view.js";
import type { ClusterView, FailoverAction, FailoverProblem, LiveServer, ServerAttempts } from "../view.js";

/** If all servers respond, their datasets may be equal. Key counts do not tell, because they include expired keys. */
export function planProof(
  view: ClusterView,
  target: LiveServer,
  doubt: Unproven,
  reason: string,
): FailoverAction {
  const others = doubt.uncovered.map((addr) => serverAt(view, addr)).filter(isLive);
  const comparisonOf = ({ status, attempts }: LiveServer): ServerAttempts["comparison"] =>
    attempts.comparison?.id === pairId(status, target.status) ? attempts.comparison : undefined;
  const mayBeEqual =
    doubt.missing.length === 0 &&
    [target, ...others].every(
      ({ status, attempts }) => status.role !== "primary" && attempts.retryAtMs <= view.nowMs,
    );
  const [next] = others;
  if (
    mayBeEqual &&
    next !== undefined &&
    others.every((each) => (comparisonOf(each)?.retryAtMs ?? 0) <= view.nowMs)
  ) {
    const attached = [target, next].find(({ status }) => status.role !== "fenced");
    return attached === undefined
      ? { kind: "compare", addr: next.addr, target: target.addr }
      : { kind: "detach", addr: attached.addr };
  }
  const { message, hint } = unprovenTarget(view, target.addr, doubt);
  const isFirstComparison = others.some((each) => comparisonOf(each)?.failures === 0);
  const outlook = isFirstComparison
    ? "Their datasets are being compared, and failover continues if they are equal"
    : "";
  return wait("blocked", {
    message: [reason, message, outlook].filter((text) => text !== "").join(". "),
    hint,
  });
}

/** What a failover will wait for, once writes have stopped for long. It may be undecided yet, as under a new leader. */
export function missingProof(view: ClusterView, afterMs = view.policy.downAfterMs): FailoverProblem | null {
  const { primary, evidence, policy, nowMs } = view;
  if (policy.waitReplicas === undefined || primary === undefined || isServing(view, primary)) return null;
  const isKnownLost = evidence?.lastSeen !== undefined || primary.node.state === "down";
  const writableMs = primary.writableMs ?? (isKnownLost ? -Infinity : primary.respondedMs);
  const best = nowMs - writableMs < afterMs ? undefined : successorOf(view)?.server;
  const doubt = best === undefined ? null : doubtAbout(view, best.addr);
  return best === undefined || doubt === null ? null : unprovenTarget(view, best.addr, doubt);
}
