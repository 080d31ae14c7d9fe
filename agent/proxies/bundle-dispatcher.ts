import type { Applier, ApplyOutcome, Bundle, FencingToken } from "../appliers/applier.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import { PROXY_RULES } from "../../common/config/proxies/proxy-rules.js";
import { isOlderToken } from "../../common/model/delivery.js";
import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { LogFields, Logger } from "../../common/logging/logger.js";
import { FailureLogThrottle } from "../../common/logging/failure-log-throttle.js";
import { decodeBundle, decodeBundleHeader } from "../../common/wire/bundle.js";
import type { BundleHeader } from "../../common/wire/bundle.js";
import type { Apply } from "../../proto/gen/clusterduck/v1/agent_pb.js";

export type DeclaredProxy = { readonly kind: ProxyType; readonly applier: Applier };

/** The generations of a proxy, as reported in the hello and the agent's status. */
export type ProxyState = {
  readonly balancer: string;
  readonly kind: string;
  readonly appliedGeneration: string;
  readonly observedGeneration: string;
  readonly error: string;
};

const UNOBSERVED = { appliedGeneration: "", observedGeneration: "", error: "" };

export type DispatcherOptions = {
  /** The proxies in `agent.proxies`, by load balancer name. */
  readonly proxies: ReadonlyMap<string, DeclaredProxy>;
  readonly onOutcome: (outcome: ApplyOutcome) => void;
  readonly logger: Logger;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly signal: AbortSignal;
};

/**
 * Passes bundles (the rendered files of one generation) to the appliers of declared proxies, and rejects stale ones by
 * fencing token. Each applier coalesces bursts of updates and remembers the newest token across restarts.
 */
