/** Generates random protobuf messages of any type. Most field values are plausible and some are not. */
import { ScalarType, create, toBinary } from "@bufbuild/protobuf";
import type { DescField, DescMessage } from "@bufbuild/protobuf";
import type { Chance } from "./chance.js";
import { EDGE_NUMBERS, EDGE_STRINGS, mangled } from "./mangle.js";

/** Meaningful values by field name, which get a message past the receiver's first validation. */
export type Vocabulary = Readonly<Record<string, readonly unknown[]>>;

const DEPTH_MAX = 6;
const LIST_LENGTH_MAX = 300;

/** An encoded random message. One in three is also corrupted at the byte level. */
export function messageBytes(
  desc: DescMessage,
  chance: Chance,
  vocabulary: Vocabulary,
  overrides: object = {},
): Buffer {
  const init = { ...anyMessage(desc, chance, vocabulary, 0), ...overrides };
  const bytes = toBinary(desc, create(desc, init));
  return chance.oneIn(3) ? mangled(bytes, chance) : Buffer.from(bytes);
}

export function anyMessage(
  desc: DescMessage,
  chance: Chance,
  vocabulary: Vocabulary,
  depth: number,
): Record<string, unknown> {
  const message: Record<string, unknown> = {};
  for (const member of desc.members) {
    if (member.kind === "field") {
      // Sometimes omit the field, since a missing field is also invalid input.
      if (!chance.oneIn(8) && depth < DEPTH_MAX)
        message[member.localName] = fieldValue(member, chance, vocabulary, depth);
    } else if (depth < DEPTH_MAX) {
      const field = chance.pick(member.fields);
      message[member.localName] = {
        case: field.localName,
        value: fieldValue(field, chance, vocabulary, depth),
      };
    }
  }
  return message;
}

function fieldValue(field: DescField, chance: Chance, vocabulary: Vocabulary, depth: number): unknown {
  const known = vocabulary[field.localName];
  // The same field name can be a string in one message, and a number or a message in another.
  const isNotText =
    field.fieldKind === "message" || (field.fieldKind === "scalar" && field.scalar !== ScalarType.STRING);
  const fits = field.fieldKind !== "enum" && !(isNotText && typeof known?.[0] === "string");
  if (known !== undefined && fits && !chance.oneIn(6)) return chance.pick(known);
  const items = <Item>(make: () => Item): Item[] =>
    Array.from({ length: chance.oneIn(20) ? chance.size(LIST_LENGTH_MAX) : chance.below(4) }, make);
  const item = (): unknown => {
    if (field.message !== undefined) return messageValue(field.message, chance, vocabulary, depth);
    return field.scalar === undefined ? chance.below(8) : scalar(field.scalar, chance);
  };
  if (field.fieldKind === "list") return items(item);
  if (field.fieldKind === "map") return Object.fromEntries(items(() => [chance.pick(EDGE_STRINGS), item()]));
  return field.fieldKind === "enum" && chance.oneIn(4) ? 0x7fff_ffff : item();
}

function messageValue(desc: DescMessage, chance: Chance, vocabulary: Vocabulary, depth: number): unknown {
  // The generated code represents these two types as plain JSON.
  if (desc.typeName === "google.protobuf.Struct") return anyObject(chance, 0);
  if (desc.typeName === "google.protobuf.Value") return anyJson(chance, 0);
  return anyMessage(desc, chance, vocabulary, depth + 1);
}

export function anyObject(chance: Chance, depth: number): Record<string, unknown> {
  const names = ["weight", "backup", "comment", "cookie", "down", ...EDGE_STRINGS];
  return Object.fromEntries(
    Array.from({ length: chance.below(4) }, () => [chance.pick(names), anyJson(chance, depth + 1)]),
  );
}

function anyJson(chance: Chance, depth: number): unknown {
  switch (chance.below(depth > DEPTH_MAX ? 4 : 6)) {
    case 0:
      return null;
    case 1:
      return chance.oneIn(2);
    case 2:
      return chance.pick(EDGE_NUMBERS.filter(Number.isFinite));
    case 3:
      return chance.pick(EDGE_STRINGS);
    case 4:
      return Array.from({ length: chance.below(4) }, () => anyJson(chance, depth + 1));
    default:
      return anyObject(chance, depth);
  }
}

function scalar(type: ScalarType, chance: Chance): unknown {
  const within = (least: number, most: number): number =>
    chance.pick([
      ...EDGE_NUMBERS.filter((each) => Number.isInteger(each) && each >= least && each <= most),
      2,
      3,
    ]);
  switch (type) {
    case ScalarType.BOOL:
      return chance.oneIn(2);
    case ScalarType.STRING:
      return chance.oneIn(20)
        ? chance.pick(["a", "é", "\0"]).repeat(chance.size(100_000))
        : chance.pick(EDGE_STRINGS);
    case ScalarType.BYTES:
      return Buffer.alloc(chance.size(100_000), chance.below(256));
    case ScalarType.DOUBLE:
      return chance.pick(EDGE_NUMBERS);
    case ScalarType.FLOAT:
      return chance.pick(EDGE_NUMBERS.filter((each) => !Number.isFinite(each) || Math.abs(each) < 1e38));
    case ScalarType.UINT32:
    case ScalarType.FIXED32:
      return within(0, 0xffff_ffff);
    case ScalarType.INT32:
    case ScalarType.SINT32:
    case ScalarType.SFIXED32:
      return within(-0x8000_0000, 0x7fff_ffff);
    case ScalarType.UINT64:
    case ScalarType.FIXED64:
      return chance.pick([0n, 1n, 2n, 3n, 2n ** 32n, 2n ** 53n - 1n, 2n ** 53n, 2n ** 64n - 1n]);
    case ScalarType.INT64:
    case ScalarType.SINT64:
    case ScalarType.SFIXED64:
      return chance.pick([0n, 1n, -1n, 2n ** 53n, 2n ** 63n - 1n, -(2n ** 63n)]);
  }
}
