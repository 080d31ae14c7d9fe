import { fromBinary, ScalarType } from "@bufbuild/protobuf";
import type { DescMessage, Message } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { ClusterduckError } from "../../errors.js";

/** The most fields in one request. Enough for 10,000 nodes with a few attributes each. */
const FIELDS_MAX = 100_000;
/** A field takes at least two bytes, so a shorter message cannot exceed the limit. */
const COUNTED_FROM_BYTES = 2 * FIELDS_MAX;
/** Packed numbers are cheap to decode, so this many bytes of them count as one field. */
const NUMBERS_BYTES = 16;

/** Decodes an untrusted request. @throws ClusterduckError INVALID_ARGUMENT if it is malformed or too complex. */
export function decodeRequest(desc: DescMessage, bytes: Uint8Array): Message {
  try {
    if (bytes.length > COUNTED_FROM_BYTES) assertFieldLimit(desc, bytes);
    return fromBinary(desc, bytes);
  } catch (cause) {
    const problem = cause instanceof TooManyFields ? `has more than ${FIELDS_MAX} fields` : "is malformed";
    throw new ClusterduckError("INVALID_ARGUMENT", `Cannot read a ${desc.name}: the message ${problem}`, {
      cause,
    });
  }
}

class TooManyFields extends Error {}

/**
 * Four megabytes can hold two million empty messages, and decoding them would block the event loop for seconds.
 * Counting the fields first takes milliseconds.
 */
function assertFieldLimit(desc: DescMessage, bytes: Uint8Array): void {
  const reader = new BinaryReader(bytes);
  let fieldCount = 0;
  const count = (layout: Layout, end: number): void => {
    while (reader.pos < end) {
      const [number, type] = reader.tag();
      if (type === WireType.StartGroup) throw new Error("Our messages have no groups");
      const inner = type === WireType.LengthDelimited ? layout(number) : "value";
      if (typeof inner === "string") {
        const { length } = reader.skip(type, number);
        if (inner === "numbers") fieldCount += length / NUMBERS_BYTES;
      } else {
        const length = reader.uint32();
        count(inner, reader.pos + length);
      }
      if (++fieldCount > FIELDS_MAX) throw new TooManyFields();
    }
  };
  count(layoutOf(desc), bytes.length);
}

/** Maps a field number to the field's content: a nested message, packed numbers or a single value. */
type Layout = (number: number) => Layout | "numbers" | "value";

function layoutOf({ fields }: DescMessage): Layout {
  return (number) => {
    const field = fields.find((each) => each.number === number);
    const message = field?.message === undefined ? "value" : layoutOf(field.message);
    // A map entry is a message whose field 2 is the value.
    if (field?.fieldKind === "map") return (part) => (part === 2 ? message : "value");
    const isText = field?.scalar === ScalarType.STRING || field?.scalar === ScalarType.BYTES;
    return field?.fieldKind === "list" && message === "value" && !isText ? "numbers" : message;
  };
}
