/**
 * Reads DNS queries and writes responses (RFC 1035, and RFC 6891 for EDNS). dns-packet encodes the record data. It does
 * not compress names or preserve every byte of a question, so the rest of a response is assembled here.
 */
import {
  AUTHORITATIVE_ANSWER,
  CHECKING_DISABLED,
  DNSSEC_OK,
  RECURSION_AVAILABLE,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
  decode,
  encode,
} from "dns-packet";
import type { Answer, DecodedPacket, Question } from "dns-packet";
import { tryOr } from "../../../common/errors.js";

export const HEADER_BYTES = 12;
/** The type and class that follow the name of a question. */
export const TYPE_AND_CLASS_BYTES = 4;
/** Every client accepts this much over UDP. */
export const UDP_BYTES_MIN = 512;
/** Fits into one packet on every network, without IP fragmentation. */
export const UNFRAGMENTED_BYTES = 1_232;
export const TCP_BYTES_MAX = 65_535;
export const RESPONSE_FLAG = 0x8000;
export const RCODES = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
  BADVERS: 16,
} as const;

const OPCODE_MASK = 0x7800;
const LABEL_BYTES_MAX = 63;
const POINTER = 0xc0;
/** HAProxy releases before mid-2026 read only the low byte of a compression pointer. */
const POINTER_OFFSET_MAX = 255;
/** From the end of an SRV record's owner name to its target: type, class, TTL, length, priority, weight and port. */
const SRV_TARGET_OFFSET = 16;

export type DnsQuery = {
  readonly id: number;
  readonly flags: number;
  /** The only question, or null unless there is exactly one readable question. `bytes` is its original encoding. */
  readonly question: (Question & { readonly bytes: Buffer }) | null;
  readonly edns: { readonly udpBytes: number; readonly wantsDnssec: boolean } | null;
  /** Why the query cannot be answered, whatever its name is. */
  readonly error: "FORMERR" | "NOTIMP" | "BADVERS" | null;
};

export type DnsReply = {
  readonly rcode: keyof typeof RCODES;
  readonly answers?: readonly Answer[];
  readonly authorities?: readonly Answer[];
  readonly additionals?: readonly Answer[];
};

/** Parses a query. Returns null for a message that gets no response: it is too short, or is itself a response. */
export function readQuery(data: Buffer): DnsQuery | null {
  if (data.length < HEADER_BYTES) return null;
  const [id, flags] = [data.readUInt16BE(0), data.readUInt16BE(2)];
  if ((flags & RESPONSE_FLAG) !== 0) return null;
  const packet = tryOr(() => decode(data), null);
  const question = packet === null ? null : onlyQuestion(packet, data);
  const [opt, ...otherOpts] = (packet?.additionals ?? []).filter((record) => record.type === "OPT");
  const edns =
    opt === undefined
      ? null
      : { udpBytes: Math.max(UDP_BYTES_MIN, opt.udpPayloadSize), wantsDnssec: opt.flag_do };
  const query = { id, flags, question, edns };
  if ((flags & OPCODE_MASK) !== 0) return { ...query, error: "NOTIMP" };
  if (otherOpts.length > 0 || (opt !== undefined && opt.name !== ".")) return { ...query, error: "FORMERR" };
  if (opt !== undefined && opt.ednsVersion !== 0) return { ...query, error: "BADVERS" };
  return { ...query, error: question === null ? "FORMERR" : null };
}

function onlyQuestion({ questions = [] }: DecodedPacket, data: Buffer): DnsQuery["question"] {
  const [question, ...others] = questions;
  if (question === undefined || others.length > 0) return null;
  const labels: string[] = [];
  let end = HEADER_BYTES;
  for (let length = data.readUInt8(end); length > 0; length = data.readUInt8(end)) {
    // A compression pointer: the first name of a message has nothing to point to.
    if (length > LABEL_BYTES_MAX) return null;
    // A dot inside a label must not read as a separator.
    labels.push(data.toString("latin1", end + 1, end + 1 + length).replaceAll(".", "\0"));
    end += 1 + length;
  }
  return {
    ...question,
    name: labels.join("."),
    bytes: data.subarray(HEADER_BYTES, end + 1 + TYPE_AND_CLASS_BYTES),
  };
}

export type DnsResponseOptions = {
  readonly bytesMax: number;
  /** Over TCP a partial answer is not marked as truncated, because the client has no better transport to retry with. */
  readonly isTcp: boolean;
  readonly isRecursionAvailable: boolean;
};

/**
 * Encodes a response. Additional records are included all or not at all, and omitting them is no truncation (RFC 2181,
 * section 9). A truncated response keeps its OPT record, and the answers that fit for clients that never use TCP.
 */
