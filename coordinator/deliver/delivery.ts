import type { ApplyOutcome } from "../../agent/appliers/applier.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { messageOf } from "../../common/errors.js";
import { systemRandom } from "../../common/async/random.js";
import type { Random } from "../../common/async/random.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Fleet } from "../fleet/fleet.js";
import { BalancerDelivery } from "./balancer-delivery.js";
import type { BalancerDependencies } from "./balancer-delivery.js";
import { hasInitialResults } from "./first-round.js";
import type { BalancerSyncStatus } from "./sync-status.js";
import { DeliveryRecorder } from "./recorder.js";
import { RenderedHistory } from "./rendered-history.js";
import { Rollouts } from "./rollouts.js";
import { pollPause } from "../../common/async/repeat.js";
import { clustersToRender } from "../replica/replica.js";

export type DeliveryOptions = Pick<
  BalancerDependencies,
  "coordinatorId" | "replica" | "clock" | "logger" | "createApplier" | "envoys"
> & {
  readonly fleet: Pick<Fleet, "sessions" | "apply" | "listen">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly random?: Random;
  /** How often local proxies are checked for drift. Default: 10 s. */
  readonly observeEveryMs?: number;
};

const OBSERVE_EVERY_MS = 10_000;
const HEALTH_EVERY_MS = 1_000;
const READY_POLL_MS = 100;

/**
 * Keeps the proxies in sync with the replicated state: renders after each relevant log entry, sends what changed, and
 * tracks the results. Each coordinator updates its own local proxies; only the leader updates agents.
 */
