/** The records of our zone. Sources: RFC 1034, 2308 and 8020 (negative answers), 2782 (SRV). */
import { isIP } from "node:net";
import type { Answer, Question } from "dns-packet";
import { assertNever } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import type { ServiceNode } from "../../common/model/services.js";
import type { Random } from "../../common/async/random.js";
import type { Reply } from "./dns-message.js";
import { firstChoice } from "./known-services.js";
import type { KnownServices } from "./known-services.js";
import { NAME_SERVER, ZONE, isServiceName, meaningOf, nameOfAddress } from "./service-names.js";
import type { Named } from "./service-names.js";

/** Seconds. A query to the local agent is cheap, and a cached answer would send clients to a dead node. */
const TTL_S = 0;
/** An A record with a compressed name. */
const RECORD_BYTES_MIN = 16;
const LABEL_MAX = 63;
/** dns-packet's name for type 255, which its type definitions leave out. */
const ANY = "ANY" as Question["type"];

export type Zone = {
  readonly services: KnownServices;
  /** The addresses of the zone's name server. */
  readonly ownIps: readonly string[];
  /** Resolves the host name of a node; empty if that fails. */
  readonly ipsOf: (name: string) => Promise<readonly string[]>;
  readonly random: Random;
};

type Records = { readonly answers: readonly Answer[]; readonly additionals?: readonly Answer[] };

/**
 * Answers a question for a name in the zone.
 * @param bytesMax The size limit of the response. For a large cluster, only enough records to exceed it are built.
 */
export async function replyTo(question: Question, zone: Zone, bytesMax: number): Promise<Reply> {
  const { services } = zone;
  // A resolver would take NXDOMAIN as final.
  if (!services.isTold && isServiceName(question.name)) return { rcode: "SERVFAIL" };
  const named = meaningOf(question.name, services.all);
  const records = await recordsOf(named, question, zone, Math.ceil(bytesMax / RECORD_BYTES_MIN));
  if (records.answers.length > 0) return { rcode: "NOERROR", ...records };
  return { rcode: named.kind === "nothing" ? "NXDOMAIN" : "NOERROR", authorities: [soaRecord(services)] };
}

async function recordsOf(
  named: Named,
  { name, type }: Question,
  zone: Zone,
  recordsMax: number,
): Promise<Records> {
  const isAsked = (record: Answer): boolean => type === ANY || record.type === type;
  const addresses = (ips: readonly string[]): Records => {
    const asked = ips.filter((ip) => type === ANY || typeOf(ip) === type);
    return { answers: [...new Set(asked)].slice(0, recordsMax).map((ip) => addressRecord(name, ip)) };
  };
  switch (named.kind) {
    case "apex": {
      const nameServer: Answer = { name, type: "NS", ttl: TTL_S, data: NAME_SERVER };
      return { answers: [soaRecord(zone.services), nameServer].filter(isAsked) };
    }
    case "nameServer":
      return addresses(zone.ownIps);
    case "address":
      return addresses([named.ip]);
    case "service": {
      const nodes = inChosenOrder(zone.services.nodesOf(named.cluster, named.role), zone.random);
      if (type === "SRV") return serviceRecords(name, nodes, recordsMax);
      const wantsAddresses = type === "A" || type === "AAAA" || type === ANY;
      return addresses(wantsAddresses ? await ipsOfNodes(firstChoice(nodes), zone) : []);
    }
    case "parent":
    case "nothing":
      return { answers: [] };
    default:
      return assertNever(named);
  }
}

function serviceRecords(name: string, nodes: readonly ServiceNode[], recordsMax: number): Records {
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
    const target = isName ? host : nameOfAddress(host);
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

/** In their order. */
async function ipsOfNodes(nodes: readonly ServiceNode[], { ipsOf }: Zone): Promise<readonly string[]> {
  const places = nodes.map(placeOf);
  const names = new Set(places.filter((place) => typeof place === "string"));
  const found = new Map(
    await Promise.all([...names].map(async (name) => [name, await ipsOf(name)] as const)),
  );
  const ips = places.flatMap((place) => (typeof place === "string" ? (found.get(place) ?? []) : place));
  // A link-local address means nothing without its zone, for which there is no place.
  return ips.filter((each) => !each.includes("%"));
}

const knownPlaces = new WeakMap<ServiceNode, readonly string[] | string>();

/** Its addresses, or the name that leads to them. Read once, and not at every question. */
function placeOf(node: ServiceNode): readonly string[] | string {
  const known = knownPlaces.get(node);
  if (known !== undefined) return known;
  const address = parseAddress(node.addr);
  if (address.kind === "unix") return [];
  const place = isIP(address.host) > 0 ? [address.host] : node.ip !== "" ? [node.ip] : address.host;
  knownPlaces.set(node, place);
  return place;
}

function addressRecord(name: string, ip: string): Answer {
  return { name, type: typeOf(ip), ttl: TTL_S, data: ip };
}

function typeOf(ip: string): "A" | "AAAA" {
  return ip.includes(":") ? "AAAA" : "A";
}

/** In a negative answer, its TTL and `minimum` say how long resolvers may cache that answer. */
function soaRecord(services: KnownServices): Answer {
  const data = {
    mname: NAME_SERVER,
    rname: `hostmaster.${ZONE}`,
    serial: (services.kept?.position.index ?? 0) % 2 ** 32,
    refresh: 60,
    retry: 10,
    expire: 3_600,
    minimum: TTL_S,
  };
  return { name: ZONE, type: "SOA", ttl: TTL_S, data };
}

/**
 * Many programs take the first address, so each comes first as often as its weight says. Those in reserve come last:
 * what does not fit is left out at the end.
 * Source: weighted random sampling (Efraimidis and Spirakis, 2006).
 */
function inChosenOrder(nodes: readonly ServiceNode[], random: Random): readonly ServiceNode[] {
  const ranked = nodes.map((node) => ({ node, rank: -Math.log(1 - random()) / node.weight }));
  return ranked
    .sort((left, right) => Number(left.node.isBackup) - Number(right.node.isBackup) || left.rank - right.rank)
    .map(({ node }) => node);
}

/** Names of hosts may be longer than DNS has place for. */
function isEncodable(host: string): boolean {
  return host
    .split(".")
    .every((label, at, all) => label.length <= LABEL_MAX && (label !== "" || at === all.length - 1));
}
