/**
 * A protobuf codec for the messages that streams carry many times per second. The library's reflection is their largest
 * JavaScript cost. A message with a field type or a value that this codec does not know goes to the library.
 */
import { create, fromBinary, ScalarType, toBinary } from "@bufbuild/protobuf";
import type { DescField, DescMessage, Message } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { memoizeByObject } from "../../memoize.js";
import { ByteWriter } from "./byte-writer.js";
import { registerCodec } from "./message-codec.js";
import type { MessageCodec } from "./message-codec.js";

type Values = Record<string, unknown>;
type Oneof = { readonly case?: string; readonly value?: unknown };
/** `byTag` lacks the unsupported fields, and `zero` has the default values. */
type Layout = {
  readonly fields: readonly Field[];
  readonly byTag: ReadonlyMap<number, Field>;
  readonly zero: Values;
  readonly collections: readonly Field[];
};
type Field = {
  readonly tag: number;
  readonly name: string;
  /** Null if it is unsupported. */
  readonly type: ScalarType | DescMessage | null;
  readonly shape: "single" | "list" | "packed" | "map";
  readonly oneof: string | undefined;
  /** Whether the field is sent even with its default value. */
  readonly hasPresence: boolean;
};

const { BOOL, BYTES, DOUBLE, FLOAT, INT32, STRING, UINT32, UINT64 } = ScalarType;
const { Bit32, Bit64, LengthDelimited, Varint } = WireType;
const WIRE_TYPES: ReadonlyMap<ScalarType, WireType> = new Map([
  [BOOL, Varint],
  [INT32, Varint],
  [UINT32, Varint],
  [UINT64, Varint],
  [FLOAT, Bit32],
  [DOUBLE, Bit64],
  [STRING, LengthDelimited],
  [BYTES, LengthDelimited],
]);
const [MAP_KEY_TAG, MAP_VALUE_TAG] = [8 + LengthDelimited, 16 + LengthDelimited];

/** Makes the clients and servers of this process use the direct codec for these message types. */
export function useDirectCodec(...descs: readonly DescMessage[]): void {
  for (const desc of descs) registerCodec(desc, directCodec(desc));
}

export function directCodec(desc: DescMessage): MessageCodec {
  return {
    encode: (values) => {
      const writer = new ByteWriter();
      return writeMessage(writer, desc, values) ? writer.finish() : toBinary(desc, create(desc, values));
    },
    decode: (bytes) =>
      (readMessage(new BinaryReader(bytes), desc, bytes.length) as Message | null) ?? fromBinary(desc, bytes),
  };
}

const layoutOf = memoizeByObject((desc: DescMessage): Layout => {
  const fields = desc.fields.map(fieldOf).sort((left, right) => left.tag - right.tag);
  return {
    fields,
    byTag: new Map(fields.filter(({ type }) => type !== null).map((field) => [field.tag, field])),
    zero: create(desc),
    collections: fields.filter(({ shape }) => shape !== "single"),
  };
});

function fieldOf(field: DescField): Field {
  // An enum has no scalar type, and is sent as an int32.
  const scalar = field.scalar ?? INT32;
  const wireType = field.message === undefined ? WIRE_TYPES.get(scalar) : LengthDelimited;
  const isPacked = field.fieldKind === "list" && field.packed;
  const shape = isPacked
    ? "packed"
    : field.fieldKind === "list" || field.fieldKind === "map"
      ? field.fieldKind
      : "single";
  const isSupported =
    field.fieldKind === "map"
      ? field.mapKey === STRING && scalar === STRING
      : // The library represents some of the well-known types as plain values.
        wireType !== undefined && field.message?.typeName.startsWith("google.") !== true;
  const oneof = field.oneof?.localName;
  return {
    tag: field.number * 8 + (isPacked ? LengthDelimited : (wireType ?? Varint)),
    name: field.localName,
    type: isSupported ? (field.message ?? scalar) : null,
    shape,
    oneof,
    hasPresence: oneof !== undefined || field.proto.proto3Optional || field.message !== undefined,
  };
}

/** The `write` functions return false for a value that the library must encode or reject. */
function writeMessage(writer: ByteWriter, desc: DescMessage, values: Values): boolean {
  for (const field of layoutOf(desc).fields) {
    const oneof = field.oneof === undefined ? undefined : (values[field.oneof] as Oneof | undefined);
    const value = oneof?.case === field.name ? oneof.value : values[field.name];
    if (value !== undefined && !writeField(writer, field, value)) return false;
  }
  return (values as Message).$unknown === undefined;
}