export class Delivery {
  readonly history = new RenderedHistory((name) => this.#balancers.get(name)?.runningGenerations() ?? []);
  readonly #options: DeliveryOptions;
  readonly #balancers = new Map<string, BalancerDelivery>();
  readonly #readyClusters = new Set<string>();
  readonly #waitingBalancers = new Set<string>();
  readonly #recorder: DeliveryRecorder;
  readonly #rollouts: Rollouts;
  readonly #stopping = new AbortController();
  readonly #running = new Set<Promise<void>>();
  readonly #unsubscribe: (() => void)[] = [];
  /** Reports from agents whose proxy has no `ProxyDelivery` yet. Key: `balancer@agent`. */
  readonly #reports = new Map<string, ApplyOutcome>();
  #cancelReadyPoll: () => void = () => undefined;
  /** Monotonic time at which the log caught up, or null until then. */
  #caughtUpMs: number | null = null;

  constructor(options: DeliveryOptions) {
    this.#options = options;
    const { replica, fleet, log, logger, clock } = options;
    // Only the leader commits results. A follower logs those of its local proxy.
    const mayRecord = (): boolean => log.leadership().isLeader;
    this.#recorder = new DeliveryRecorder({ replica, logger, mayRecord });
    this.#rollouts = new Rollouts({
      replica,
      log,
      logger,
      clock,
      checkLocalHealth: async (balancer) => this.#balancers.get(balancer)?.checkLocalHealth(),
      proxiesOf: (balancer) => this.#balancers.get(balancer)?.rolloutStates() ?? [],
      renderErrorOf: (balancer) => this.#balancers.get(balancer)?.newSettingsError() ?? "",
    });
    this.#unsubscribe.push(
      replica.onApplied((applied) => {
        if (this.#caughtUpMs === null) return;
        const touched = clustersToRender(applied);
        if (touched === "all") this.#updateAll();
        else if (touched.size > 0) this.#updateForClusters(touched);
      }),
      replica.onReplaced(() => {
        if (this.#caughtUpMs !== null) this.#updateAll();
      }),
      fleet.listen({
        // The proxy reports in the agent's Hello are emitted after this event. Defer, so that they are handled first.
        onFound: (session) => queueMicrotask(() => this.#onAgentConnected(session.id, session.proxies)),
        onLost: (session) => this.#onAgentDisconnected(session.id),
        onApplied: (agentId, outcome) => {
          const isKnown = this.#balancers.get(outcome.balancer)?.onAgentOutcome(agentId, outcome) === true;
          // Keep only unsolicited reports. The outcome of an unknown update is useless.
          if (!isKnown && outcome.fencing.index === 0)
            this.#reports.set(`${outcome.balancer}@${agentId}`, outcome);
        },
      }),
      log.onLeadership((leadership) => {
        if (!leadership.isLeader || this.#caughtUpMs === null) return;
        this.#updateAll();
        for (const balancer of this.#balancers.values()) balancer.onElected();
      }),
    );
    // Not tracked, because without a leader it would delay a stop.
    void this.#catchUp().then(() => this.#track(this.#run()));
    this.#track(this.#watchHealth());
  }

  /** The status of every configured load balancer and its proxies. */
  balancers(): readonly BalancerSyncStatus[] {
    return [...this.#balancers.values()].map((balancer) => balancer.status());
  }

  /** Forces all proxies of a load balancer to reload. False if nothing is rendered for that name. */
  reload(balancer: string): boolean {
    return this.#balancers.get(balancer)?.reload() ?? false;
  }

  /** Stops delivery, after waiting for updates of local proxies that are in flight. */
  async close(): Promise<void> {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#cancelReadyPoll();
    this.#stopping.abort();
    for (const balancer of this.#balancers.values()) balancer.close();
    await Promise.allSettled(this.#running);
    await this.#rollouts.close();
    await this.#recorder.close();
  }

  /** Resolves when the state is current, or after a stop. Never rejects. */
  async #catchUp(): Promise<void> {
    const { replica, clock, logger } = this.#options;
    const { signal } = this.#stopping;
    for (;;) {
      try {
        await replica.readBarrier();
        return;
      } catch (thrown) {
        if (signal.aborted) return;
        logger.debug("delivery.waiting_for_log", { error: messageOf(thrown) });
        await clock.sleep(READY_POLL_MS, signal);
      }
    }
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    if (signal.aborted) return;
    this.#caughtUpMs = clock.monotonicMs();
    this.#updateAll();
    const everyMs = this.#options.observeEveryMs ?? OBSERVE_EVERY_MS;
    while (!signal.aborted) {
      await pollPause(clock, everyMs, signal);
      if (signal.aborted) return;
      // A snapshot or an expired override can change the state without a log entry.
      this.#updateAll();
      for (const balancer of this.#balancers.values()) await balancer.checkLocalDrift();
    }
  }

  async #watchHealth(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      await Promise.all([...this.#balancers.values()].map((balancer) => balancer.checkLocalHealth()));
      for (const balancer of this.#balancers.values()) balancer.retryStartedProxies();
      await pollPause(this.#options.clock, HEALTH_EVERY_MS, signal);
    }
  }

  #updateAll(): void {
    const { balancers, clusters } = this.#options.replica.state.config.value;
    // A cluster that is added again must wait for its first health results again.
    for (const name of this.#readyClusters)
      if (!Object.hasOwn(clusters, name)) this.#readyClusters.delete(name);
    for (const [name, balancer] of this.#balancers) {
      if (Object.hasOwn(balancers, name)) continue;
      // The proxies of a removed load balancer keep their last configuration.
      balancer.close();
      this.#options.envoys.forget(name);
      this.history.forget(name);
      this.#balancers.delete(name);
    }
    for (const config of Object.values(balancers)) this.#updateBalancer(config);
  }

  #updateForClusters(clusters: ReadonlySet<string>): void {
    for (const config of Object.values(this.#options.replica.state.config.value.balancers)) {
      if (config.clusters.some((cluster) => clusters.has(cluster))) this.#updateBalancer(config);
    }
  }

  #updateBalancer(config: BalancerConfig): void {
    const balancer = this.#ensureDelivery(config);
    const unready = config.clusters.filter((cluster) => !this.#isReady(cluster));
    if (unready.length > 0) {
      balancer.setWaitReason(`Waiting for the first health check results of ${unready.join(", ")}`);
      this.#pollReady(config.name);
      return;
    }
    balancer.update(config);
    this.#rollouts.wake();
  }

  #onAgentConnected(agentId: string, proxies: readonly string[]): void {
    if (this.#caughtUpMs === null) return;
    for (const name of proxies) this.#balancers.get(name)?.onAgentConnected(agentId);
  }

  #onAgentDisconnected(agentId: string): void {
    for (const key of this.#reports.keys()) if (key.endsWith(`@${agentId}`)) this.#reports.delete(key);
    for (const balancer of this.#balancers.values()) balancer.onAgentDisconnected(agentId);
  }

  #isReady(cluster: string): boolean {
    if (this.#caughtUpMs === null) return false;
    if (this.#readyClusters.has(cluster)) return true;
    const { replica, clock } = this.#options;
    const waitedMs = clock.monotonicMs() - this.#caughtUpMs;
    if (!hasInitialResults(replica.state, cluster, waitedMs)) return false;
    this.#readyClusters.add(cluster);
    return true;
  }

  #pollReady(balancer: string): void {
    const isPolling = this.#waitingBalancers.size > 0;
    this.#waitingBalancers.add(balancer);
    if (isPolling) return;
    this.#cancelReadyPoll = this.#options.clock.after(READY_POLL_MS, () => {
      const names = [...this.#waitingBalancers];
      this.#waitingBalancers.clear();
      const { balancers } = this.#options.replica.state.config.value;
      for (const name of names) {
        const config = Object.hasOwn(balancers, name) ? balancers[name] : undefined;
        if (config !== undefined) this.#updateBalancer(config);
      }
    });
  }

  #ensureDelivery(config: BalancerConfig): BalancerDelivery {
    const existing = this.#balancers.get(config.name);
    if (existing !== undefined) return existing;
    const created = new BalancerDelivery(config, {
      random: systemRandom,
      ...this.#options,
      recorder: this.#recorder,
      history: this.history,
      takeReport: (balancer, agentId) => {
        const key = `${balancer}@${agentId}`;
        const report = this.#reports.get(key);
        this.#reports.delete(key);
        return report;
      },
      signal: this.#stopping.signal,
      track: (work) => this.#track(work),
    });
    this.#balancers.set(config.name, created);
    return created;
  }

  #track(work: Promise<void>): void {
    const tracked = work.catch((thrown: unknown) => {
      this.#options.logger.error("delivery.broken", { error: thrown });
    });
    this.#running.add(tracked);
    void tracked.finally(() => this.#running.delete(tracked));
  }
}
