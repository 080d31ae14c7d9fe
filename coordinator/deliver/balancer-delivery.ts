import type {
  Applier,
  ApplierFactory,
  ApplyOutcome,
  Bundle,
  FencingToken,
  ProxyHealth,
} from "../../appliers/applier.js";
import type { Clock } from "../../common/async/clock.js";
import type { BalancerConfig } from "../../common/config/model.js";
import { updateTimeoutOf } from "../../common/config/update-timeout.js";
import { assertNever } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { displayText } from "../../common/model/file-texts.js";
import type { Random } from "../../common/async/random.js";
import { FailureLogThrottle } from "../../common/logging/failure-log-throttle.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Fleet } from "../fleet/fleet.js";
import { renderBalancer } from "../render/render.js";
import type { RolloutRecord } from "../state/model.js";
import { holdOf, isHolding } from "../state/proxies/rollouts.js";
import { chosenAgents } from "./chosen-agents.js";
import type { ChosenAgents } from "./chosen-agents.js";
import { Edition } from "./edition.js";
import type { EnvoyService } from "./envoy/service.js";
import { LOCAL_TARGET, rolloutName } from "./ledger.js";
import type { BalancerLine, LedgerLine } from "./ledger.js";
import type { DeliveryRecorder } from "./recorder.js";
import type { Standing } from "./rollout-watch.js";
import { Target } from "./target.js";

export type BalancerParts = {
  readonly coordinatorId: string;
  readonly replica: Replica;
  readonly fleet: Pick<Fleet, "sessions" | "apply">;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
  readonly createApplier: ApplierFactory;
  readonly envoys: Pick<EnvoyService, "want" | "retry" | "forget" | "lines">;
  readonly recorder: DeliveryRecorder;
  /** What an agent said it holds before it was a target, once. */
  readonly takeReport: (balancer: string, agentId: string) => ApplyOutcome | undefined;
  /** Ends what waits at a local proxy. */
  readonly signal: AbortSignal;
  /** Is waited for at the end. */
  readonly track: (work: Promise<void>) => void;
};

/** One balancer: what its proxies should run, and how each of them stands to that. */
export class BalancerDelivery {
  readonly #parts: BalancerParts;
  #config: BalancerConfig;
  /** With the settings of the configuration. */
  readonly #configured = new Edition();
  /** With those from before, while some of the proxies have them. */
  #former: Edition | null = null;
  #rollout: RolloutRecord | undefined;
  /** What it waits for. */
  #waitsFor = "";
  readonly #targets = new Map<string, Target>();
  #local: { readonly key: string; readonly applier: Applier; health: ProxyHealth | null } | null = null;

  constructor(config: BalancerConfig, parts: BalancerParts) {
    this.#config = config;
    this.#parts = parts;
  }

  /** Nothing is ordered yet. */
  wait(reason: string): void {
    this.#waitsFor = reason;
  }

  /** Renders anew, and orders what has changed. */
  update(config: BalancerConfig): void {
    this.#config = config;
    this.#waitsFor = "";
    this.#render(this.#configured, config);
    const rollout = this.#parts.replica.state.rollouts.get(config.name);
    if (rollout === undefined || !isHolding(rollout)) this.#former = null;
    else this.#render((this.#former ??= new Edition()), rollout.before);
    if (this.#rollout !== rollout) {
      this.#rollout = rollout;
      // A proxy that goes from one edition to the other must not take that for an older order.
      this.#renew(this.#fencing());
    }
    this.#order();
  }

