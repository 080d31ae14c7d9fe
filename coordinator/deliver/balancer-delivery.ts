import type {
  Applier,
  ApplierFactory,
  ApplyOutcome,
  Bundle,
  FencingToken,
  ProxyHealth,
} from "../../agent/appliers/applier.js";
import type { Clock } from "../../common/async/clock.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { updateTimeoutOf } from "../../common/config/proxies/update-timeout.js";
import type { Logger } from "../../common/logging/logger.js";
import { displayText } from "../../common/model/file-texts.js";
import type { Random } from "../../common/async/random.js";
import { FailureLogThrottle } from "../../common/logging/failure-log-throttle.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { AgentSession, Fleet } from "../fleet/fleet.js";
import { renderBalancer } from "../render/render.js";
import type { RolloutRecord } from "../state/proxies/model.js";
import { rolloutHoldOf, isHolding } from "../state/proxies/rollouts.js";
import { stableJson } from "../state/state.js";
import { selectAgents } from "./select-agents.js";
import type { AgentSelection } from "./select-agents.js";
import { BundleTracker } from "./bundle-tracker.js";
import type { EnvoyService } from "./envoy/service.js";
import { LOCAL_TARGET, uniqueProxyName } from "./sync-status.js";
import type { BalancerSyncStatus, ProxySyncStatus } from "./sync-status.js";
import type { DeliveryRecorder } from "./recorder.js";
import type { RenderedHistory } from "./rendered-history.js";
import type { ProxyRolloutState } from "./rollout-watch.js";
import { ProxyDelivery, runsGeneration } from "./proxy-delivery.js";

export type BalancerDependencies = {
  readonly coordinatorId: string;
  readonly replica: Replica;
  readonly fleet: Pick<Fleet, "sessions" | "apply">;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
  readonly createApplier: ApplierFactory;
  readonly envoys: Pick<EnvoyService, "setBundles" | "reload" | "forget" | "statuses">;
  readonly recorder: DeliveryRecorder;
  readonly history: Pick<RenderedHistory, "setWanted" | "remember">;
  /** Removes and returns the state that an agent reported before its proxy had a `ProxyDelivery`. */
  readonly takeReport: (balancer: string, agentId: string) => ApplyOutcome | undefined;
  /** Cancels pending updates of a local proxy. */
  readonly signal: AbortSignal;
  /** Registers work that shutdown waits for. */
  readonly track: (work: Promise<void>) => void;
};

/** Renders one load balancer's configuration, and delivers it to each of its proxies. */
export class BalancerDelivery {
  readonly #deps: BalancerDependencies;
  #config: BalancerConfig;
  /** Rendered with the current settings. */
  readonly #current = new BundleTracker();
  /** Rendered with the previous settings, while a rollout keeps some proxies on them. */
  #previous: BundleTracker | null = null;
  #rollout: RolloutRecord | undefined;
  #waitReason = "";
  readonly #targets = new Map<string, ProxyDelivery>();
  #local: { readonly key: string; readonly applier: Applier; health: ProxyHealth | null } | null = null;

  constructor(config: BalancerConfig, deps: BalancerDependencies) {
    this.#config = config;
    this.#deps = deps;
  }

  /** Records why delivery has not started yet. */
  setWaitReason(reason: string): void {
    this.#waitReason = reason;
  }

  /** Renders again, and sends the result to the proxies if it changed. */
  update(config: BalancerConfig): void {
    this.#config = config;
    this.#waitReason = "";
    this.#renderInto(this.#current, config);
    const rollout = this.#deps.replica.state.rollouts.get(config.name);
    if (rollout === undefined || !isHolding(rollout)) this.#previous = null;
    else this.#renderInto((this.#previous ??= new BundleTracker()), rollout.before);
    if (this.#rollout !== rollout) {
      this.#rollout = rollout;
      // A proxy that switches between old and new settings must not reject the bundle as stale.
      this.#updateFencing();
    }
    this.#deliver();
    this.#recordHistory();
  }