export function writeResponse(query: DnsQuery, reply: DnsReply, options: DnsResponseOptions): Buffer {
  const { rcode, answers = [], authorities = [], additionals = [] } = reply;
  const question = query.question?.bytes ?? Buffer.alloc(0);
  const opt =
    query.edns === null ? [] : [optRecord({ ...query.edns, udpBytes: UNFRAGMENTED_BYTES }, RCODES[rcode])];
  const names = new NameCompressor();
  names.remember(query.question?.name ?? "", HEADER_BYTES);
  let offset = HEADER_BYTES + question.length;
  const endMax = options.bytesMax - (opt[0]?.length ?? 0);
  const encodeWhileFitting = (records: readonly Answer[]): readonly Buffer[] => {
    const written: Buffer[] = [];
    for (const record of records) {
      const bytes = names.encode(record, offset);
      offset += bytes.length;
      if (offset > endMax) break;
      written.push(bytes);
    }
    return written;
  };
  const [encodedAnswers, encodedAuthorities] = [encodeWhileFitting(answers), encodeWhileFitting(authorities)];
  const isTruncated = offset > endMax && !options.isTcp;
  const extra = encodeWhileFitting(additionals);
  const additional = extra.length === additionals.length ? [...extra, ...opt] : opt;
  const flags =
    RESPONSE_FLAG |
    (query.flags & (OPCODE_MASK | RECURSION_DESIRED | CHECKING_DISABLED)) |
    (rcode === "NOERROR" || rcode === "NXDOMAIN" ? AUTHORITATIVE_ANSWER : 0) |
    (isTruncated ? TRUNCATED_RESPONSE : 0) |
    (options.isRecursionAvailable ? RECURSION_AVAILABLE : 0) |
    (RCODES[rcode] & 0xf);
  return writeMessage(query.id, flags, [
    query.question === null ? [] : [question],
    encodedAnswers,
    encodedAuthorities,
    additional,
  ]);
}

/** @param sections The encoded questions, answers, authority records and additional records. */
export function writeMessage(id: number, flags: number, sections: readonly (readonly Buffer[])[]): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  for (const [at, value] of [id, flags, ...sections.map(({ length }) => length)].entries())
    header.writeUInt16BE(value, 2 * at);
  return Buffer.concat([header, ...sections.flat()]);
}

/** Encodes an EDNS OPT record. @param rcode The record holds the bits that do not fit into the header. */
export function optRecord({ udpBytes, wantsDnssec }: NonNullable<DnsQuery["edns"]>, rcode = 0): Buffer {
  const opt: Answer = {
    type: "OPT",
    name: ".",
    udpPayloadSize: udpBytes,
    extendedRcode: rcode >> 4,
    ednsVersion: 0,
    flags: wantsDnssec ? DNSSEC_OK : 0,
    flag_do: wantsDnssec,
    options: [],
  };
  return encode({ additionals: [opt] }).subarray(HEADER_BYTES);
}

/** Prefixes a message with its length, as DNS over TCP requires. */
export function withLengthPrefix(message: Buffer): Buffer {
  return Buffer.concat([Buffer.of(message.length >> 8, message.length & 0xff), message]);
}

/** Compresses the owner names of one message. SRV targets stay uncompressed, as RFC 2782 requires. */
class NameCompressor {
  /** The message offset of each name written so far, by lower-case name. */
  readonly #offsets = new Map<string, number>();

  /** Notes that an uncompressed name, and so each of its suffixes, is written at this offset. */
  remember(name: string, offset: number): void {
    let at = offset;
    for (let rest = name.toLowerCase(); rest !== "" && at <= POINTER_OFFSET_MAX;) {
      if (!this.#offsets.has(rest)) this.#offsets.set(rest, at);
      const [label, parent] = splitName(rest);
      at += 1 + label.length;
      rest = parent;
    }
  }

  encode(record: Answer, offset: number): Buffer {
    const owner = this.#compress(record.name);
    if (record.type === "SRV") this.remember(record.data.target, offset + owner.length + SRV_TARGET_OFFSET);
    const afterOwner = encode({ answers: [{ ...record, name: "." }] }).subarray(HEADER_BYTES + 1);
    return Buffer.concat([owner, afterOwner]);
  }

  #compress(name: string): Buffer {
    if (name === "") return Buffer.of(0);
    const offset = this.#offsets.get(name.toLowerCase());
    if (offset !== undefined) return Buffer.of(POINTER, offset);
    const [label, parent] = splitName(name);
    return Buffer.concat([Buffer.of(label.length), Buffer.from(label, "latin1"), this.#compress(parent)]);
  }
}

function splitName(name: string): readonly [label: string, parent: string] {
  const dot = name.indexOf(".");
  return dot === -1 ? [name, ""] : [name.slice(0, dot), name.slice(dot + 1)];
}
