/** Runs one control loop per unfinished rolling restart while this coordinator is the leader: observe, plan, execute. */
import type { Clock } from "../../common/async/clock.js";
import { hasRoles, hasRoleCheck } from "../../common/config/cluster-types.js";
import { messageOf } from "../../common/errors.js";
import { RepeatFilter } from "../../common/logging/failure-log-throttle.js";
import type { Logger } from "../../common/logging/logger.js";
import { BY_ROLLING_RESTART } from "../../common/model/redis/failover.js";
import type { FailoverManager } from "../redis/failover/failover-manager.js";
import type { ReplicationSummary } from "../redis/failover/reports/replication-summary.js";
import type { Fleet } from "../../coordinator/fleet/fleet.js";
import type { ReplicatedLog } from "../../coordinator/log/replicated-log.js";
import type { Replica } from "../../coordinator/replica/replica.js";
import type { NodeRecord } from "../../coordinator/state/model.js";
import type { RestartRecord, RestartSettings } from "../../coordinator/state/restarts/model.js";
import { isBeingRestarted } from "../../coordinator/state/restarts/rules.js";
import { clusterConfig } from "../../coordinator/state/state.js";
import { summarizeCheckedRoles } from "./checked-roles.js";
import { localAgentId, RestartObserver } from "./observer.js";
import type { RestartObserverOptions } from "./observer.js";
import { restartOrder } from "./order.js";
import { planRestart } from "./plan.js";
import { prepareRestart } from "./preflight.js";
import type { PreparedRestart } from "./preflight.js";

type RestartLoopOptions = Pick<RestartObserverOptions, "drainOf"> & {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly fleet: Pick<Fleet, "sessions" | "localAgentOf" | "run" | "listen">;
  readonly failovers: Pick<FailoverManager, "replicationOf" | "switchOverFrom">;
  readonly clock: Clock;
  readonly logger: Logger;
};

const POLL_MS = 250;
/** An order or its result can be lost with a stream. The agent ignores an order that it is running. */
const RESEND_MS = 2_000;
/** Each attempt can pause writes for a second if the replica lags. */
const SWITCHOVER_RETRY_MS = 10_000;

/** The leader's memory of one restart. Times are monotonic. */
type Controller = {
  readonly observer: RestartObserver;
  readonly stopping: AbortController;
  waiting: ReadonlyMap<number, string>;
  sentAtMs: number;
  failedSwitchover: { readonly problem: string; readonly retryAtMs: number } | null;
};

export class RestartLoop {
  readonly #options: RestartLoopOptions;
  /** By the restart's ID. */
  readonly #controllers = new Map<string, Controller>();
  readonly #unsubscribe: readonly (() => void)[];