export class BundleDispatcher {
  readonly #options: DispatcherOptions;
  #proxies: ReadonlyMap<string, DeclaredProxy>;
  /** The number of updates in flight, by load balancer. */
  readonly #inFlight = new Map<string, number>();
  readonly #newestTokens = new Map<string, FencingToken>();
  readonly #states = new Map<string, ProxyState>();
  /** By load balancer. Failed updates are retried, so a repeated error is logged only once. */
  readonly #logThrottles = new Map<string, FailureLogThrottle>();

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#proxies = options.proxies;
  }

  /** Replaces the declared proxies. Unchanged ones keep their state. */
  async replace(proxies: ReadonlyMap<string, DeclaredProxy>): Promise<void> {
    const before = this.#proxies;
    this.#proxies = proxies;
    for (const balancer of before.keys()) {
      if (proxies.get(balancer)?.applier !== before.get(balancer)?.applier) this.#states.delete(balancer);
    }
    await this.observeAll();
  }

  /** Reads the state of each proxy that has none yet. */
  async observeAll(): Promise<void> {
    await Promise.all(
      [...this.#proxies].map(async ([balancer, { kind, applier }]) => {
        if (this.#states.has(balancer)) return;
        const observed = await applier.observe();
        if (this.#proxies.get(balancer)?.applier !== applier || this.#states.has(balancer)) return;
        this.#states.set(balancer, { balancer, kind, ...observed });
      }),
    );
  }

  /** Reports proxies that changed since their last update. Skips failed ones, which await a retry anyway. */
  async checkDrift(): Promise<void> {
    for (const [balancer, { applier }] of this.#proxies) {
      const before = this.#states.get(balancer);
      const isSettled =
        before?.error === "" && before.appliedGeneration !== "" && !this.#inFlight.has(balancer);
      if (!isSettled) continue;
      const { warnings, ...observed } = await applier.observe();
      // The proxy may have been updated or removed in the meantime.
      if (this.#states.get(balancer) !== before || this.#inFlight.has(balancer)) continue;
      // An empty generation means that the proxy cannot be queried. The last observed one was already reported.
      const expected = ["", before.appliedGeneration, before.observedGeneration];
      const isUnchanged =
        observed.error === "" &&
        observed.appliedGeneration === before.appliedGeneration &&
        expected.includes(observed.observedGeneration);
      if (isUnchanged && warnings === undefined) continue;
      this.#states.set(balancer, { ...before, ...observed });
      if (!isUnchanged)
        this.#options.logger.warn("proxy.drifted", {
          balancer,
          expected: before.appliedGeneration,
          ...observed,
        });
      this.#options.onOutcome({
        balancer,
        wantedGeneration: before.appliedGeneration,
        ...observed,
        warnings: warnings ?? [],
        method: "unchanged",
        durationMs: 0,
        // Not a response to any update.
        fencing: { term: 0, index: 0 },
      });
    }
  }

  states(): readonly ProxyState[] {
    return [...this.#proxies].map(
      ([balancer, { kind }]) => this.#states.get(balancer) ?? { balancer, kind, ...UNOBSERVED },
    );
  }

  /**
   * Decodes and applies a bundle. If a newer coordinator sends an unknown type of load balancer or file, only that
   * bundle is refused, because the stream also carries health checks and Redis leases.
   * @throws ClusterduckError INVALID_ARGUMENT for a message that does not identify its bundle.
   */
  receive(message: Apply): void {
    const header = decodeBundleHeader(message);
    let bundle: Bundle;
    try {
      bundle = decodeBundle(message);
    } catch (thrown) {
      return this.#refuse(header, `${messageOf(thrown)}. If the coordinators are newer, upgrade this agent`);
    }
    this.offer(bundle);
  }

  offer(bundle: Bundle): void {
    const proxy = this.#proxies.get(bundle.balancer);
    if (proxy === undefined) {
      return this.#refuse(bundle, `agent.proxies on this host has no entry "${bundle.balancer}"`);
    }
    if (proxy.kind !== bundle.kind) {
      const [configured, wanted] = [proxy.kind, bundle.kind].map((kind) => PROXY_RULES[kind].title);
      const why = `the update is for ${wanted}, but this agent is configured for ${configured}; set "type: ${bundle.kind}" in its agent.proxies entry`;
      return this.#refuse(bundle, why);
    }
    const newest = this.#newestTokens.get(bundle.balancer);
    if (newest !== undefined && isOlderToken(bundle.fencing, newest)) {
      return this.#refuse(
        bundle,
        `the update (${formatToken(bundle.fencing)}) is older than one already received (${formatToken(newest)})`,
      );
    }
    this.#newestTokens.set(bundle.balancer, bundle.fencing);
    // Never rejects: an applier's error becomes an outcome.
    void this.#apply(bundle, proxy.applier);
  }

  async #apply(bundle: Bundle, applier: Applier): Promise<void> {
    const { signal } = this.#options;
    const { balancer, kind } = bundle;
    this.#inFlight.set(balancer, (this.#inFlight.get(balancer) ?? 0) + 1);
    try {
      const outcome = await applier.apply(bundle, signal);
      if (outcome.isDuplicate === true) return;
      const { appliedGeneration, observedGeneration, error } = outcome;
      this.#logOutcome(balancer, error, outcome);
      this.#states.set(balancer, { balancer, kind, appliedGeneration, observedGeneration, error });
      this.#options.onOutcome(outcome);
    } catch (thrown) {
      // An applier may throw when the agent stops.
      if (signal.aborted) return;
      this.#logOutcome(balancer, messageOf(thrown), { balancer, error: thrown });
      this.#reportRefusal(bundle, messageOf(thrown));
    } finally {
      const remaining = (this.#inFlight.get(balancer) ?? 1) - 1;
      if (remaining > 0) this.#inFlight.set(balancer, remaining);
      else this.#inFlight.delete(balancer);
    }
  }

  /** Logs the outcome of an update. `problem` is empty on success. */
  #logOutcome(balancer: string, problem: string, fields: LogFields): void {
    const { logger, clock } = this.#options;
    const throttle = this.#logThrottles.get(balancer) ?? new FailureLogThrottle(clock);
    this.#logThrottles.set(balancer, throttle);
    if (problem === "") {
      logger.info("proxy.applied", { ...fields, ...throttle.recovered() });
      return;
    }
    const failure = throttle.failed(problem);
    if (failure !== null) logger.error("proxy.apply_failed", { ...fields, ...failure });
  }

  #refuse(bundle: BundleHeader, why: string): void {
    const error = `Cannot apply generation ${bundle.generation} to load balancer "${bundle.balancer}": ${why}`;
    this.#options.logger.warn("proxy.apply_refused", { balancer: bundle.balancer, why });
    this.#reportRefusal(bundle, error);
  }

  #reportRefusal({ balancer, generation, fencing }: BundleHeader, error: string): void {
    const { appliedGeneration, observedGeneration } = this.#states.get(balancer) ?? UNOBSERVED;
    this.#options.onOutcome({
      balancer,
      wantedGeneration: generation,
      appliedGeneration,
      observedGeneration,
      error,
      warnings: [],
      method: "refused",
      durationMs: 0,
      fencing,
    });
  }
}

function formatToken(fencing: FencingToken): string {
  return `term ${fencing.term}, index ${fencing.index}`;
}
