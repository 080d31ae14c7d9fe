import { isIP } from "node:net";
import ipaddr from "ipaddr.js";
import * as z from "zod";
import { isLoopbackHost } from "../../../net/loopback.js";
import type { ListenConfig } from "../values.js";
import { refuseValue } from "../issues.js";

const DNS_PORT = 53;
/** Recursors are tried in order, and a client would time out before more were reached. */
const RECURSORS_MAX = 4;

/** An upstream DNS server. Never a host name: resolving it could need the recursor itself. */
const recursor = z.string().transform((text, context): ListenConfig => {
  const [, v6, v4, digits = DNS_PORT] = /^(?:\[([^\]]+)\]|([\d.]+))(?::(\d{1,5}))?$/.exec(text) ?? [];
  const [host, port] = [v6 ?? v4 ?? text, Number(digits)];
  if (isIP(host) !== 0 && !isWildcard(host) && port >= 1 && port <= 65_535) return { host, port };
  return refuseValue(
    context,
    "is not a valid DNS server: use an IP address, such as 10.0.0.2, 10.0.0.2:5353 or [fd00::2]:53",
  );
});

export const recursors = z
  .array(recursor)
  .refine(
    (list) => list.length <= RECURSORS_MAX,
    `has too many entries: list at most ${RECURSORS_MAX} DNS servers`,
  );

/** Produces CIDR notation. A single address becomes a /32 or /128. */
export const clientNetworks = z.array(
  z.string().transform((text, context) => {
    const [ip = "", bits] = text.split("/");
    const network = bits === undefined ? `${ip}/${isIP(ip) === 4 ? 32 : 128}` : text;
    if (isIP(ip) !== 0 && ipaddr.isValidCIDR(network)) return network;
    return refuseValue(
      context,
      "is not a valid network: use an IP address or CIDR notation, such as 172.17.0.0/16",
    );
  }),
);

/** Whether queries for a recursor would arrive at the agent's own listener. */
export function isOwnListener({ host, port }: ListenConfig, listener: ListenConfig): boolean {
  const own = listener.host === "localhost" ? "127.0.0.1" : listener.host;
  return port === listener.port && (host === own || (isWildcard(own) && isLoopbackHost(host)));
}

function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}
