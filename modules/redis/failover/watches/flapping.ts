/** A primary behind a flapping link responds now and then, so it is never silent for `down_after`. Clients cannot use it. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicationEvidence } from "../../../../coordinator/state/failover/model.js";
import { isFreshAt } from "../leases/agent-reports.js";
import type { ServerView } from "../view.js";

/** It lasts from the first silence, and `silentMs` is the last. */
type Outage = { readonly sinceMs: number; readonly silentMs: number; readonly isFlapping: boolean };

type Times = { readonly nowMs: number; readonly downAfterMs: number };

/** A primary counts as seen for a second after each response, so this is one second of steady responses. */
const STEADY_MS = 2 * TIMING.secondMs;

export class FlappingWatch {
  #addr = "";
  #rejecting: Outage | undefined;
  #unseen: Outage | undefined;

  /** Returns a flapping primary as failed since its first silence. */
  apply(primary: ServerView, evidence: ReplicationEvidence | undefined, times: Times): ServerView {
    if (primary.addr !== this.#addr) this.#rejecting = this.#unseen = undefined;
    this.#addr = primary.addr;
    this.#rejecting = followRejections(this.#rejecting, primary, evidence?.minReplicas?.maxLagMs, times);
    this.#unseen = followSilences(this.#unseen, primary, times);
    const outage = [this.#rejecting, this.#unseen].find((each) => each?.isFlapping);
    if (outage === undefined || primary.status?.role === "fenced") return primary;
    return {
      ...primary,
      isolation: { sinceMs: outage.sinceMs, untilMs: times.nowMs, symptom: "had an unstable link" },
      status: null,
      failure: { kind: "silent", message: "its link is unstable" },
    };
  }
}

/** With `min-replicas-to-write`, the outage lasts until the primary accepts writes, or has responded for `down_after`. */
function followRejections(
  outage: Outage | undefined,
  { status, failure, respondedMs }: ServerView,
  maxLagMs: number | undefined,
  { nowMs, downAfterMs }: Times,
): Outage | undefined {
  if (maxLagMs === undefined) return undefined;
  if (failure?.kind === "silent")
    return { sinceMs: respondedMs, isFlapping: false, ...outage, silentMs: nowMs };
  const isRejecting = status?.role === "primary" && status.replicaSilencesMs.every((ms) => ms > maxLagMs);
  return isRejecting && outage !== undefined && nowMs - outage.silentMs < downAfterMs
    ? { ...outage, isFlapping: true }
    : undefined;
}

/** The primary's whole host vanishes again and again, for twice `down_after`. */
function followSilences(
  outage: Outage | undefined,
  { failure, respondedMs, agent }: ServerView,
  { nowMs, downAfterMs }: Times,
): Outage | undefined {
  const isUnseen =
    failure?.kind === "silent" && nowMs - respondedMs >= TIMING.secondMs && !isFreshAt(nowMs, agent);
  if (!isUnseen) return outage !== undefined && nowMs - outage.silentMs < STEADY_MS ? outage : undefined;
  // Without a view in between, only the time of its last response shows that the primary has worked since.
  const sinceMs =
    outage !== undefined && respondedMs - outage.silentMs < STEADY_MS ? outage.sinceMs : respondedMs;
  const hasRelapsed = respondedMs - sinceMs >= TIMING.secondMs;
  return { sinceMs, silentMs: nowMs, isFlapping: hasRelapsed && nowMs - sinceMs >= 2 * downAfterMs };
}
