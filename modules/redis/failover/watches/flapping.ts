/** A primary behind a flapping link responds to some observer now and then, so it is never silent for `down_after`. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { isFreshAt } from "../leases/agent-reports.js";
import type { ClusterView, ServerView } from "../view.js";

/** A series of silences, with responses in between. */
type Outage = {
  readonly sinceMs: number;
  /** When the primary was last found silent. */
  readonly silentMs: number;
  readonly isFlapping: boolean;
  /** The leader's own probes have had no response for `down_after`. */
  readonly wasMissed?: boolean;
  /** The primary has rejected writes after a silence. */
  readonly hasRejected?: boolean;
};

type Times = { readonly nowMs: number; readonly downAfterMs: number };

export class FlappingWatch {
  #addr = "";
  #rejecting: Outage | undefined;
  #unseen: Outage | undefined;

  /** Returns a flapping primary as failed since its first silence. */
  apply(
    primary: ServerView,
    { servers, evidence, policy, nowMs }: Pick<ClusterView, "servers" | "evidence" | "policy" | "nowMs">,
  ): ServerView {
    const times = { nowMs, downAfterMs: policy.downAfterMs };
    if (primary.addr !== this.#addr) this.#rejecting = this.#unseen = undefined;
    this.#addr = primary.addr;
    // Without a replica that tries to connect, the link is not why the primary rejects writes.
    const isAwaited =
      this.#rejecting?.isFlapping === true || servers.some(({ status }) => status?.source === primary.addr);
    this.#rejecting = followRejections(
      this.#rejecting,
      primary,
      isAwaited ? evidence?.minReplicas?.maxLagMs : undefined,
      times,
    );
    this.#unseen = followSilences(this.#unseen, primary, times);
    // Without a replica that may replace it, the primary stays, because it still accepts some writes.
    const hasSuccessor = servers
      .filter(({ addr, status }) => addr !== primary.addr && status !== null && status.priority > 0)
      .some(({ addr }) => policy.acceptDataLoss === true || evidence?.replicas[addr]?.exclusion === null);
    const outage = [this.#rejecting, hasSuccessor ? this.#unseen : undefined].find(
      (each) => each?.isFlapping,
    );
    if (outage === undefined) return primary;
    return {
      ...primary,
      isolation: { sinceMs: outage.sinceMs, untilMs: nowMs, symptom: "had an unstable link" },
      status: null,
      // As behind a blocked port, the replicas are not at fault for the time since.
      writableMs: primary.writableMs && Math.min(primary.writableMs, outage.sinceMs),
      failure: { kind: "silent", message: "its link is unstable" },
    };
  }
}

/** With `min-replicas-to-write`, the outage lasts until the primary accepts writes, or has responded for `down_after`. */
function followRejections(
  outage: Outage | undefined,
  { status, failure, respondedMs, agent }: ServerView,
  maxLagMs: number | undefined,
  { nowMs, downAfterMs }: Times,
): Outage | undefined {
  if (maxLagMs === undefined) return undefined;
  // A script or a stall silences the server on its own host too, and says nothing about the link.
  const isSilentLocally = isFreshAt(nowMs, agent) && agent?.liveness?.activity !== "responsive";
  if (isSilentLocally && outage?.isFlapping !== true) return undefined;
  // One gap is no flapping: the replicas may be missing for another reason, and the primary has the newest data.
  if (failure?.kind === "silent")
    return { sinceMs: respondedMs, ...outage, isFlapping: outage?.hasRejected === true, silentMs: nowMs };
  const isRejecting = status?.role === "primary" && status.replicaSilencesMs.every((ms) => ms > maxLagMs);
  // Resuming a fenced one would cancel the failover that waits for data.
  const isHeld =
    status?.role === "fenced" &&
    outage?.isFlapping === true &&
    nowMs - outage.sinceMs < TIMING.dataWaitMs + downAfterMs;
  return (isRejecting || isHeld) && outage !== undefined && nowMs - outage.silentMs < downAfterMs
    ? { ...outage, hasRejected: true }
    : undefined;
}

/**
 * The primary's whole host vanishes again and again for twice `down_after`. A second of responses ends the outage.
 * If every probe of the leader gets a response in time, clients do too, and a failover would only lose their writes.
 */
function followSilences(
  before: Outage | undefined,
  { failure, respondedMs, probedMs, agent }: ServerView,
  { nowMs, downAfterMs }: Times,
): Outage | undefined {
  const outage = before !== undefined && respondedMs - before.silentMs < TIMING.secondMs ? before : undefined;
  const silenceMs = nowMs - respondedMs;
  if (silenceMs >= 2 * downAfterMs) return undefined;
  if (failure?.kind !== "silent" || silenceMs < TIMING.secondMs || isFreshAt(nowMs, agent)) return outage;
  const sinceMs = outage?.sinceMs ?? respondedMs;
  const wasMissed = outage?.wasMissed === true || nowMs - probedMs >= downAfterMs;
  // A long silence starts no verdict. It is an ordinary loss, for which the failover may wait for data.
  const isDue = wasMissed && silenceMs < downAfterMs && nowMs - sinceMs >= 2 * downAfterMs;
  return { sinceMs, silentMs: nowMs, wasMissed, isFlapping: isDue || outage?.isFlapping === true };
}
