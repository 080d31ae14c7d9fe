import type { Observation } from "../../common/model/observation.js";
import type { HealthCheck, CheckContext, CheckFactory } from "./check.js";
import type { DnsCache } from "../../common/net/dns-cache.js";

/** The check of one resolved address, and how many of its runs are in flight. */
type AddressCheck = { readonly check: HealthCheck; runs: number };

/**
 * Checks a node whose address is a host name. Reports the IP address that responded in the observation's `facts.ip`, so
 * that load balancers route to the same one. Stays with that address while it passes. Otherwise it tries the other
 * addresses, and resolves the name again if all fail.
 */
export class HostnameCheck implements HealthCheck {
  readonly #context: CheckContext;
  readonly #hostname: string;
  readonly #create: CheckFactory;
  readonly #dns: DnsCache;
  readonly #checksByHost = new Map<string, AddressCheck>();
  /** The IP address to try first. Empty before the first run. */
  #preferredIp = "";

  /** `name` is the host in `context.address`. @throws ClusterduckError CONFIG_INVALID for invalid options. */
  constructor(context: CheckContext, name: string, create: CheckFactory, dns: DnsCache) {
    this.#context = context;
    this.#hostname = name;
    this.#create = create;
    this.#dns = dns;
    this.#ensureCheck(name);
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const ips = await this.#dns.resolveIps(this.#hostname);
    // Connect by name, so that the check reports the DNS error.
    if (ips.length === 0) return this.#run(this.#hostname, signal);
    this.#closeAllExcept(ips);
    const startIndex = Math.max(0, ips.indexOf(this.#preferredIp));
    let firstFailure: Observation | null = null;
    for (let tried = 0; tried < ips.length; tried++) {
      const ip = ips[(startIndex + tried) % ips.length] ?? "";
      // If this address hangs, an overlapping run starts with the next one.
      this.#preferredIp = ips[(startIndex + tried + 1) % ips.length] ?? "";
      const observation = await this.#run(ip, signal);
      if (observation.outcome === "passed" || observation.outcome === "degraded") {
        this.#preferredIp = ip;
        return { ...observation, facts: { ...observation.facts, ip } };
      }
      // An empty Redis replica fails its check until the leader has reached it at this address.
      const { facts } = observation;
      firstFailure ??=
        facts?.["run_id"] === undefined ? observation : { ...observation, facts: { ...facts, ip } };
      if (signal.aborted) break;
    }
    this.#dns.refresh(this.#hostname);
    return firstFailure ?? this.#run(this.#hostname, signal);
  }

  get isConnectionless(): boolean {
    return this.#checksByHost.get(this.#preferredIp)?.check.isConnectionless === true;
  }

  close(): void {
    for (const { check } of this.#checksByHost.values()) check.close();
    this.#checksByHost.clear();
  }

  async #run(ip: string, signal: AbortSignal): Promise<Observation> {
    const entry = this.#ensureCheck(ip);
    entry.runs += 1;
    try {
      return await entry.check.run(signal);
    } finally {
      entry.runs -= 1;
    }
  }

  #ensureCheck(host: string): AddressCheck {
    const existing = this.#checksByHost.get(host);
    if (existing !== undefined) return existing;
    const { address } = this.#context;
    const reach = address.kind === "tcp" ? { ...address, host } : address;
    const created = { check: this.#create({ ...this.#context, reach }), runs: 0 };
    this.#checksByHost.set(host, created);
    return created;
  }

  /** Closes the idle checks of addresses that are missing from the latest DNS response. */
  #closeAllExcept(ips: readonly string[]): void {
    for (const [host, { check, runs }] of this.#checksByHost) {
      if (runs > 0 || host === this.#hostname || ips.includes(host)) continue;
      this.#checksByHost.delete(host);
      check.close();
    }
  }
}
