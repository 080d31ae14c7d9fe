import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { RolloutRecord } from "../state/model.js";
import { RolloutWatch } from "./rollout-watch.js";
import type { Standing } from "./rollout-watch.js";

export type RolloutsOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Finds out anew how the balancer's proxy on this host is. */
  readonly lookAt: (balancer: string) => Promise<void>;
  /** The proxies of a balancer that this coordinator knows enough of to speak for them. */
  readonly standings: (balancer: string) => readonly Standing[];
  /** As `RolloutWatch.next` takes it. */
  readonly refusalOf: (balancer: string) => string;
};

const LOOK_EVERY_MS = 1_000;

/**
 * Takes changed settings on, or back, as long as any are under way. The leader does it for the tier; of the others each
 * speaks for the proxy beside it, which nobody else sees.
 */
export class Rollouts {
  readonly #options: RolloutsOptions;
  readonly #watches = new Map<string, RolloutWatch>();
  readonly #stopping = new AbortController();
  #running: Promise<void> | null = null;

  constructor(options: RolloutsOptions) {
    this.#options = options;
  }

  /** Begins to look, unless it does already. */
  wake(): void {
    const open = this.#open();
    if (this.#stopping.signal.aborted || open.length === 0) return;
    // Now: a later look might see already what the new settings have done.
    for (const rollout of open) this.#watchOf(rollout);
    this.#running ??= this.#run().finally(() => (this.#running = null));
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    for (let open = this.#open(); open.length > 0 && !signal.aborted; open = this.#open()) {
      for (const rollout of open) await this.#look(rollout);
      await clock.sleep(LOOK_EVERY_MS, signal);
    }
    this.#watches.clear();
  }

  #open(): readonly RolloutRecord[] {
    return [...this.#options.replica.state.rollouts.values()].filter(
      ({ phase }) => phase === "canary" || phase === "everywhere",
    );
  }

  #watchOf(rollout: RolloutRecord): RolloutWatch {
    const { replica, standings } = this.#options;
    const { balancer, revision, phase } = rollout;
    const known = this.#watches.get(balancer);
    if (known?.rollout === rollout) return known;
    // That one proxy has gone back excuses no other.
    const goesOn = known?.rollout.revision === revision && known.rollout.phase === phase;
    const unwell = standings(balancer).flatMap(({ proxy, problem }) => (problem === "" ? [] : proxy));
    const canaryMs = replica.state.config.value.balancers[balancer]?.canaryMs ?? 0;
    const watch = new RolloutWatch(rollout, canaryMs, goesOn ? known.unwellBefore : new Set(unwell));
    this.#watches.set(balancer, watch);
    return watch;
  }

  async #look(rollout: RolloutRecord): Promise<void> {
    const { replica, log, clock, logger, lookAt, standings, refusalOf } = this.#options;
    const { balancer, revision } = rollout;
    // Its record may have been replaced while another was looked at.
    if (replica.state.rollouts.get(balancer) !== rollout) return;
    const watch = this.#watchOf(rollout);
    await lookAt(balancer);
    const step = watch.next(standings(balancer), refusalOf(balancer), clock.monotonicMs());
    const isMine = log.leadership().isLeader || (step?.kind === "returned" && step.proxy !== null);
    if (step === null || !isMine || replica.state.rollouts.get(balancer) !== rollout) return;
    try {
      await replica.propose({ type: "moveRollout", balancer, revision, step }, "leader");
    } catch (thrown) {
      // The next look comes to the same.
      logger.debug("rollout.not_moved", { balancer, error: messageOf(thrown) });
    }
  }
}
