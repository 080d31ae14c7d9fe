import { networkInterfaces } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { tryOr } from "../common/errors.js";
import { localAddresses } from "../common/net/host-identity.js";

/** Temporary IPv6 addresses change daily, so only the newest former addresses are kept. */
const FORMER_MAX = 64;
/** The names that Docker and Podman give to the interfaces of their bridge networks. */
const CONTAINER_BRIDGE = /^(docker0|br-[0-9a-f]{12}|(cni-)?podman\d+)$/;

/** The host's IP addresses. They are stored, because a host often gets a new address while the agent is stopped. */
export type AddressHistory = {
  readonly current: readonly string[];
  /** Addresses that the host had and has lost, newest first. */
  readonly former: readonly string[];
};

/** Returns `history` itself if the addresses are unchanged. */
export function withAddresses(history: AddressHistory, current: readonly string[]): AddressHistory {
  if (isDeepStrictEqual(history.current, current)) return history;
  const former = [...history.current, ...history.former].filter((address) => !current.includes(address));
  return { current, former: former.slice(0, FORMER_MAX) };
}

/** Like `withAddresses`, with the addresses that the host has now. */
export function withLocalAddresses(history: AddressHistory): AddressHistory {
  // Reading them needs a free file descriptor. The next poll tries again.
  return withAddresses(history, tryOr(localAddresses, history.current));
}

/** The host's addresses on the bridge networks of containers. Empty if they cannot be read. */
export function containerBridgeAddresses(): readonly string[] {
  return Object.entries(tryOr(networkInterfaces, {})).flatMap(([name, entries = []]) =>
    CONTAINER_BRIDGE.test(name) ? entries.map(({ address }) => address) : [],
  );
}
