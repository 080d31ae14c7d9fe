/** With `min-replicas-to-write`, a primary behind a flapping link responds now and then, but keeps rejecting writes. */
import type { ReplicationEvidence } from "../../../../coordinator/state/failover/model.js";
import type { ServerView } from "../view.js";

export class FlappingWatch {
  #outage:
    | { readonly addr: string; readonly sinceMs: number; silentMs: number; hasResponded: boolean }
    | undefined;

  /** Returns the primary as failed from its first silence until it accepts writes, or has responded for `downAfterMs`. */
  apply(
    primary: ServerView,
    evidence: ReplicationEvidence | undefined,
    { nowMs, downAfterMs }: { readonly nowMs: number; readonly downAfterMs: number },
  ): ServerView {
    const { addr, status, failure, respondedMs } = primary;
    const maxLagMs = evidence?.minReplicas?.maxLagMs;
    if (this.#outage?.addr !== addr || maxLagMs === undefined) this.#outage = undefined;
    if (failure?.kind === "silent") {
      this.#outage ??= { addr, sinceMs: respondedMs, silentMs: nowMs, hasResponded: false };
      this.#outage.silentMs = nowMs;
    } else if (
      status?.role === "primary" &&
      status.replicaSilencesMs.every((silenceMs) => silenceMs > (maxLagMs ?? Infinity)) &&
      this.#outage !== undefined &&
      nowMs - this.#outage.silentMs < downAfterMs
    )
      this.#outage.hasResponded = true;
    else this.#outage = undefined;
    if (this.#outage?.hasResponded !== true) return primary;
    return {
      ...primary,
      isolation: {
        sinceMs: this.#outage.sinceMs,
        untilMs: nowMs,
        symptom: "was unreachable or rejected writes",
      },
      status: null,
      failure: { kind: "silent", message: "its link is unstable, and it has lost its replicas" },
    };
  }
}
