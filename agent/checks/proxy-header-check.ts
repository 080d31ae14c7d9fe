import type { CheckConfig } from "../../common/config/checks/index.js";
import { memoizeByObject } from "../../common/memoize.js";
import type { CheckReason, Observation } from "../../common/model/observation.js";
import type { CheckContext, CheckFactory, HealthCheck } from "./check.js";

/** How a server may react to a PROXY header that it does not expect, or to a missing one. */
const REJECTIONS: ReadonlySet<CheckReason> = new Set([
  "reset",
  "closed",
  "protocol",
  "tls",
  "mismatch",
  "timedOut",
]);

/** Statuses that blame the request. Gunicorn responds with 403, and a server that parses the header as HTTP with any. */
const REJECTING_STATUS = /^(4\d\d|501|505)$/;

const WITHOUT_HEADER =
  "the check passes only without the PROXY protocol header that the load balancer sends. If the node accepts the header only from the load balancer, set proxy_protocol: false in the check. Otherwise the node rejects its traffic: enable the PROXY protocol on it";

const withHeader = memoizeByObject((config: CheckConfig): CheckConfig => ({
  ...config,
  options: { ...config.options, proxy_protocol: config.trafficProxyProtocol ?? false },
}));

/**
 * Sends the PROXY header that the node's traffic has. Many servers accept it only from listed addresses, which need not
 * include the observers. So a check that the server rejects is repeated the other way, and stays with what works.
 */
export class ProxyHeaderCheck implements HealthCheck {
  readonly #proxied: HealthCheck;
  readonly #direct: HealthCheck;
  #current: HealthCheck;
  /** Passes without the header since the last pass with it. */
  #directPasses = 0;

  constructor(context: CheckContext, create: CheckFactory) {
    this.#proxied = create({ ...context, config: withHeader(context.config) });
    this.#direct = create(context);
    this.#current = this.#proxied;
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const first = this.#current;
    const second = first === this.#proxied ? this.#direct : this.#proxied;
    const observation = await this.#runOn(first, signal);
    if (!mayBeRejection(observation)) return observation;
    // Overlapping runs time out together, and must not switch back and forth.
    if (signal.aborted) {
      if (this.#current === first) this.#current = second;
      return observation;
    }
    const other = await this.#runOn(second, signal);
    if (!mayBeRejection(other)) return other;
    this.#current = this.#proxied;
    // The other way's failure is only a rejection, which would hide the cause.
    return first === this.#workingWay() ? observation : other;
  }

  get isConnectionless(): boolean {
    return this.#current.isConnectionless === true;
  }

  close(): void {
    this.#proxied.close();
    this.#direct.close();
  }

  async #runOn(check: HealthCheck, signal: AbortSignal): Promise<Observation> {
    const observation = await check.run(signal);
    if (observation.outcome !== "passed" && observation.outcome !== "degraded") return observation;
    this.#directPasses = check === this.#proxied ? 0 : this.#directPasses + 1;
    this.#current = this.#workingWay();
    if (check === this.#proxied) return observation;
    return { ...observation, warnings: [...(observation.warnings ?? []), WITHOUT_HEADER] };
  }

  /** The first direct pass may be chance: a server that takes both ways has recovered in between. */
  #workingWay(): HealthCheck {
    return this.#directPasses > 1 ? this.#direct : this.#proxied;
  }
}

function mayBeRejection(observation: Observation): boolean {
  if (observation.outcome !== "failed") return false;
  if (observation.reason === "badStatus")
    return REJECTING_STATUS.test(observation.facts?.["status"] ?? "400");
  return REJECTIONS.has(observation.reason);
}
