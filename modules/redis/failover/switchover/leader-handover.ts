/** A leader that cannot reach a Redis server passes the leadership to a coordinator that reaches the server's host. */
import { messageOf } from "../../../../common/errors.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import { askCoordinators } from "../../readiness/coordinator-checks.js";
import type { CoordinatorProber } from "../../readiness/coordinator-checks.js";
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
  readonly #coordinators: CoordinatorProber;
  #attemptedMs = -Infinity;
  /** When the coordinators may next be asked about each silent server. All clusters share one request at a time. */
  #surveys = new Map<string, number>();
  #isAsking = false;
  /** The result of the last request, until it is used. */
  #found: { readonly addr: string; readonly by: string; readonly untilMs: number } | undefined;

  constructor(
    log: Pick<ReplicatedLog, "transferLeadership">,
    logger: Logger,
    coordinators: CoordinatorProber,
  ) {
    this.#coordinators = coordinators;
    this.#log = log;
    this.#logger = logger;
  }

  /** Resolves to whether it tried to hand over. Never rejects. */
  async attempt(view: ClusterView, signal: AbortSignal): Promise<boolean> {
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
    const silent = servers.filter(({ failure, isolation }) => failure?.kind === "silent" && !isolation);
    const unreported = silent.filter((server) => !hasFreshReport(view, server));
    void this.#survey(view, unreported.filter(isDue), signal);
    const successorFor = (server: ServerView): string | undefined => {
      const { addr, agent } = server;
      if (!unreported.includes(server))
        return agent?.liveness?.activity === "responsive" ? agent.relayedBy : undefined;
      return this.#found?.addr === addr && nowMs < this.#found.untilMs ? this.#found.by : undefined;
    };
    const unseen = silent.filter(isDue).find(successorFor);
    const to = unseen && successorFor(unseen);
    if (unseen === undefined || to === undefined) return false;
    [this.#attemptedMs, this.#found] = [nowMs, undefined];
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

  /** Without an agent's report, only the coordinators can tell whether one of them reaches more servers than the leader. */
  async #survey(
    { name, nowMs }: ClusterView,
    silent: readonly ServerView[],
    signal: AbortSignal,
  ): Promise<void> {
    const { addr, probedMs = 0 } =
      silent.find(
        (each) => nowMs >= Math.max(each.probedMs + TIMING.secondMs, this.#surveys.get(each.addr) ?? 0),
      ) ?? {};
    if (addr === undefined || this.#isAsking) return;
    this.#surveys = new Map([...this.#surveys].filter(([, nextMs]) => nextMs > nowMs));
    this.#surveys.set(addr, nowMs + Math.min(TIMING.refreshMs, nowMs - probedMs));
    this.#isAsking = true;
    const responses = await askCoordinators(this.#coordinators, name, signal);
    this.#isAsking = false;
    // The leader comes first, and wins a tie.
    const [best] = responses
      .map(({ id, servers }) => ({
        id,
        reached: servers.flatMap((each) => (each.failure === "" ? each.addr : [])),
      }))
      .toSorted((left, right) => right.reached.length - left.reached.length);
    if (best?.id !== this.#coordinators.members()[0]?.id && best?.reached.includes(addr) === true)
      this.#found = { addr, by: best.id, untilMs: nowMs + 2 * TIMING.commandMs };
  }
}