  line(): BalancerLine {
    // Somebody wants those from before.
    const isAskedBack = this.#rollout?.phase === "returned" && this.#rollout.reason === "";
    const { rendered, refusals } = (isAskedBack ? this.#former : null) ?? this.#configured;
    const proxies = this.#lines();
    const unclaimed = proxies.length === 0 ? this.#whyUnclaimed() : "";
    return {
      name: this.#config.name,
      wantedGeneration: rendered?.generation ?? "",
      config: displayText(rendered?.files ?? []),
      warnings: [
        ...(this.#waitsFor === "" ? [] : [this.#waitsFor]),
        ...(unclaimed === "" ? [] : [unclaimed]),
        ...refusals.map((refusal) => `Cannot render the configuration: ${refusal}`),
        ...(rendered?.warnings ?? []),
        ...proxies.flatMap((line) => line.warnings.map((warning) => `${line.target}: ${warning}`)),
      ],
      refusals,
      proxies,
      unclaimed,
    };
  }

  /** Of the proxies that this coordinator may speak for, as they were last seen. */
  standings(): readonly Standing[] {
    const { coordinatorId, log } = this.#parts;
    return this.#lines()
      .filter(({ target }) => target === LOCAL_TARGET || log.leadership().isLeader)
      .map(({ target, state, error, health }) => ({
        state,
        error,
        proxy: rolloutName(target, coordinatorId),
        problem: health?.problem ?? "",
      }));
  }

  /** Why the configured settings cannot be rendered while those from before can; empty: they can. */
  refusalOfSettings(): string {
    const { refusals } = this.#configured;
    if (this.#rollout === undefined || refusals.length === 0) return "";
    const former = renderBalancer(this.#parts.replica.state, this.#rollout.before);
    return former.kind === "refused" ? "" : refusals.join("; ");
  }

  /** False when nothing was ever rendered. */
  reload(): boolean {
    if (this.#configured.bundle === null) return false;
    this.#parts.envoys.retry(this.#config.name);
    // What agents do is ordered by the leader alone.
    if (this.#config.deliver === "agents" && !this.#parts.log.leadership().isLeader) return true;
    for (const target of this.#targets.values()) target.reload();
    return true;
  }

  agentFound(agentId: string): void {
    if (this.#config.deliver !== "agents") return;
    this.#alignTargets();
    const bundle = this.#bundleFor(agentId);
    if (bundle !== null) this.#targets.get(agentId)?.found(bundle);
  }

  agentLost(agentId: string): void {
    this.#targets.get(agentId)?.lost();
  }

  /** False: it is no target of this balancer. */
  told(agentId: string, outcome: ApplyOutcome): boolean {
    const target = this.#targets.get(agentId);
    // What an agent tells unasked (in its Hello, or because it saw drift) has no position.
    if (outcome.fencing.index > 0) target?.answer(outcome);
    else target?.sighted(outcome);
    return target !== undefined;
  }

  /**
   * A new leader does not know what the one before had ordered from agents: what is there already is not made
   * again, and whatever it orders bears its own term, or agents would take it for an order of the one before.
   */
  lead(): void {
    if (this.#config.deliver === "local") return;
    this.#renew(this.#fencing());
    for (const [name, target] of this.#targets) {
      const bundle = this.#bundleFor(name);
      if (bundle !== null) target.lead(bundle);
    }
  }

  /** Looks whether the local proxy still runs what it had converged to. */
  async observeLocal(): Promise<void> {
    const target = this.#targets.get(LOCAL_TARGET);
    if (this.#local === null || target?.isConverged !== true) return;
    const { wantedGeneration } = target;
    const seen = await this.#local.applier.observe();
    const isSame =
      seen.error === "" &&
      seen.appliedGeneration === wantedGeneration &&
      (seen.observedGeneration === "" || seen.observedGeneration === wantedGeneration);
    // It may have been ordered something newer while we looked.
    if (!isSame && target.wantedGeneration === wantedGeneration) target.drift(seen);
  }

  close(): void {
    for (const target of this.#targets.values()) target.close();
  }

  #lines(): readonly LedgerLine[] {
    const { envoys, fleet } = this.#parts;
    const { deliver, name: balancer } = this.#config;
    if (deliver === "ads") return envoys.lines(balancer);
    const nowMs = this.#parts.clock.monotonicMs();
    const sessions = new Map(fleet.sessions().map((session) => [session.id, session]));
    const healthOf = (name: string): ProxyHealth | null | undefined =>
      name === LOCAL_TARGET ? this.#local?.health : sessions.get(name)?.proxyHealth?.get(balancer);
    return [...this.#targets].map(([name, target]) =>
      withHealth({ ...target.line(), health: healthOf(name) ?? null }, nowMs),
    );
  }

  /** Looks at how the local proxy itself is doing. */
  async lookAtLocal(): Promise<void> {
    const local = this.#local;
    if (local !== null) local.health = await local.applier.health();
  }

  #render(edition: Edition, settings: BalancerConfig): void {
    const { replica, logger } = this.#parts;
    const { name: balancer } = settings;
    const news = edition.take(renderBalancer(replica.state, settings), settings, this.#fencing());
    const { bundle, rendered, refusals } = edition;
    if (news === "refused") logger.error("render.refused", { balancer, problems: refusals });
    if (news !== "changed" || bundle === null) return;
    const { generation, isUrgent, fencing } = bundle;
    const routable = rendered?.routable.size;
    logger.info("render.changed", { balancer, generation, routable, index: fencing.index, isUrgent });
  }

  #renew(fencing: FencingToken): void {
    this.#configured.renew(fencing);
    this.#former?.renew(fencing);
  }

  #order(): void {
    const { name: balancer, deliver } = this.#config;
    if (this.#configured.bundle === null && this.#former?.bundle == null) return;
    this.#alignTargets();
    const { envoys } = this.#parts;
    if (deliver === "ads") envoys.want(balancer, (proxy) => this.#bundleFor(proxy));
    else envoys.forget(balancer);
    for (const [name, target] of this.#targets) {
      const bundle = this.#bundleFor(name);
      if (bundle !== null) target.want(bundle);
    }
  }

  #bundleFor(target: string): Bundle | null {
    const hold = holdOf(this.#rollout, rolloutName(target, this.#parts.coordinatorId));
    return (hold === null ? this.#configured : this.#former)?.bundle ?? null;
  }

  /** Gives every proxy a target, and takes away those that are gone. */
  #alignTargets(): void {
    const wanted = this.#wantedTargets();
    for (const [name, target] of this.#targets) {
      if (wanted.includes(name)) continue;
      target.close();
      this.#targets.delete(name);
    }
    if (this.#config.deliver === "local") this.#alignApplier();
    for (const name of wanted) {
      if (!this.#targets.has(name)) this.#targets.set(name, this.#newTarget(name));
    }
  }

  #wantedTargets(): readonly string[] {
    const { deliver } = this.#config;
    switch (deliver) {
      case "local":
        return [LOCAL_TARGET];
      case "agents":
        return this.#agents().ids;
      case "ads":
        return [];
      default:
        return assertNever(deliver);
    }
  }

  #alignApplier(): void {
    const { type: kind, name: balancer, target, mode } = this.#config;
    if (target === null) {
      this.#local = null;
      return;
    }
    const key = JSON.stringify([kind, target, mode]);
    if (this.#local?.key === key) return;
    this.#local = {
      key,
      health: this.#local?.health ?? null,
      applier: this.#parts.createApplier({ kind, balancer, target, mode }),
    };
    this.#targets.get(LOCAL_TARGET)?.close();
    this.#targets.delete(LOCAL_TARGET);
  }

  #newTarget(name: string): Target {
    const { clock, random, takeReport } = this.#parts;
    const trouble = new FailureLogThrottle(clock);
    const target: Target = new Target({
      target: name,
      clock,
      random,
      send: (bundle) =>
        name === LOCAL_TARGET ? this.#sendLocal(target, bundle) : this.#sendTo(name, bundle),
      timeoutMs: () => this.#updateTimeoutOf(name),
      onSettled: (line) => this.#settled(line, trouble),
    });
    const report = takeReport(this.#config.name, name);
    if (report !== undefined) target.report(report);
    return target;
  }

  #updateTimeoutOf(name: string): number {
    const { name: balancer, target } = this.#config;
    if (name === LOCAL_TARGET) return target === null ? 0 : updateTimeoutOf(target);
    const session = this.#parts.fleet.sessions().find(({ id }) => id === name);
    return session?.updateTimeouts?.get(balancer) ?? 0;
  }

  #sendLocal(target: Target, bundle: Bundle): boolean {
    const { track, signal } = this.#parts;
    if (this.#local === null) return false;
    track(this.#local.applier.apply(bundle, signal).then((outcome) => target.answer(outcome)));
    return true;
  }

  #sendTo(agentId: string, bundle: Bundle): boolean {
    const { fleet, log } = this.#parts;
    return log.leadership().isLeader && fleet.apply(agentId, bundle);
  }

  #settled(line: LedgerLine, trouble: FailureLogThrottle): void {
    const { logger, recorder } = this.#parts;
    const { name: balancer } = this.#config;
    const { target, wantedGeneration, appliedGeneration, method, durationMs, state, error } = line;
    const fields = {
      balancer,
      target,
      wanted: wantedGeneration,
      applied: appliedGeneration,
      method,
      durationMs,
    };
    if (state === "converged") {
      logger.info("delivery.converged", { ...fields, ...trouble.recovered() });
    } else {
      const soFar = trouble.failed(reasonOf(line));
      if (soFar !== null) logger.warn(`delivery.${state}`, { ...fields, ...soFar, error });
    }
    recorder.record(balancer, line);
  }

  #whyUnclaimed(): string {
    const { deliver } = this.#config;
    if (deliver === "ads") return "No Envoy has connected yet";
    return deliver === "agents" ? this.#agents().problem : "";
  }

  #agents(): ChosenAgents {
    const { fleet, replica } = this.#parts;
    return chosenAgents(this.#config, fleet.sessions(), replica.state.agents.values());
  }

  /** The leader's term counts from its election on, which may be before its first entry is applied. */
  #fencing(): FencingToken {
    const { term, index } = this.#parts.replica.state;
    const { isLeader, term: leading } = this.#parts.log.leadership();
    return { term: isLeader ? Math.max(term, leading) : term, index };
  }
}

/** One that stands still passes nothing on, and takes nothing, whatever came of the last order. */
function withHealth(line: LedgerLine, nowMs: number): LedgerLine {
  const sinceMs = line.health?.silentSinceMs ?? null;
  if (sinceMs === null || line.state === "unreachable") return line;
  const lagMs = Math.max(line.lagMs, nowMs - sinceMs);
  return { ...line, state: "behind", lagMs, error: line.error || "The proxy is not responding" };
}

/** What stays the same from one attempt to the next; HAProxy names its process before each of its lines. */
function reasonOf({ state, error, wantedGeneration }: LedgerLine): string {
  const steady = wantedGeneration === "" ? error : error.replaceAll(wantedGeneration, "");
  return `${state}: ${steady.replaceAll(/\(\d+\)/g, "")}`;
}