  status(): BalancerSyncStatus {
    const { rendered, refusals } = this.#wanted();
    const proxies = this.#proxyStatuses();
    const unclaimed = proxies.length === 0 ? this.#noProxiesReason() : "";
    return {
      name: this.#config.name,
      wantedGeneration: rendered?.generation ?? "",
      config: displayText(rendered?.files ?? []),
      warnings: [
        ...(this.#waitReason === "" ? [] : [this.#waitReason]),
        ...(unclaimed === "" ? [] : [unclaimed]),
        ...refusals.map((refusal) => `Cannot render the configuration: ${refusal}`),
        ...(rendered?.warnings ?? []),
        ...proxies.flatMap((status) => status.warnings.map((warning) => `${status.target}: ${warning}`)),
      ],
      refusals,
      omitted: rendered?.omitted ?? [],
      unknownProperties: rendered?.unknownProperties ?? [],
      proxies,
      unclaimed,
    };
  }

  /** The last known state of the proxies that this coordinator tracks: its local one, or all if it is the leader. */
  rolloutStates(): readonly ProxyRolloutState[] {
    const { coordinatorId, log } = this.#deps;
    return this.#proxyStatuses()
      .filter(({ target }) => target === LOCAL_TARGET || log.leadership().isLeader)
      .map(({ target, state, error, health }) => ({
        state,
        error,
        proxy: uniqueProxyName(target, coordinatorId),
        problem: health?.problem ?? "",
      }));
  }

  /** The generations that the proxies have applied. A follower knows those of remote proxies only from the log. */
  runningGenerations(): readonly string[] {
    const records = [...this.#deps.replica.state.deliveries.values()];
    return [
      ...records.filter(({ balancer }) => balancer === this.#config.name),
      ...[...this.#targets.values()].map((target) => target.status()),
    ].map(({ appliedGeneration }) => appliedGeneration);
  }

  /** The render errors of the new settings. Empty if there are none, or if the previous settings fail too. */
  newSettingsError(): string {
    const { refusals } = this.#current;
    if (this.#rollout === undefined || refusals.length === 0) return "";
    const previous = renderBalancer(this.#deps.replica.state, this.#rollout.before);
    return previous.kind === "refused" ? "" : refusals.join("; ");
  }

  /** Forces a reload of all proxies. False if nothing has been rendered yet. */
  reload(): boolean {
    if (this.#current.bundle === null) return false;
    this.#deps.envoys.reload(this.#config.name);
    // Only the leader sends updates to agents.
    if (this.#config.deliver === "agents" && !this.#deps.log.leadership().isLeader) return true;
    for (const target of this.#targets.values()) target.reload();
    return true;
  }

  onAgentConnected(agentId: string): void {
    if (this.#config.deliver !== "agents") return;
    this.#reconcileTargets();
    const bundle = this.#bundleFor(agentId);
    if (bundle !== null) this.#targets.get(agentId)?.onConnected(bundle);
  }

  onAgentDisconnected(agentId: string): void {
    this.#targets.get(agentId)?.onDisconnected();
  }

  /** Handles an outcome from an agent. False if the agent has no proxy of this load balancer. */
  onAgentOutcome(agentId: string, outcome: ApplyOutcome): boolean {
    const target = this.#targets.get(agentId);
    // Unsolicited reports (in a Hello, or about drift) have no fencing token.
    if (outcome.fencing.index > 0) target?.onOutcome(outcome);
    else target?.onReport(outcome);
    return target !== undefined;
  }

  /**
   * Called when this coordinator becomes the leader. Resends to the proxies that are not in sync, with the new term in
   * the fencing token so that agents do not attribute the bundle to the previous leader.
   */
  onElected(): void {
    if (this.#config.deliver === "local") return;
    this.#updateFencing();
    for (const [name, target] of this.#targets) {
      const bundle = this.#bundleFor(name);
      if (bundle !== null) target.onElected(bundle);
    }
  }

  async checkLocalDrift(): Promise<void> {
    const target = this.#targets.get(LOCAL_TARGET);
    if (this.#local === null || target?.isConverged !== true) return;
    const { wantedGeneration } = target;
    const { warnings, ...observed } = await this.#local.applier.observe();
    if (warnings !== undefined) target.replaceWarnings(warnings);
    const isSame = runsGeneration(observed, wantedGeneration);
    // A newer generation may have been sent during the observation.
    if (!isSame && target.wantedGeneration === wantedGeneration) target.onDrift(observed);
  }

  close(): void {
    for (const target of this.#targets.values()) target.close();
    this.#local?.applier.close?.();
  }

  #wanted(): BundleTracker {
    // An operator requested the rollback, so the previous settings are the desired ones.
    const isManualRollback = this.#rollout?.phase === "returned" && this.#rollout.reason === "";
    return (isManualRollback ? this.#previous : null) ?? this.#current;
  }

  #recordHistory(): void {
    const { history } = this.#deps;
    for (const tracker of [this.#current, this.#previous]) {
      if (tracker?.rendered == null) continue;
      const { balancer, generation, files } = tracker.rendered;
      const rendered = { balancer, generation, files, clusters: tracker.clusters };
      if (tracker === this.#wanted()) history.setWanted(rendered);
      else history.remember(rendered);
    }
  }

  #proxyStatuses(): readonly ProxySyncStatus[] {
    const { envoys, fleet } = this.#deps;
    const { deliver, name: balancer } = this.#config;
    if (deliver === "ads") return envoys.statuses(balancer);
    const nowMs = this.#deps.clock.monotonicMs();
    const sessions = new Map(fleet.sessions().map((session) => [session.id, session]));
    const healthOf = (name: string): ProxyHealth | null | undefined =>
      name === LOCAL_TARGET ? this.#local?.health : reportedHealthOf(sessions.get(name), balancer);
    return [...this.#targets].map(([name, target]) => withHealth(target.status(healthOf(name)), nowMs));
  }

  async checkLocalHealth(): Promise<void> {
    const local = this.#local;
    if (local !== null) local.health = await local.applier.health();
  }

  /** Retries the failed updates of proxies that have started meanwhile. */
  retryStartedProxies(): void {
    if (![...this.#targets.values()].some(({ hasFailed }) => hasFailed)) return;
    for (const { target, health } of this.#proxyStatuses()) this.#targets.get(target)?.onHealth(health);
  }

  #renderInto(tracker: BundleTracker, settings: BalancerConfig): void {
    const { replica, logger } = this.#deps;
    const { name: balancer } = settings;
    const result = tracker.update(renderBalancer(replica.state, settings), settings, this.#fencing());
    const { bundle, rendered, refusals } = tracker;
    if (result === "refused") logger.error("render.refused", { balancer, problems: refusals });
    if (result !== "changed" || bundle === null) return;
    const { generation, isUrgent, fencing } = bundle;
    const routable = rendered?.routable.size;
    logger.info("render.changed", { balancer, generation, routable, index: fencing.index, isUrgent });
  }

  #updateFencing(): void {
    const fencing = this.#fencing();
    this.#current.updateFencing(fencing);
    this.#previous?.updateFencing(fencing);
  }

  #deliver(): void {
    const { name: balancer, deliver } = this.#config;
    if (this.#current.bundle === null && this.#previous?.bundle == null) return;
    this.#reconcileTargets();
    const { envoys } = this.#deps;
    if (deliver === "ads") envoys.setBundles(balancer, (proxy) => this.#bundleFor(proxy));
    else envoys.forget(balancer);
    for (const [name, target] of this.#targets) {
      const bundle = this.#bundleFor(name);
      if (bundle !== null) target.setBundle(bundle);
    }
  }

  #bundleFor(target: string): Bundle | null {
    const hold = rolloutHoldOf(this.#rollout, uniqueProxyName(target, this.#deps.coordinatorId));
    return (hold === null ? this.#current : this.#previous)?.bundle ?? null;
  }

  /** Creates a `ProxyDelivery` for each proxy, and closes those of removed proxies. */
  #reconcileTargets(): void {
    const wanted = this.#wantedTargets();
    for (const [name, target] of this.#targets) {
      if (wanted.includes(name)) continue;
      target.close();
      this.#targets.delete(name);
    }
    this.#reconcileApplier();
    for (const name of wanted) {
      if (!this.#targets.has(name)) this.#targets.set(name, this.#newTarget(name));
    }
  }

  #wantedTargets(): readonly string[] {
    const { deliver } = this.#config;
    if (deliver === "local") return [LOCAL_TARGET];
    return deliver === "agents" ? this.#agents().ids : [];
  }

  #reconcileApplier(): void {
    const { type: kind, name: balancer, target, mode, deliver } = this.#config;
    if (target === null || deliver !== "local") {
      this.#local?.applier.close?.();
      this.#local = null;
      return;
    }
    const key = stableJson([kind, target, mode]);
    if (this.#local?.key === key) return;
    this.#local?.applier.close?.();
    this.#local = {
      key,
      health: this.#local?.health ?? null,
      applier: this.#deps.createApplier({ kind, balancer, target, mode }),
    };
    this.#targets.get(LOCAL_TARGET)?.close();
    this.#targets.delete(LOCAL_TARGET);
  }

  #newTarget(name: string): ProxyDelivery {
    const { clock, random, takeReport } = this.#deps;
    const failureLog = new FailureLogThrottle(clock);
    const target: ProxyDelivery = new ProxyDelivery({
      target: name,
      clock,
      random,
      send: (bundle) =>
        name === LOCAL_TARGET ? this.#sendLocal(target, bundle) : this.#sendTo(name, bundle),
      timeoutMs: () => this.#updateTimeoutOf(name),
      onSettled: (status) => this.#onSettled(status, failureLog),
    });
    const report = takeReport(this.#config.name, name);
    if (report !== undefined) target.storeReport(report);
    return target;
  }

  #updateTimeoutOf(name: string): number {
    const { name: balancer, target } = this.#config;
    if (name === LOCAL_TARGET) return target === null ? 0 : updateTimeoutOf(target);
    const session = this.#deps.fleet.sessions().find(({ id }) => id === name);
    return session?.updateTimeouts?.get(balancer) ?? 0;
  }

  #sendLocal(target: ProxyDelivery, bundle: Bundle): boolean {
    const { track, signal } = this.#deps;
    if (this.#local === null) return false;
    track(
      this.#local.applier.apply(bundle, signal).then((outcome) => {
        if (outcome.isDuplicate !== true) target.onOutcome(outcome);
      }),
    );
    return true;
  }

  #sendTo(agentId: string, bundle: Bundle): boolean {
    const { fleet, log } = this.#deps;
    return log.leadership().isLeader && fleet.apply(agentId, bundle);
  }

  #onSettled(status: ProxySyncStatus, failureLog: FailureLogThrottle): void {
    const { logger, recorder } = this.#deps;
    const { name: balancer } = this.#config;
    const { target, wantedGeneration, appliedGeneration, method, durationMs, state, error } = status;
    const fields = {
      balancer,
      target,
      wanted: wantedGeneration,
      applied: appliedGeneration,
      method,
      durationMs,
    };
    if (state === "converged") {
      logger.info("delivery.converged", { ...fields, ...failureLog.recovered() });
    } else {
      const failureFields = failureLog.failed(stableReasonOf(status));
      if (failureFields !== null) logger.warn(`delivery.${state}`, { ...fields, ...failureFields, error });
    }
    recorder.record(balancer, status);
  }

  #noProxiesReason(): string {
    const { deliver } = this.#config;
    if (deliver === "ads") return "No Envoy has connected yet";
    return deliver === "agents" ? this.#agents().problem : "";
  }

  #agents(): AgentSelection {
    const { fleet, replica } = this.#deps;
    return selectAgents(this.#config, fleet.sessions(), replica.state.agents.values());
  }

  /** A new leader uses its term immediately, even before the first entry of that term is applied. */
  #fencing(): FencingToken {
    const { term, index } = this.#deps.replica.state;
    const { isLeader, term: leaderTerm } = this.#deps.log.leadership();
    return { term: isLeader ? Math.max(term, leaderTerm) : term, index };
  }
}

/** The findings of a disconnected agent are outdated. Its last count of draining connections still holds back a drain. */
function reportedHealthOf(session: AgentSession | undefined, balancer: string): ProxyHealth | undefined {
  const health = session?.proxyHealth?.get(balancer);
  if (health === undefined || session?.isConnected === true) return health;
  return { ...health, problem: "", unanswered: [], faults: [], silentSinceMs: null };
}

/** Shows a hung proxy as behind, regardless of its last update, because it serves no traffic. */
function withHealth(status: ProxySyncStatus, nowMs: number): ProxySyncStatus {
  const sinceMs = status.health?.silentSinceMs ?? null;
  if (sinceMs === null || status.state === "unreachable") return status;
  const lagMs = Math.max(status.lagMs, nowMs - sinceMs);
  const error = `The proxy is not responding${status.error && `. Last update: ${status.error}`}`;
  return { ...status, state: "behind", lagMs, error };
}

/** The error without the parts that vary between attempts: the generation and HAProxy's process IDs. */
function stableReasonOf({ state, error, wantedGeneration }: ProxySyncStatus): string {
  const stable = wantedGeneration === "" ? error : error.replaceAll(wantedGeneration, "");
  return `${state}: ${stable.replaceAll(/\(\d+\)/g, "")}`;
}
