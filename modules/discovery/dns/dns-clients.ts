/**
 * What a DNS client may get, by its source address. A UDP source can be forged, so large responses to untrusted
 * addresses are limited in size and rate: otherwise the agent would amplify an attack on the address's owner.
 */
import ipaddr from "ipaddr.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";
import type { Clock } from "../../../common/async/clock.js";
import { UNFRAGMENTED_BYTES } from "./dns-message.js";

/** `trusted`: loopback, and `agent.dns_trusted_clients`. Only these clients' queries are forwarded. */
export type DnsClientKind = "trusted" | "private" | "public";

/** The largest UDP response. 65,507 bytes fill an IPv4 datagram; 8,192 is what HAProxy is usually set to. */
export const UDP_BYTES_MAX = { trusted: 65_507, private: 8_192, public: UNFRAGMENTED_BYTES } as const;
/** One rate limit shared by all private clients, and one by all public clients. */
const LARGE_RESPONSES = { perSecond: 100, burst: 100 };
/** A response up to this multiple of its query is of little use to an attacker (RFC 9000, section 8). */
const HARMLESS_FACTOR = 3;
const PRIVATE_RANGES = new Set(["private", "uniqueLocal", "linkLocal", "carrierGradeNat"]);

export class DnsClients {
  readonly #trusted: readonly ReturnType<typeof ipaddr.parseCIDR>[];
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #buckets = { private: new TokenBucket(LARGE_RESPONSES), public: new TokenBucket(LARGE_RESPONSES) };

  /** @param trusted Networks in CIDR notation. */
  constructor(trusted: readonly string[], clock: Pick<Clock, "monotonicMs">) {
    this.#trusted = trusted.map((network) => ipaddr.parseCIDR(network));
    this.#clock = clock;
  }

  kindOf(address: string): DnsClientKind {
    const ip = ipaddr.process(address.replace(/%.*/, ""));
    const range = ip.range();
    const isListed = this.#trusted.some(([base, bits]) => base.kind() === ip.kind() && ip.match(base, bits));
    if (range === "loopback" || isListed) return "trusted";
    return PRIVATE_RANGES.has(range) ? "private" : "public";
  }

  /** Returns how many bytes of a UDP response may be sent now. A large response uses a token of the rate limit. */
  reserveBytes(
    kind: DnsClientKind,
    { queryBytes, responseBytes }: { readonly queryBytes: number; readonly responseBytes: number },
  ): number {
    const smallBytes = kind === "private" ? UNFRAGMENTED_BYTES : HARMLESS_FACTOR * queryBytes;
    if (kind === "trusted" || responseBytes <= smallBytes) return responseBytes;
    return this.#buckets[kind].take(this.#clock.monotonicMs()) ? responseBytes : smallBytes;
  }
}
