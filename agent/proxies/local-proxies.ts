import { isDeepStrictEqual } from "node:util";
import type { ApplierFactory } from "../appliers/applier.js";
import type { Clock } from "../../common/async/clock.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import type { AgentProxyConfig } from "../../common/config/schema/balancers/proxy-target.js";
import type { ProxyHealth } from "../../common/model/delivery.js";
import { BundleDispatcher } from "./bundle-dispatcher.js";
import type { DispatcherOptions, DeclaredProxy } from "./bundle-dispatcher.js";
import { pollPause } from "../../common/async/repeat.js";

const HEALTH_EVERY_MS = 1_000;
/** The same interval as a coordinator uses for its own local proxies. */
const DRIFT_EVERY_MS = 10_000;

type LocalProxiesOptions = Omit<DispatcherOptions, "proxies"> & {
  readonly clock: Clock;
  readonly createApplier: ApplierFactory;
  readonly observeEveryMs?: number;
};

type LocalProxy = DeclaredProxy & { readonly target: AgentProxyConfig };

/** The proxies in `agent.proxies`: creates their appliers, and polls them for health and configuration drift. */
export class LocalProxies {
  readonly dispatcher: BundleDispatcher;
  /** The result of the last poll, by load balancer. */
  health: ReadonlyMap<string, ProxyHealth> = new Map();
  readonly #options: LocalProxiesOptions;
  #proxies: ReadonlyMap<string, LocalProxy> = new Map();

  constructor(targets: AgentConfig["proxies"], options: LocalProxiesOptions) {
    this.#options = options;
    this.#proxies = this.#buildProxies(targets);
    this.dispatcher = new BundleDispatcher({ ...options, proxies: this.#proxies });
  }

  /** Replaces the set of proxies. Resolves when the state of every new proxy is known. */
  configure(targets: AgentConfig["proxies"]): Promise<void> {
    const before = this.#proxies;
    this.#proxies = this.#buildProxies(targets);
    for (const [balancer, proxy] of before)
      if (this.#proxies.get(balancer) !== proxy) proxy.applier.close?.();
    return this.dispatcher.replace(this.#proxies);
  }

  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#pollDrift(signal), this.#pollHealth(signal)]);
    for (const { applier } of this.#proxies.values()) applier.close?.();
  }

  /** An unchanged proxy keeps its applier, which knows what was applied last. */
  #buildProxies(targets: AgentConfig["proxies"]): ReadonlyMap<string, LocalProxy> {
    const entries = Object.entries(targets).map(([balancer, target]): [string, LocalProxy] => {
      const known = this.#proxies.get(balancer);
      if (known !== undefined && isDeepStrictEqual(known.target, target)) return [balancer, known];
      // Each bundle states whether it replaces the whole file or only the part between the markers.
      const applier = this.#options.createApplier({ kind: target.type, balancer, target, mode: "file" });
      return [balancer, { kind: target.type, target, applier }];
    });
    return new Map(entries);
  }

  async #pollDrift(signal: AbortSignal): Promise<void> {
    const { clock, observeEveryMs = DRIFT_EVERY_MS } = this.#options;
    while (!signal.aborted) {
      await pollPause(clock, observeEveryMs, signal);
      if (!signal.aborted) await this.dispatcher.checkDrift();
    }
  }

  async #pollHealth(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const polls = [...this.#proxies].map(
        async ([balancer, { applier }]) => [balancer, await applier.health()] as const,
      );
      this.health = new Map(await Promise.all(polls));
      await pollPause(this.#options.clock, HEALTH_EVERY_MS, signal);
    }
  }
}
