/** A leader that cannot reach a Redis server passes the leadership to a coordinator that reaches the server's host. */
import { messageOf } from "../../../../common/errors.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import { hasFreshReport, isServing } from "../plan/primary-health.js";
import type { ClusterView, ServerView } from "../view.js";

/** Attempts per server and minute while a cluster has no primary. A successor may be down, or may fail soon afterwards. */
const URGENT_MAX = 3;

/** Outlives a term as the leader, so that two coordinators that each miss a server do not take turns without pause. */
export class LeaderHandover {
  readonly #log: Pick<ReplicatedLog, "transferLeadership">;
  readonly #logger: Logger;
  /** The attempts of the last minute that were made while a cluster had no visible primary. */
  #urgent: readonly { readonly addr: string; readonly atMs: number }[] = [];
  #attemptedMs = -Infinity;

  constructor(log: Pick<ReplicatedLog, "transferLeadership">, logger: Logger) {
    this.#log = log;
    this.#logger = logger;
  }

  /** Resolves to whether it tried to hand over. Never rejects. */
  async attempt(view: ClusterView): Promise<boolean> {
    const { name: cluster, servers, primary, nowMs } = view;
    if (view.mode !== "auto" || view.inProgress !== undefined) return false;
    const isUrgent = primary === undefined || !isServing(view, primary);
    this.#urgent = this.#urgent.filter(({ atMs }) => nowMs - atMs < TIMING.calmMs);
    // Without a primary, the next step may be a promotion that passes over the server's data.
    const isDue = ({ addr, probedMs }: ServerView): boolean => {
      if (!isUrgent) return nowMs - this.#attemptedMs >= TIMING.calmMs && nowMs - probedMs >= TIMING.secondMs;
      // The pause outlasts a transfer that times out, so that this leader can act between attempts.
      const earlier = this.#urgent.filter((each) => each.addr === addr);
      return earlier.length < URGENT_MAX && earlier.every(({ atMs }) => nowMs - atMs >= TIMING.absentMs);
    };
    const unseen = servers
      .filter((server) => server.failure?.kind === "silent" && hasFreshReport(view, server))
      .filter(({ agent }) => agent?.liveness?.activity === "responsive" && agent.relayedBy !== undefined)
      .find(isDue);
    const to = unseen?.agent?.relayedBy;
    if (unseen === undefined || to === undefined) return false;
    this.#attemptedMs = nowMs;
    const fields = { cluster, addr: unseen.addr, to };
    this.#logger.warn("failover.handing_over", {
      ...fields,
      why: "only the other coordinator reaches this server",
    });
    if (isUrgent) this.#urgent = [...this.#urgent, { addr: unseen.addr, atMs: nowMs }];
    await this.#log
      .transferLeadership(to)
      .catch((thrown: unknown) =>
        this.#logger.warn("failover.failed", { ...fields, message: messageOf(thrown) }),
      );
    return true;
  }
}
