/** Builds the DNS records of the agent's zone. Sources: RFC 1034, 2308 and 8020 (negative answers), 2782 (SRV). */
import { isIP } from "node:net";
import type { Answer, Question } from "dns-packet";
import { memoizeByObject } from "../../../common/memoize.js";
import { assertNever } from "../../../common/errors.js";
import { parseAddress } from "../../../common/model/address.js";
import type { ServiceNode } from "../../../common/model/discovery/services.js";
import type { Random } from "../../../common/async/random.js";
import type { DnsReply } from "./dns-message.js";
import { preferredNodes } from "../agent/known-services.js";
import type { KnownServices } from "../agent/known-services.js";
import { parseZoneName, nameOfAddress } from "../agent/service-names.js";
import type { Domain, NameTarget } from "../agent/service-names.js";
import type { NoteQuery } from "../agent/client-tracker.js";

/** Seconds. A query to the local agent is cheap, and a cached answer would send clients to a dead node. */
const TTL_S = 0;
/** The size of the smallest record: an A record with a compressed name. */
const RECORD_BYTES_MIN = 16;
const LABEL_MAX = 63;
/** dns-packet's name for type 255, which its type definitions leave out. */
const ANY = "ANY" as Question["type"];

export type DnsZone = {
  readonly services: KnownServices;
  readonly noteQuery?: NoteQuery | undefined;
  /** The addresses of the zone's name server. */
  readonly ownIps: readonly string[];
  /** Resolves the host name of a node; empty if that fails. */
  readonly ipsOf: (name: string) => Promise<readonly string[]>;
  readonly random: Random;
};

type Records = { readonly answers: readonly Answer[]; readonly additionals?: readonly Answer[] };

/** The zone of a question, and the datacenter label that its name may have. */
type Origin = { readonly domain: Domain; readonly datacenter: string };

/**
 * Answers a question for a name in the zone.
 * @param bytesMax The size limit of the response. For a large cluster, only enough records to exceed it are built.
 */
export async function replyTo(
  question: Question,
  { domain, datacenter }: Origin,
  zone: DnsZone,
  bytesMax: number,
): Promise<DnsReply> {
  const { services } = zone;
  const target = parseZoneName(question.name, datacenter, services.hasData ? services.all : null);
  // A resolver would treat NXDOMAIN as final.
  if (target.kind === "unknown") return { rcode: "SERVFAIL" };
  const soa = soaRecord(question.name, domain, services);
  if (question.type === "SOA" && target.kind !== "nothing") return { rcode: "NOERROR", answers: [soa] };
  const records = await buildRecords(target, question, domain, zone, Math.ceil(bytesMax / RECORD_BYTES_MIN));
  if (records.answers.length > 0) return { rcode: "NOERROR", ...records };
  if (target.kind === "nothing") return { rcode: "NXDOMAIN", authorities: [soa] };
  // c-ares caches an empty answer for an hour, unless a record other than the SOA has a shorter TTL.
  return { rcode: "NOERROR", authorities: [soa], additionals: [nameServerRecord(domain, domain)] };
}

async function buildRecords(
  target: Exclude<NameTarget, { kind: "unknown" }>,
  { name, type }: Question,
  domain: Domain,
  zone: DnsZone,
  recordsMax: number,
): Promise<Records> {
  const matchesType = (record: Answer): boolean => type === ANY || record.type === type;
  const addresses = (ips: readonly string[]): Records => {
    const matching = ips.filter((ip) => type === ANY || addressTypeOf(ip) === type);
    return { answers: [...new Set(matching)].slice(0, recordsMax).map((ip) => addressRecord(name, ip)) };
  };
  switch (target.kind) {
    case "apex":
      return {
        answers: [soaRecord(name, domain, zone.services), nameServerRecord(name, domain)].filter(matchesType),
      };
    case "nameServer":
      return addresses(zone.ownIps);
    case "address":
      return addresses([target.ip]);
    case "service": {
      const { cluster, role, tag } = target;
      // Resolvers hide their clients.
      zone.noteQuery?.(cluster, "DNS");
      const usable = zone.services.nodesOf(cluster, role);
      const tagged = tag === null ? usable : usable.filter(({ tags }) => tags?.includes(tag));
      const nodes = weightedShuffle(tagged, zone.random);
      if (type === "SRV") return serviceRecords(name, domain, nodes, recordsMax);
      const wantsAddresses = type === "A" || type === "AAAA" || type === ANY;
      return addresses(wantsAddresses ? await resolveNodeIps(preferredNodes(nodes), zone) : []);
    }
    case "parent":
    case "nothing":
      return { answers: [] };
    default:
      return assertNever(target);
  }
}

