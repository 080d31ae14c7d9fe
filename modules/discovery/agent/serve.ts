/** Starts the DNS and HTTP listeners that serve service discovery from the agent's cache. */
import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { DnsCache } from "../../../common/net/dns-cache.js";
import type { Clock } from "../../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { AgentConfig } from "../../../common/config/schema/agent.js";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { raceDeadline } from "../../../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { formatAddress } from "../../../common/model/address.js";
import { localAddresses } from "../../../common/net/host-identity.js";
import type { Random } from "../../../common/async/random.js";
import type { KnownServices } from "./known-services.js";
import type { NoteQuery } from "./client-tracker.js";
import type { DnsResponderOptions } from "../dns/dns-responder.js";

/** How long a DNS query waits for the host name of a node to resolve. */
const NAME_TIMEOUT_MS = 1_000;

type Options = {
  readonly config: DnsResponderOptions["config"] & Pick<AgentConfig, "dns" | "http">;
  readonly services: KnownServices;
  readonly noteQuery?: NoteQuery;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
};

/** @throws ClusterduckError LISTEN_FAILED */
export async function serveDiscovery(options: Options): Promise<readonly { close(): Promise<void> }[]> {
  const { config, services, noteQuery, clock, random, logger } = options;
  const names = new DnsCache(clock);
  const ipsOf = (name: string): Promise<readonly string[]> =>
    raceDeadline(clock, NAME_TIMEOUT_MS, names.resolveIps(name), []);
  const dns = await listen("dns", config.dns, options, async (listener) => {
    const { serveDns } = await import("../dns/dns-server.js");
    const zone = { services, noteQuery, ownIps: ipsOfListener(listener), ipsOf, random };
    return serveDns(listener, { zone, config, clock, logger });
  });
  const http = await listen("http", config.http, options, async (listener) => {
    const { serveDiscoveryHttp } = await import("./http-server.js");
    return serveDiscoveryHttp(listener, { services, noteQuery, clock });
  }).catch(async (thrown: unknown) => {
    await dns?.close();
    throw thrown;
  });
  return [dns, http].filter((each) => each !== null);
}

function ipsOfListener({ host }: ListenConfig): readonly string[] {
  if (host === "0.0.0.0" || host === "::") return localAddresses();
  return isIP(host) === 0 || host.includes("%") ? [] : [host];
}

/**
 * Starts one listener. Returns null if it is disabled or its default address cannot be bound: another agent or Consul
 * may use that port. Only a failure on a non-default address is an error.
 */
async function listen(
  kind: "dns" | "http",
  listener: ListenConfig | null,
  { logger }: Options,
  serve: (listener: ListenConfig) => Promise<{ close(): Promise<void> }>,
): Promise<{ close(): Promise<void> } | null> {
  if (listener === null) return null;
  const address = formatAddress({ kind: "tcp", ...listener });
  try {
    return await serve(listener);
  } catch (cause) {
    const problem = `Cannot listen on ${address} for service discovery: ${messageOf(cause)}`;
    const hint = `Set another address with \`agent: {${kind}: HOST:PORT}\`, or disable it with \`${kind}: false\``;
    if (!isDeepStrictEqual(listener, CONFIG_DEFAULTS.agent[kind]))
      throw new ClusterduckError("LISTEN_FAILED", problem, { cause, hint });
    logger.warn("discovery.not_served", { kind, reason: problem, hint });
    return null;
  }
}
