/** Answers programs on this host that ask where services are, from what the agent has been told. */
import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import { DnsCache } from "../../checks/dns-cache.js";
import type { Clock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { AgentConfig, ListenConfig } from "../../common/config/model.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { formatAddress } from "../../common/model/address.js";
import { localAddresses } from "../../common/net/host-identity.js";
import type { Random } from "../../common/async/random.js";
import type { KnownServices } from "./known-services.js";

/** Whoever asks for a service waits no longer for the names of its nodes. Milliseconds. */
const NAME_TIMEOUT_MS = 1_000;

type Options = {
  readonly config: Pick<AgentConfig, "dns" | "http" | "recursors" | "dnsTrustedClients">;
  readonly services: KnownServices;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
};

/** @throws ClusterduckError LISTEN_FAILED */
export async function serveDiscovery(options: Options): Promise<readonly { close(): Promise<void> }[]> {
  const { config, services, clock, random, logger } = options;
  const names = new DnsCache(clock);
  const ipsOf = (name: string): Promise<readonly string[]> =>
    raceDeadline(clock, NAME_TIMEOUT_MS, names.ipsOf(name), []);
  const served = [
    await listen("dns", config.dns, options, async (at) => {
      const { serveDns } = await import("./dns-server.js");
      return serveDns(at, {
        zone: { services, ownIps: ipsOfListener(at), ipsOf, random },
        config,
        clock,
        logger,
      });
    }),
  ];
  try {
    served.push(
      await listen("http", config.http, options, async (at) => {
        const { serveHttp } = await import("./http-server.js");
        return serveHttp(at, { services, clock });
      }),
    );
  } catch (thrown) {
    await served[0]?.close();
    throw thrown;
  }
  return served.filter((each) => each !== null);
}

function ipsOfListener({ host }: ListenConfig): readonly string[] {
  if (host === "0.0.0.0" || host === "::") return localAddresses();
  return isIP(host) === 0 || host.includes("%") ? [] : [host];
}

/** Null: it does not. Only a port that somebody has asked for must be had: several agents may run on one host, or Consul. */
async function listen(
  kind: "dns" | "http",
  at: ListenConfig | null,
  { logger }: Options,
  serve: (at: ListenConfig) => Promise<{ close(): Promise<void> }>,
): Promise<{ close(): Promise<void> } | null> {
  if (at === null) return null;
  const place = formatAddress({ kind: "tcp", ...at });
  try {
    return await serve(at);
  } catch (cause) {
    const problem = `Cannot listen on ${place} for service discovery: ${messageOf(cause)}`;
    const hint = `Set another address with \`agent: {${kind}: HOST:PORT}\`, or disable it with \`${kind}: false\``;
    if (!isDeepStrictEqual(at, CONFIG_DEFAULTS.agent[kind]))
      throw new ClusterduckError("LISTEN_FAILED", problem, { cause, hint });
    logger.warn("discovery.not_served", { kind, reason: problem, hint });
    return null;
  }
}
