import { isIP } from "node:net";
import type { ListenConfig } from "../config/schema/values.js";
import { formatAddress } from "../model/address.js";

const WILDCARDS: ReadonlySet<string> = new Set(["0.0.0.0", "::"]);

/** The address at which others reach a coordinator. `hostAddresses`: this host's non-loopback addresses, best first. */
export function advertisedAddress(options: {
  readonly listen: ListenConfig;
  /** The actual port, which differs from `listen.port` if that is 0. */
  readonly port: number;
  /** The configured address, if any. */
  readonly advertise: string | null;
  readonly hostAddresses: readonly string[];
}): string {
  const { listen, port, advertise, hostAddresses } = options;
  if (advertise !== null) return advertise;
  if (!WILDCARDS.has(listen.host)) return hostPort(listen.host, port);
  // `::` accepts both families, so prefer the more common IPv4.
  const best = hostAddresses.find((address) => isIP(address) === 4) ?? hostAddresses[0];
  return best === undefined || (listen.host === "0.0.0.0" && isIP(best) !== 4)
    ? sameHostAddress(listen, port)
    : hostPort(best, port);
}

/** The web UI's address: the name in its certificate, or else the host at which agents reach the coordinator. */
export function webUiAddress(options: {
  readonly listen: ListenConfig;
  /** The actual port, which differs from `listen.port` if that is 0. */
  readonly port: number;
  /** The host name in the web UI's own certificate. Null if it has none. */
  readonly publicName: string | null;
  readonly agentAddress: string;
}): string {
  const { listen, port, publicName, agentAddress } = options;
  if (publicName !== null) return hostPort(publicName, port);
  if (!WILDCARDS.has(listen.host)) return hostPort(listen.host, port);
  return agentAddress.replace(/:\d+$/, `:${port}`);
}

/** The address at which a program on the same host reaches this listener. Many containers have no ::1. */
export function sameHostAddress({ host }: ListenConfig, port: number): string {
  return hostPort(WILDCARDS.has(host) ? "127.0.0.1" : host, port);
}

function hostPort(host: string, port: number): string {
  return formatAddress({ kind: "tcp", host, port });
}
