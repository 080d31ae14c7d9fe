import { isIPv4 } from "node:net";
import ipaddr from "ipaddr.js";
import type { CallContext } from "../../common/grpc/service.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { AgentHello } from "./agent-hello.js";

/** Where an agent is. What it says of itself and nothing shows is kept apart: nobody is beside others' nodes for the asking. */
export type ShownPlace = {
  /** Empty: not shown. */
  readonly host: string;
  readonly addresses: readonly string[];
  readonly networkIdentity: string;
  readonly unshown: readonly string[];
  /** As in `Declarer`. */
  readonly isCertified: boolean;
  readonly clusters?: readonly string[];
};

/** Of this coordinator. */
export type OwnPlace = {
  readonly host: string;
  readonly addresses: readonly string[];
  readonly networkIdentity: string;
};

/**
 * An agent's host is where its connection comes from, and what the operator wrote into its certificate: its name and
 * `--host`. Without TLS it came over a socket that only those may open who may control this coordinator.
 */
export function shownPlace(
  hello: Pick<AgentHello, "host" | "addresses" | "networkIdentity">,
  { who, identity, certifiedHosts = [] }: Pick<CallContext, "who" | "identity" | "certifiedHosts">,
  own: OwnPlace,
): ShownPlace {
  const { host, addresses, networkIdentity } = hello;
  if (identity === null) return { host, addresses, networkIdentity, unshown: [], isCertified: false };
  const clusters = identity.grant?.clusters;
  const from = canonicalHost(who.from.replace(/:\d+$/, ""));
  const isHere = isLoopbackHost(from) || own.addresses.some((each) => canonicalHost(each) === from);
  const named = [...certifiedHosts, ...(isHere ? [own.host, ...own.addresses] : [])];
  const shown = new Set([from, ...named.map(canonicalHost)]);
  const isShown = (each: string): boolean => shown.has(canonicalHost(each));
  return {
    host: isShown(host) ? host : "",
    addresses: addresses.filter(isShown),
    networkIdentity: networkIdentity === own.networkIdentity && !isHere ? "" : networkIdentity,
    unshown: [host, ...addresses].filter((each) => each !== "" && !isShown(each)),
    isCertified: true,
    ...(clusters == null ? {} : { clusters }),
  };
}

/** One text for the spellings of an address; names in lower case. */
export function canonicalHost(host: string): string {
  // The library finds out by an exception that a name is no address, which takes long.
  if (isIPv4(host) || /^[a-z][^:]*$/i.test(host)) return host.toLowerCase();
  return ipaddr.isValid(host) ? ipaddr.process(host).toString() : host.toLowerCase();
}