function writeField(writer: ByteWriter, { tag, type, shape, hasPresence }: Field, value: unknown): boolean {
  if (type === null || value === null) return false;
  if (shape === "single") {
    const isEmpty = type === BYTES ? (value as Uint8Array).length === 0 : isZero(value);
    return (isEmpty && !hasPresence) || writeValue(writer.varint(tag), type, value);
  }
  if (shape === "list")
    return (value as unknown[]).every((item) => writeValue(writer.varint(tag), type, item));
  if (shape === "packed") {
    if ((value as unknown[]).length === 0) return true;
    const start = writer.varint(tag).beginLength();
    return (value as unknown[]).every((item) => writeValue(writer, type, item)) && writer.endLength(start);
  }
  for (const [key, item] of Object.entries(value as Values)) {
    const start = writer.varint(tag).beginLength();
    writer.varint(MAP_KEY_TAG).text(key);
    if (!writeValue(writer.varint(MAP_VALUE_TAG), STRING, item)) return false;
    writer.endLength(start);
  }
  return true;
}

function isZero(value: unknown): boolean {
  return value === 0 || value === "" || value === false || value === 0n;
}

function writeValue(writer: ByteWriter, type: ScalarType | DescMessage, value: unknown): boolean {
  if (typeof type === "object") {
    const start = writer.beginLength();
    return writeMessage(writer, type, value as Values) && writer.endLength(start);
  }
  if (type === STRING) return typeof value === "string" && writer.text(value);
  if (type === BYTES) return value instanceof Uint8Array && writer.bytes(value);
  if (type === DOUBLE || type === FLOAT)
    return typeof value === "number" && writer.real(value, type === FLOAT ? 4 : 8);
  const number = Number(value);
  const limit = type === UINT64 ? 2 ** 53 : type === UINT32 ? 2 ** 32 : 2 ** 31;
  if (!Number.isInteger(number) || number < 0 || number >= limit) return false;
  writer.varint(number);
  return true;
}

/** Returns null for input that this version never sends, such as an unknown field. The library decodes that. */
function readMessage(reader: BinaryReader, desc: DescMessage, end: number): Values | null {
  const { zero, collections, byTag } = layoutOf(desc);
  const values = { ...zero };
  for (const { name, shape } of collections) values[name] = shape === "map" ? {} : [];
  let previousTag = 0;
  while (reader.pos < end) {
    const [number, wireType] = reader.tag();
    const field = byTag.get(number * 8 + wireType);
    if (field === undefined || field.tag < previousTag) return null;
    if (field.tag === previousTag && field.shape === "single") return null;
    previousTag = field.tag;
    if (!readField(reader, field, values)) return null;
  }
  return reader.pos === end ? values : null;
}

function readField(reader: BinaryReader, { name, type, shape, oneof }: Field, values: Values): boolean {
  if (shape === "single" || shape === "list") {
    const value = readValue(reader, type);
    if (shape === "list") (values[name] as unknown[]).push(value);
    else if (oneof === undefined) values[name] = value;
    else values[oneof] = { case: name, value };
    return value !== null;
  }
  const end = reader.uint32() + reader.pos;
  if (shape === "packed") {
    const list = values[name] as unknown[];
    while (reader.pos < end) list.push(readValue(reader, type));
    return reader.pos === end;
  }
  if (reader.pos >= end || reader.uint32() !== MAP_KEY_TAG) return false;
  const key = reader.string(true);
  if (key === "__proto__" || reader.pos >= end || reader.uint32() !== MAP_VALUE_TAG) return false;
  (values[name] as Values)[key] = reader.string(true);
  return reader.pos === end;
}

function readValue(reader: BinaryReader, type: Field["type"]): unknown {
  if (typeof type === "object") return type && readMessage(reader, type, reader.uint32() + reader.pos);
  if (type === FLOAT) return reader.float();
  if (type === STRING) return reader.string(true);
  if (type === UINT32) return reader.uint32();
  if (type === DOUBLE) return reader.double();
  if (type === UINT64) return reader.uint64();
  if (type === BYTES) return reader.bytes();
  return type === BOOL ? reader.bool() : reader.int32();
}