  constructor(options: RestartLoopOptions) {
    const { replica, log, fleet } = options;
    this.#options = options;
    const sync = (): void => this.#sync(log.leadership().isLeader);
    this.#unsubscribe = [
      log.onLeadership(sync),
      replica.onReplaced(sync),
      replica.onApplied(sync),
      fleet.listen({
        onReports: (agentId, reports) =>
          this.#forEach((observer, restart) => observer.onReports(restart, agentId, reports)),
        onRunEnded: (agentId, end) =>
          this.#forEach((observer, restart) => observer.onRunEnded(restart, agentId, end)),
      }),
    ];
    sync();
  }

  /** Plans a new restart, and changes nothing. @throws ClusterduckError if it could not finish. */
  async prepare(settings: RestartSettings): Promise<PreparedRestart> {
    const { replica, fleet } = this.#options;
    const replication = await this.#replicationOf(settings.cluster);
    const sessions = new Map(fleet.sessions().map((session) => [session.id, session]));
    const agentOf = (node: NodeRecord): string => localAgentId(fleet, node);
    return prepareRestart({ state: replica.state, replication, sessions, agentOf }, settings);
  }

  /** What the nodes of a restart wait for, by their position. Known only to the leader. */
  waitingOf(id: string): ReadonlyMap<number, string> {
    return this.#controllers.get(id)?.waiting ?? new Map();
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#sync(false);
  }

  #forEach(visit: (observer: RestartObserver, restart: RestartRecord) => void): void {
    for (const [id, { observer }] of this.#controllers) {
      const restart = this.#options.replica.state.restarts.get(id);
      if (restart !== undefined) visit(observer, restart);
    }
  }

  #sync(isLeader: boolean): void {
    const { restarts } = this.#options.replica.state;
    for (const [id, { stopping }] of this.#controllers) {
      if (isLeader && hasWork(restarts.get(id))) continue;
      stopping.abort();
      this.#controllers.delete(id);
    }
    if (!isLeader) return;
    for (const [id, restart] of restarts) {
      if (!hasWork(restart) || this.#controllers.has(id)) continue;
      const controller: Controller = {
        observer: new RestartObserver(this.#options),
        stopping: new AbortController(),
        waiting: new Map(),
        sentAtMs: -Infinity,
        failedSwitchover: null,
      };
      this.#controllers.set(id, controller);
      void this.#run(id, controller);
    }
  }

  /** Never rejects. */
  async #run(id: string, controller: Controller): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = controller.stopping;
    const failures = new RepeatFilter();
    for (let hasAdvanced = false; ;) {
      if (!hasAdvanced) await clock.sleep(POLL_MS, signal);
      if (signal.aborted) return;
      hasAdvanced = await this.#cycle(id, controller).catch((thrown: unknown) => {
        const message = messageOf(thrown);
        if (failures.isNew(message) && !signal.aborted)
          logger.warn("restart.step_failed", { restart: id, message });
        return false;
      });
    }
  }

  /** Resolves to whether a step was committed. */
  async #cycle(id: string, controller: Controller): Promise<boolean> {
    const { replica, failovers, clock, logger } = this.#options;
    const known = replica.state.restarts.get(id);
    const replication = known?.isReplicated === true ? await this.#replicationOf(known.cluster) : null;
    const restart = replica.state.restarts.get(id);
    if (restart === undefined || controller.stopping.signal.aborted) return false;
    const { cluster } = restart;
    const failed = controller.failedSwitchover;
    const switchoverProblem =
      failed !== null && clock.monotonicMs() < failed.retryAtMs ? failed.problem : null;
    const action = planRestart({ ...controller.observer.view(restart), replication, switchoverProblem });
    if (action.kind === "wait") {
      controller.waiting = action.reasons;
      this.#sendOrders(restart, controller);
      return false;
    }
    const { at } = action;
    const { addr = "", index: ifIndex = 0 } = restart.nodes[at] ?? {};
    if (action.kind === "switchOver") {
      controller.waiting = new Map([[at, "switching over to a replica"]]);
      await failovers.switchOverFrom({ cluster, addr }, BY_ROLLING_RESTART).catch((thrown: unknown) => {
        const retryAtMs = clock.monotonicMs() + SWITCHOVER_RETRY_MS;
        controller.failedSwitchover = { problem: messageOf(thrown), retryAtMs };
      });
      return false;
    }
    const { step } = action;
    controller.waiting = new Map([...controller.waiting].filter(([other]) => other !== at));
    const { result } = await replica.propose({ type: "stepRestart", id, at, ifIndex, step }, "leader");
    if (result.isAccepted) logger.info("restart.step", { restart: id, cluster, node: addr, step: step.kind });
    if (step.kind === "run") controller.sentAtMs = -Infinity;
    return result.isAccepted;
  }

  #sendOrders(restart: RestartRecord, controller: Controller): void {
    const { fleet, clock } = this.#options;
    if (clock.monotonicMs() - controller.sentAtMs < RESEND_MS) return;
    controller.sentAtMs = clock.monotonicMs();
    for (const entry of restart.nodes)
      if (entry.phase === "restarting") fleet.run(entry.agent, restartOrder(restart, entry));
  }

  async #replicationOf(cluster: string): Promise<ReplicationSummary | null> {
    const { replica, failovers } = this.#options;
    const config = clusterConfig(replica.state, cluster);
    if (hasRoleCheck(config)) return summarizeCheckedRoles(replica.state, cluster);
    return config !== undefined && hasRoles(config) ? failovers.replicationOf(cluster) : null;
  }
}

function hasWork(restart: RestartRecord | undefined): boolean {
  return (
    restart?.endedAtMs === null && (restart.status === "running" || restart.nodes.some(isBeingRestarted))
  );
}
