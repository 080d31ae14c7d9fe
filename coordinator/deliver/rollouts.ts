import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { RolloutRecord } from "../state/proxies/model.js";
import { RolloutWatch } from "./rollout-watch.js";
import type { ProxyRolloutState } from "./rollout-watch.js";

export type RolloutsOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Refreshes the health of the load balancer's local proxy. */
  readonly checkLocalHealth: (balancer: string) => Promise<void>;
  /** The proxies of a load balancer that this coordinator tracks. */
  readonly proxiesOf: (balancer: string) => readonly ProxyRolloutState[];
  /** Why the new settings cannot be rendered although the previous ones can. Empty otherwise. */
  readonly renderErrorOf: (balancer: string) => string;
};

const POLL_MS = 1_000;

/**
 * Advances or rolls back the rollouts in progress. The leader decides all steps, except that a follower may roll back
 * its own local proxy, which only it can observe. In the stored state, "everywhere" means that all proxies get the new
 * settings, and "returned" means rolled back.
 */
export class Rollouts {
  readonly #options: RolloutsOptions;
  readonly #watches = new Map<string, RolloutWatch>();
  readonly #stopping = new AbortController();
  #running: Promise<void> | null = null;

  constructor(options: RolloutsOptions) {
    this.#options = options;
  }

  /** Starts the polling loop unless it is already running. */
  wake(): void {
    const active = this.#inProgress();
    if (this.#stopping.signal.aborted || active.length === 0) return;
    // Take the health baseline now, before the new settings can affect it.
    for (const rollout of active) this.#ensureWatch(rollout);
    this.#running ??= this.#run().finally(() => (this.#running = null));
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    for (let active = this.#inProgress(); active.length > 0 && !signal.aborted; active = this.#inProgress()) {
      for (const rollout of active) await this.#evaluate(rollout);
      await clock.sleep(POLL_MS, signal);
    }
    this.#watches.clear();
  }

  #inProgress(): readonly RolloutRecord[] {
    return [...this.#options.replica.state.rollouts.values()].filter(
      ({ phase }) => phase === "canary" || phase === "everywhere",
    );
  }

  #ensureWatch(rollout: RolloutRecord): RolloutWatch {
    const { replica, proxiesOf } = this.#options;
    const { balancer, revision, phase } = rollout;
    const old = this.#watches.get(balancer);
    if (old?.rollout === rollout) return old;
    // Reuse the baseline within a phase. A new one would ignore problems that the new settings have already caused.
    const isSamePhase = old?.rollout.revision === revision && old.rollout.phase === phase;
    const unhealthy = proxiesOf(balancer).flatMap(({ proxy, problem }) => (problem === "" ? [] : proxy));
    const canaryMs = replica.state.config.value.balancers[balancer]?.canaryMs ?? 0;
    const watch = new RolloutWatch(rollout, canaryMs, isSamePhase ? old.unhealthyBefore : new Set(unhealthy));
    this.#watches.set(balancer, watch);
    return watch;
  }

  async #evaluate(rollout: RolloutRecord): Promise<void> {
    const { replica, log, clock, logger, checkLocalHealth, proxiesOf, renderErrorOf } = this.#options;
    const { balancer, revision } = rollout;
    // The record may have changed while another rollout was evaluated.
    if (replica.state.rollouts.get(balancer) !== rollout) return;
    const watch = this.#ensureWatch(rollout);
    await checkLocalHealth(balancer);
    const step = watch.next(proxiesOf(balancer), renderErrorOf(balancer), clock.monotonicMs());
    const mayPropose = log.leadership().isLeader || (step?.kind === "returned" && step.proxy !== null);
    if (step === null || !mayPropose || replica.state.rollouts.get(balancer) !== rollout) return;
    try {
      await replica.propose({ type: "moveRollout", balancer, revision, step }, "leader");
    } catch (thrown) {
      // The next evaluation proposes the step again.
      logger.debug("rollout.not_moved", { balancer, error: messageOf(thrown) });
    }
  }
}
