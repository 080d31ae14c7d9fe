import { isIPv4 } from "node:net";
import ipaddr from "ipaddr.js";
import type { CallContext } from "../../common/grpc/service.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import type { AgentHello } from "./agent-hello.js";

/** The verified part of the location that an agent claims. A mere claim must not make it the local agent of a node. */
export type VerifiedLocation = {
  /** The agent's host name. Empty if it could not be verified. */
  readonly host: string;
  readonly addresses: readonly string[];
  /** Identifies the machine and its network namespace. Empty if a remote agent claims the coordinator's. */
  readonly networkIdentity: string;
  /** The claimed names and addresses that could not be verified. */
  readonly unverified: readonly string[];
  /** Whether the agent connected over TLS. */
  readonly isCertified: boolean;
  /** The clusters that the agent's certificate covers. Absent if it covers all. */
  readonly clusters?: readonly string[];
};

export type HostLocation = Pick<AgentHello, "host" | "addresses" | "networkIdentity">;

/**
 * Verifies an agent's claimed host name and addresses against its connection's source address and the names in its
 * certificate (`duckctl tls issue --host`). Without TLS the claims are trusted, because only users who may control this
 * coordinator can open that socket.
 */
export function verifyLocation(
  hello: HostLocation,
  { who, identity, certifiedHosts = [] }: Pick<CallContext, "who" | "identity" | "certifiedHosts">,
  coordinatorHost: HostLocation,
): VerifiedLocation {
  const { host, addresses, networkIdentity } = hello;
  if (identity === null) return { host, addresses, networkIdentity, unverified: [], isCertified: false };
  const clusters = identity.grant?.clusters;
  const sourceHost = canonicalHost(who.from.replace(/:\d+$/, ""));
  const isLocal =
    isLoopbackHost(sourceHost) ||
    coordinatorHost.addresses.some((each) => canonicalHost(each) === sourceHost);
  const trustedHosts = [
    ...certifiedHosts,
    ...(isLocal ? [coordinatorHost.host, ...coordinatorHost.addresses] : []),
  ];
  const verified = new Set([sourceHost, ...trustedHosts.map(canonicalHost)]);
  const isVerified = (each: string): boolean => verified.has(canonicalHost(each));
  return {
    host: isVerified(host) ? host : "",
    addresses: addresses.filter(isVerified),
    networkIdentity: networkIdentity === coordinatorHost.networkIdentity && !isLocal ? "" : networkIdentity,
    unverified: [host, ...addresses].filter((each) => each !== "" && !isVerified(each)),
    isCertified: true,
    ...(clusters == null ? {} : { clusters }),
  };
}

/** Normalizes the spelling of an IP address, and converts a host name to lower case. */
export function canonicalHost(host: string): string {
  // Fast path: ipaddr.js detects a non-address by catching an exception, which is slow.
  if (isIPv4(host) || /^[a-z][^:]*$/i.test(host)) return host.toLowerCase();
  return ipaddr.isValid(host) ? ipaddr.process(host).toString() : host.toLowerCase();
}
