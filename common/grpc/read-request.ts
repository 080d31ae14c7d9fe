import { ScalarType, fromBinary } from "@bufbuild/protobuf";
import type { DescMessage, Message } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { ClusterduckError } from "../errors.js";

/** Ten thousand nodes with some attributes have fewer. */
const PARTS_MAX = 100_000;
/** A part has two bytes at least: what is shorter need not be counted. */
const COUNTED_FROM_BYTES = 2 * PARTS_MAX;
/** Numbers in a list cost less than other parts: so many bytes of them count as one. */
const NUMBERS_BYTES = 16;

/** What somebody asks. @throws ClusterduckError INVALID_ARGUMENT for bytes that are no such message, or one of too many parts. */
export function readRequest(desc: DescMessage, bytes: Uint8Array): Message {
  try {
    if (bytes.length > COUNTED_FROM_BYTES) assertFewParts(desc, bytes);
    return fromBinary(desc, bytes);
  } catch (cause) {
    const why = cause instanceof TooManyParts ? `has more than ${PARTS_MAX} fields` : "is malformed";
    throw new ClusterduckError("INVALID_ARGUMENT", `Cannot read a ${desc.name}: the message ${why}`, {
      cause,
    });
  }
}

class TooManyParts extends Error {}

/**
 * Four megabytes may be two million empty messages, and whoever makes objects of them does nothing else for seconds. So they
 * are counted first, which takes milliseconds.
 */
function assertFewParts(desc: DescMessage, bytes: Uint8Array): void {
  const reader = new BinaryReader(bytes);
  let parts = 0;
  const count = (contents: Contents, end: number): void => {
    while (reader.pos < end) {
      const [number, type] = reader.tag();
      if (type === WireType.StartGroup) throw new Error("Our messages have no groups");
      const inner = type === WireType.LengthDelimited ? contents(number) : "value";
      if (typeof inner === "string") {
        const { length } = reader.skip(type, number);
        if (inner === "numbers") parts += length / NUMBERS_BYTES;
      } else {
        const length = reader.uint32();
        count(inner, reader.pos + length);
      }
      if (++parts > PARTS_MAX) throw new TooManyParts();
    }
  };
  count(contentsOf(desc), bytes.length);
}

/** What stands in the field of a message that has this number. */
type Contents = (number: number) => Contents | "numbers" | "value";

function contentsOf({ fields }: DescMessage): Contents {
  return (number) => {
    const field = fields.find((each) => each.number === number);
    const message = field?.message === undefined ? "value" : contentsOf(field.message);
    // An entry of a map is a message with a key and a value.
    if (field?.fieldKind === "map") return (part) => (part === 2 ? message : "value");
    const isText = field?.scalar === ScalarType.STRING || field?.scalar === ScalarType.BYTES;
    return field?.fieldKind === "list" && message === "value" && !isText ? "numbers" : message;
  };
}
