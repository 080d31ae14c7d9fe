/**
 * What is answered by DNS. Sources: RFC 1034 and 1035, 2308 (what is not there), 2782 (SRV), 6891 (EDNS), 8482 (ANY).
 */
import { isIP } from "node:net";
import {
  AUTHORITATIVE_ANSWER,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
  encode,
  encodingLength,
} from "dns-packet";
import type { Answer, DecodedPacket, OptAnswer, Packet, Question } from "dns-packet";
import { parseAddress } from "../../common/model/address.js";
import type { ServiceNode } from "../../common/model/services.js";
import type { Random } from "../../common/random.js";
import { firstChoice } from "./known-services.js";
import type { KnownServices } from "./known-services.js";
import { ZONE, meaningOf, nameOfAddress } from "./service-names.js";

/** Seconds. To ask this host again costs nothing, and whoever remembers an answer goes on to a dead node. */
const TTL_S = 0;
const RCODES = { done: 0, malformed: 1, later: 2, nothing: 3, unsupported: 4, refused: 5 } as const;
type Outcome = keyof typeof RCODES;
/** Of EDNS, whose codes continue the others: `BADVERS` is 16. */
const BAD_VERSION = 1;
/** Fits into one packet of every network. Bytes. */
const PAYLOAD_BYTES_MAX = 1_232;
const PAYLOAD_BYTES_MIN = 512;
/** What the length of an answer by TCP can say. */
export const TCP_BYTES_MAX = 65_535;
/** Of the smallest record, beside the letters of its name. */
const RECORD_BYTES_MIN = 16;
const LABEL_MAX = 63;

export type Around = {
  readonly services: KnownServices;
  /** Where a name leads; empty: nobody knows. */
  readonly ipsOf: (name: string) => Promise<readonly string[]>;
  readonly random: Random;
};

type Reply = {
  readonly outcome: Outcome;
  readonly answers?: readonly Answer[];
  readonly additionals?: readonly Answer[];
};

/** To something with the head of a question, of which the rest cannot be read. */
export function malformed(id: number): Packet {
  return { type: "response", id, flags: RCODES.malformed };
}

/** To a question whose answer cannot be made. */
export function failed({ id = 0, questions = [] }: DecodedPacket): Packet {
  return { type: "response", id, flags: RCODES.later, questions: questions.slice(0, 1) };
}

/** @param bytesMax Of a large cluster it has more records than fit into them, and not all: checks wait meanwhile. */
export async function answerTo(
  query: DecodedPacket,
  around: Around,
  bytesMax = TCP_BYTES_MAX,
): Promise<Packet> {
  const [question, ...others] = query.questions ?? [];
  const extension = extensionIn(query);
  const isKnownVersion = extension === undefined || extension.ednsVersion === 0;
  const {
    outcome,
    answers = [],
    additionals = [],
  }: Reply = opcodeBits(query) !== 0
    ? { outcome: "unsupported" }
    : question === undefined || others.length > 0
      ? { outcome: "malformed" }
      : isKnownVersion
        ? await replyTo(question, around, bytesMax)
        : { outcome: "done" };
  const isOurs = outcome === "done" || outcome === "nothing";
  return {
    type: "response",
    id: query.id ?? 0,
    flags:
      RCODES[outcome] |
      (isOurs ? AUTHORITATIVE_ANSWER : 0) |
      (query.flag_rd ? RECURSION_DESIRED : 0) |
      opcodeBits(query),
    // Many that point to one name would come back at full length, to whoever the sender claims to be.
    questions: question === undefined || others.length > 0 ? [] : [question],
    answers: [...answers],
    authorities: isOurs && isKnownVersion && answers.length === 0 ? [authority(around.services)] : [],
    additionals: [
      ...additionals,
      ...(extension === undefined ? [] : [extensionOf(isKnownVersion ? 0 : BAD_VERSION)]),
    ],
  };
}

