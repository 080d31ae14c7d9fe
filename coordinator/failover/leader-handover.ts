/** A leader that cannot reach a Redis server passes the leadership to a coordinator that reaches the server's host. */
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { TIMING } from "../../common/model/failover-timing.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { hasFreshReport, isServing } from "./primary-health.js";
import type { ClusterView } from "./view.js";

/** Outlives a term as the leader, so that two coordinators that each miss a server do not take turns without pause. */
export class LeaderHandover {
  readonly #log: Pick<ReplicatedLog, "transferLeadership">;
  readonly #logger: Logger;
  /** Until when each server causes no further attempt while its cluster has no visible primary. */
  readonly #pausedUntilMs = new Map<string, number>();
  #attemptedMs = -Infinity;

  constructor(log: Pick<ReplicatedLog, "transferLeadership">, logger: Logger) {
    this.#log = log;
    this.#logger = logger;
  }

  /** Resolves to whether it tried to hand over. Never rejects. */
  async attempt(view: ClusterView): Promise<boolean> {
    const { name: cluster, servers, primary, nowMs } = view;
    if (view.mode !== "auto" || view.inProgress !== undefined) return false;
    for (const [addr, untilMs] of this.#pausedUntilMs) if (nowMs >= untilMs) this.#pausedUntilMs.delete(addr);
    const isUrgent = primary === undefined || !isServing(view, primary);
    if (!isUrgent && nowMs - this.#attemptedMs < TIMING.calmMs) return false;
    const unseen = servers
      .filter(({ failure, probedMs }) => failure?.kind === "silent" && nowMs - probedMs >= TIMING.secondMs)
      .filter((server) => hasFreshReport(view, server) && server.agent?.liveness?.activity === "responsive")
      .find(
        ({ addr, agent }) => agent?.relayedBy !== undefined && !(isUrgent && this.#pausedUntilMs.has(addr)),
      );
    const to = unseen?.agent?.relayedBy;
    if (unseen === undefined || to === undefined) return false;
    this.#attemptedMs = nowMs;
    const fields = { cluster, addr: unseen.addr, to };
    this.#logger.warn("failover.handing_over", {
      ...fields,
      why: "only the other coordinator reaches this server",
    });
    if (isUrgent) this.#pausedUntilMs.set(unseen.addr, nowMs + TIMING.calmMs);
    await this.#log.transferLeadership(to).catch((thrown: unknown) => {
      this.#logger.warn("failover.failed", { ...fields, message: messageOf(thrown) });
      // No other coordinator has had its turn. The short pause lets this one work between attempts.
      if (isUrgent) this.#pausedUntilMs.set(unseen.addr, nowMs + TIMING.absentMs);
    });
    return true;
  }
}
