/**
 * A protobuf codec for the field types of Raft frames. The library's reflection is the largest JavaScript cost of a
 * replicated write.
 */
import assert from "node:assert";
import { create, fromBinary, ScalarType } from "@bufbuild/protobuf";
import type { DescField, DescMessage, Message } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import type { MessageCodec } from "../../../common/grpc/message-codec.js";

type Values = Record<string, unknown>;
type Oneof = { readonly case?: string; readonly value?: unknown };
/** `fields` is keyed by tag, and `zero` has the default values. */
type Layout = {
  readonly fields: ReadonlyMap<number, Field>;
  readonly zero: Values;
  readonly lists: string[];
};
type Field = {
  readonly tag: number;
  readonly name: string;
  readonly type: ScalarType | Layout;
  readonly oneof: string | undefined;
  readonly isList: boolean;
  /** Whether the field is sent even with its default value. */
  readonly hasPresence: boolean;
};

const { BOOL, BYTES, INT32, STRING, UINT64 } = ScalarType;

/** Encodes numbers from 0 to 2^53 only. @throws AssertionError if `desc` has a field of an unsupported type. */
export function directCodec(desc: DescMessage): MessageCodec {
  const layout = layoutOf(desc);
  return {
    encode: (values) => {
      const pieces: Piece[] = [];
      const length = addMessage(pieces, layout, values);
      return concat(pieces, length);
    },
    decode: (bytes) =>
      (readMessage(new BinaryReader(bytes), layout, bytes.length) as Message | null) ??
      fromBinary(desc, bytes),
  };
}

function layoutOf(desc: DescMessage): Layout {
  const fields = desc.fields.map(fieldOf);
  return {
    fields: new Map(fields.map((field) => [field.tag, field])),
    zero: create(desc),
    lists: fields.filter(({ isList }) => isList).map(({ name }) => name),
  };
}

function fieldOf(field: DescField): Field {
  // An enum has no scalar type, and is sent as an int32.
  const type = field.message === undefined ? (field.scalar ?? INT32) : layoutOf(field.message);
  const isList = field.fieldKind === "list";
  const isVarint = !isList && (type === UINT64 || type === BOOL || field.enum !== undefined);
  const hasLength = type === STRING || type === BYTES || field.message !== undefined;
  assert(field.fieldKind !== "map" && (isVarint || hasLength), `Field ${field.name} has an unsupported type`);
  const tag = field.number * 8 + (isVarint ? WireType.Varint : WireType.LengthDelimited);
  const oneof = field.oneof?.localName;
  const hasPresence = isList || oneof !== undefined || field.proto.proto3Optional;
  return { tag, name: field.localName, type, oneof, isList, hasPresence };
}

/** A varint, or raw bytes. The `add` functions append pieces and return their size in bytes. */
type Piece = number | Uint8Array;

function addMessage(pieces: Piece[], layout: Layout, values: Values): number {
  let length = 0;
  for (const field of layout.fields.values()) {
    const oneof = field.oneof === undefined ? undefined : (values[field.oneof] as Oneof | undefined);
    const value = oneof?.case === field.name ? oneof.value : values[field.name];
    if (value === undefined) continue;
    if (field.isList) for (const item of value as unknown[]) length += addField(pieces, field, item);
    else length += addField(pieces, field, value);
  }
  for (const { no, wireType, data } of (values as Message).$unknown ?? []) {
    pieces.push(no * 8 + wireType, data);
    length += varintBytes(no * 8 + wireType) + data.length;
  }
  return length;
}

function addField(pieces: Piece[], { tag, type, hasPresence }: Field, value: unknown): number {
  if (typeof type === "object") {
    const lengthAt = pieces.push(tag, 0) - 1;
    const length = addMessage(pieces, type, value as Values);
    pieces[lengthAt] = length;
    return varintBytes(tag) + varintBytes(length) + length;
  }
  const bytes =
    type === STRING ? Buffer.from(value as string) : type === BYTES ? (value as Uint8Array) : null;
  const varint = bytes?.length ?? Number(value);
  if (varint === 0 && !hasPresence) return 0;
  pieces.push(tag, varint);
  if (bytes !== null) pieces.push(bytes);
  return varintBytes(tag) + varintBytes(varint) + (bytes?.length ?? 0);
}

function varintBytes(value: number): number {
  return value < 128 ? 1 : 1 + varintBytes(Math.floor(value / 128));
}

function concat(pieces: readonly Piece[], length: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  for (let piece of pieces) {
    if (typeof piece === "number") {
      for (; piece >= 128; piece = Math.floor(piece / 128)) bytes[at++] = 128 + (piece % 128);
      bytes[at++] = piece;
    } else {
      bytes.set(piece, at);
      at += piece.length;
    }
  }
  return bytes;
}

/** Returns null for input that this version never sends, such as an unknown field. The library decodes that. */
function readMessage(reader: BinaryReader, layout: Layout, end: number): Values | null {
  const values = { ...layout.zero };
  for (const name of layout.lists) values[name] = [];
  let previousTag = 0;
  while (reader.pos < end) {
    const [number, wireType] = reader.tag();
    const field = layout.fields.get(number * 8 + wireType);
    if (field === undefined || field.tag < previousTag) return null;
    if (field.tag === previousTag && !field.isList) return null;
    previousTag = field.tag;
    const value = readValue(reader, field);
    if (value === null) return null;
    if (field.isList) (values[field.name] as unknown[]).push(value);
    else if (field.oneof === undefined) values[field.name] = value;
    else values[field.oneof] = { case: field.name, value };
  }
  return reader.pos === end ? values : null;
}

function readValue(reader: BinaryReader, { type }: Field): unknown {
  if (typeof type === "object") {
    const length = reader.uint32();
    return readMessage(reader, type, reader.pos + length);
  }
  if (type === UINT64) return reader.uint64();
  if (type === STRING) return reader.string(true);
  if (type === BYTES) return reader.bytes();
  return type === BOOL ? reader.bool() : reader.int32();
}