function serviceRecords(
  name: string,
  domain: Domain,
  nodes: readonly ServiceNode[],
  recordsMax: number,
): Records {
  const answers: Answer[] = [];
  const additionals = new Map<string, Answer>();
  for (const { addr, ip, weight, isBackup } of nodes) {
    if (answers.length === recordsMax) break;
    const address = parseAddress(addr);
    if (address.kind === "unix") continue;
    const { host, port } = address;
    const isName = isIP(host) === 0;
    const known = isName ? ip : host;
    if (isName ? !isEncodable(host) : host.includes("%")) continue;
    const target = isName ? host : nameOfAddress(host, domain);
    answers.push({
      name,
      type: "SRV",
      ttl: TTL_S,
      data: { priority: isBackup ? 1 : 0, weight, port, target },
    });
    if (known !== "") additionals.set(target, addressRecord(target, known));
  }
  return { answers, additionals: [...additionals.values()] };
}

/** Resolves nodes to IP addresses, in the order of the nodes. */
async function resolveNodeIps(nodes: readonly ServiceNode[], { ipsOf }: DnsZone): Promise<readonly string[]> {
  const hosts = nodes.map(ipsOrHostNameOf);
  const names = new Set(hosts.filter((host) => typeof host === "string"));
  const resolved = new Map(
    await Promise.all([...names].map(async (name) => [name, await ipsOf(name)] as const)),
  );
  const ips = hosts.flatMap((host) => (typeof host === "string" ? (resolved.get(host) ?? []) : host));
  // A link-local address is useless without its zone ID, which a DNS record cannot carry.
  return ips.filter((each) => !each.includes("%"));
}

/** The node's IP addresses, or the host name to resolve. Cached, so that the address is not parsed for each query. */
const ipsOrHostNameOf = memoizeByObject((node: ServiceNode): readonly string[] | string => {
  const address = parseAddress(node.addr);
  if (address.kind === "unix") return [];
  return isIP(address.host) > 0 ? [address.host] : node.ip !== "" ? [node.ip] : address.host;
});

function addressRecord(name: string, ip: string): Answer {
  return { name, type: addressTypeOf(ip), ttl: TTL_S, data: ip };
}

function nameServerRecord(name: string, domain: Domain): Answer {
  return { name, type: "NS", ttl: TTL_S, data: `ns.${domain}` };
}

function addressTypeOf(ip: string): "A" | "AAAA" {
  return ip.includes(":") ? "AAAA" : "A";
}

/**
 * In a negative answer, its TTL and `minimum` say how long resolvers may cache that answer.
 *
 * Its owner is the queried name. A resolver may forward any subtree to the agent, and accepts only records inside it:
 * BIND fails the query otherwise, and Unbound drops the record and caches the answer for 5 s. The queried name is the
 * only one that is inside every such subtree.
 */
function soaRecord(name: string, domain: Domain, services: KnownServices): Answer {
  const data = {
    mname: `ns.${domain}`,
    rname: `hostmaster.${domain}`,
    serial: (services.stored?.position.index ?? 0) % 2 ** 32,
    refresh: 60,
    retry: 10,
    expire: 3_600,
    minimum: TTL_S,
  };
  return { name, type: "SOA", ttl: TTL_S, data };
}

/**
 * Many clients use the first address, so each node comes first in proportion to its weight. Backup nodes come last,
 * where truncation drops them first. Source: weighted random sampling (Efraimidis and Spirakis, 2006).
 */
function weightedShuffle(nodes: readonly ServiceNode[], random: Random): readonly ServiceNode[] {
  const ranked = nodes.map((node) => ({ node, rank: -Math.log(1 - random()) / node.weight }));
  return ranked
    .sort((left, right) => Number(left.node.isBackup) - Number(right.node.isBackup) || left.rank - right.rank)
    .map(({ node }) => node);
}

/** Whether the host name is a valid sequence of DNS labels. */
function isEncodable(host: string): boolean {
  return host
    .split(".")
    .every((label, at, all) => label.length <= LABEL_MAX && (label !== "" || at === all.length - 1));
}