/** In as many bytes as there are: whoever misses something asks again, by TCP. */
export function encodeWithin(response: Packet, bytesMax: number): Buffer {
  if (encodingLength(response) <= bytesMax) return encode(response);
  const extension = extensionIn(response);
  const bare = { ...response, additionals: extension === undefined ? [] : [extension] };
  if (encodingLength(bare) <= bytesMax) return encode(bare);
  const answers = response.answers ?? [];
  const headBytes = encodingLength({ ...bare, answers: [] });
  // All of one question have about the same size: the largest one decides.
  const bytesEach = Math.max(...answers.map((each) => encodingLength({ answers: [each] }) - HEADER_BYTES));
  const fitting = answers.slice(0, Math.max(0, Math.floor((bytesMax - headBytes) / bytesEach)));
  // The flag says "ask by TCP": there it could only spoil an answer that is of use.
  const flag = bytesMax < TCP_BYTES_MAX ? TRUNCATED_RESPONSE : 0;
  return encode({ ...bare, answers: fitting, flags: (response.flags ?? 0) | flag });
}
const HEADER_BYTES = 12;

/** What whoever asks by UDP can take. */
export function bytesFor(query: DecodedPacket): number {
  const offered = extensionIn(query)?.udpPayloadSize ?? PAYLOAD_BYTES_MIN;
  return Math.min(PAYLOAD_BYTES_MAX, Math.max(PAYLOAD_BYTES_MIN, offered));
}

async function replyTo(
  { name, type, class: of = "IN" }: Question,
  around: Around,
  bytesMax: number,
): Promise<Reply> {
  const { services } = around;
  const named = meaningOf(name, services.all);
  // Whoever has another name server asks that one next.
  if (named.kind === "foreign" || of !== "IN" || type === "AXFR" || type === "IXFR")
    return { outcome: "refused" };
  if (named.kind === "address") {
    return { outcome: "done", answers: [addressRecord(name, named.ip)].filter(isAsked(type)) };
  }
  // To say that there is nothing would be a guess, and be remembered.
  if (!services.isTold) return { outcome: "later" };
  if (named.kind === "nothing") return { outcome: "nothing" };
  if (named.kind === "parent")
    return {
      outcome: "done",
      answers: type === "SOA" && name.toLowerCase() === ZONE ? [authority(services)] : [],
    };
  const nodes = inChosenOrder(services.nodesOf(named.cluster, named.role), around.random);
  const recordsMax = Math.ceil(bytesMax / (name.length + RECORD_BYTES_MIN));
  if (type === "SRV") return serviceRecords(name, nodes, recordsMax);
  if (type !== "A" && type !== "AAAA" && type !== ANY) return { outcome: "done" };
  const ips = await ipsOfNodes(firstChoice(nodes), around);
  const asked = ips.filter((ip) => type === ANY || typeOf(ip) === type);
  const answers = [...new Set(asked)].slice(0, recordsMax).map((ip) => addressRecord(name, ip));
  return { outcome: "done", answers };
}

/** As the library calls type 255, which its types leave out. */
const ANY = "ANY" as Question["type"];

function isAsked(type: Question["type"]): (record: Answer) => boolean {
  return (record) => type === ANY || record.type === type;
}

function serviceRecords(name: string, nodes: readonly ServiceNode[], recordsMax: number): Reply {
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
  return { outcome: "done", answers, additionals: [...additionals.values()] };
}

/** In their order. */
async function ipsOfNodes(nodes: readonly ServiceNode[], { ipsOf }: Around): Promise<readonly string[]> {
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

/** With what is not there, it says for how long that may be remembered. */
function authority(services: KnownServices): Answer {
  const data = {
    ...{ mname: ZONE, rname: `hostmaster.${ZONE}`, serial: (services.kept?.position.index ?? 0) % 2 ** 32 },
    ...{ refresh: 60, retry: 10, expire: 3_600, minimum: TTL_S },
  };
  return { name: ZONE, type: "SOA", ttl: TTL_S, data };
}

function extensionIn({ additionals = [] }: Packet): OptAnswer | undefined {
  return additionals.find((each) => each.type === "OPT");
}

function extensionOf(extendedRcode: number): Answer {
  return {
    ...{
      type: "OPT",
      name: ".",
      udpPayloadSize: PAYLOAD_BYTES_MAX,
      ednsVersion: 0,
      flags: 0,
      flag_do: false,
    },
    ...{ extendedRcode, options: [] },
  };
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

function opcodeBits({ flags = 0 }: DecodedPacket): number {
  return flags & (0xf << 11);
}
