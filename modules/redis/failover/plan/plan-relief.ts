/** Switches over from a primary that works, but should not stay. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { BY_AUTO_FAILOVER } from "../../../../common/model/redis/failover.js";
import type { PrimaryCandidate } from "./candidates.js";
import { planSwitchover } from "./plan-promotion.js";
import { hasFreshReport } from "./primary-health.js";
import { rankCandidates } from "./succession.js";
import type { ClusterView, FailoverAction, LiveServer, PrimaryChoice } from "../view.js";
import { isFenceable } from "../writer-facts.js";

type Relief = Pick<PrimaryChoice, "reason" | "isForStall"> & {
  readonly accepts: (replica: PrimaryCandidate) => boolean;
};

/** Null if the primary stays. */
export function planRelief(view: ClusterView, primary: LiveServer): FailoverAction | null {
  const relief = view.mode === "auto" ? reliefOf(view, primary) : null;
  if (relief === null) return null;
  const { accepts, ...cause } = relief;
  const best = rankCandidates(view, ({ isEligible }) => isEligible)
    .filter(({ server: { status, attempts } }) => status.isLinkUp && attempts.switchoverAtMs <= view.nowMs)
    .filter(({ server: { status } }) => status.replicationId === primary.status.replicationId)
    .find(accepts);
  return best === undefined
    ? null
    : planSwitchover(view, primary.addr, { addr: best.addr, by: BY_AUTO_FAILOVER, ...cause });
}

function reliefOf(view: ClusterView, primary: LiveServer): Relief | null {
  const { addr, isRejectingWrites, node } = primary;
  const isSound = ({ isUnwanted, isDoubtful, isDamaged }: PrimaryCandidate): boolean =>
    !isUnwanted && !isDoubtful && !isDamaged;
  if (isRejectingWrites && node.overlay === null && view.wallMs >= view.cooldownUntilMs)
    return {
      reason: `${addr} rejected writes because it cannot save its data`,
      isForStall: true,
      accepts: () => true,
    };
  if (view.record?.isInterim === true)
    return { reason: `${addr} was promoted only because it had the newest data`, accepts: isSound };
  if (view.nowMs >= handoverDueMs(view, primary))
    return {
      reason: `${addr} has lost its agent, so it could not be replaced if its host failed too`,
      // Agents that were absent for the same reason return at about the same time.
      accepts: (replica) =>
        isSound(replica) &&
        isFenceable(replica.server) &&
        view.nowMs - (replica.server.agent?.returnedMs ?? -Infinity) >= TIMING.absentMs,
    };
  return null;
}

/**
 * When a primary without an agent hands over. Infinity while it has one. An agent that has exited may be restarting,
 * but its host may also be shutting down. One that hangs gets longer, unless the coordinator on its host is missing too.
 */
export function handoverDueMs(view: ClusterView, primary: LiveServer): number {
  const { agent, watchedMs } = primary;
  if (agent?.state !== "unable" || hasFreshReport(view, primary)) return Infinity;
  // Operators keep `down_after` 2 s above the longest pause that they expect.
  const pauseMs = Math.max(TIMING.absentMs, view.policy.downAfterMs - 2 * TIMING.secondMs);
  if (agent.endedMs !== null) return agent.endedMs + pauseMs;
  if (agent.isHostFailing === true) return agent.reportedMs + pauseMs + TIMING.freshMs;
  return Math.max(agent.reportedMs, watchedMs) + pauseMs + TIMING.restartMs;
}
