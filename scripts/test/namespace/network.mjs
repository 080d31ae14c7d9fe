/**
 * The network inside a test's namespace. No interface connects it to the host. The default route is a dead end, which
 * exists because the packet filter sees only packets that have a route.
 */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

/** A local address beyond loopback, from the range for network benchmarks (RFC 2544). */
const ADDRESS = "198.19.0.1";
/** The hosts of test/support/netns.ts. A connection to one may outlive its interface. */
const TEST_HOSTS = "198.18.0.0/16";
/** For tests that need an unreachable IPv6 address (RFC 5180). */
const UNREACHABLE = "2001:2::/48";
/** The time that is left of a set element's lifetime shows when it was added. */
const LIFETIME_MS = 86_400_000;
/** @type {Readonly<Record<string, number>>} */
const UNIT_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 };

const RULES = `table inet escapes {
  set v4 { type ipv4_addr . inet_proto . inet_service; flags dynamic; timeout ${LIFETIME_MS / 1_000}s; }
  set v6 { type ipv6_addr . inet_proto . inet_service; flags dynamic; timeout ${LIFETIME_MS / 1_000}s; }
  chain leaving {
    type filter hook output priority 0
    oifname != "dead-end" accept
    icmpv6 type { mld2-listener-report, nd-router-solicit, nd-neighbor-solicit } drop
    add @v4 { ip daddr . meta l4proto . th dport }
    add @v6 { ip6 daddr . meta l4proto . th dport }
    reject with icmpx type no-route
  }
}
`;

export function startLoopback() {
  execFileSync("ip", ["link", "set", "lo", "up"], { stdio: "pipe" });
}

/** Rejects and records every packet to an address outside the namespace. */
export function watchPackets() {
  execFileSync("nft", [RULES], { stdio: "pipe" });
  const ipv6 = [
    "address add fe80::1/64 dev dead-end nodad",
    "route add ::/0 dev dead-end",
    `route add unreachable ${UNREACHABLE}`,
  ];
  const commands = [
    "link add dead-end type veth peer name dead-end-peer",
    "link set dead-end-peer up",
    "link set dead-end up",
    `address add ${ADDRESS}/32 dev dead-end`,
    "route add default dev dead-end",
    `route add unreachable ${TEST_HOSTS}`,
    ...(existsSync("/proc/net/if_inet6") ? ipv6 : []),
  ];
  execFileSync("ip", ["-batch", "-"], { input: `${commands.join("\n")}\n`, stdio: "pipe" });
}

/** Each destination, with the time of its first packet. The JSON output of nft has only whole seconds. */
export function rejectedPackets() {
  const listing = execFileSync("nft", ["list", "table", "inet", "escapes"], { encoding: "utf8" });
  const elements = listing.matchAll(/(\S+) \. (\S+) \. (\d+) (?:timeout \w+ )?expires (\w+)/g);
  return [...elements].map(([, address, protocol, port, left = ""]) => {
    let atMs = Date.now() - LIFETIME_MS;
    for (const [, amount, unit = ""] of left.matchAll(/(\d+)([a-z]+)/g))
      atMs += Number(amount) * (UNIT_MS[unit] ?? 0);
    return { destination: `${address} (${protocol} port ${port})`, atMs };
  });
}
