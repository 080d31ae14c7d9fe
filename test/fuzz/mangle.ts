/** Mutates valid input in ways that commonly break binary and text parsers. */
import type { Chance } from "./chance.js";

/** Boundary values of common numeric types. */
export const EDGE_NUMBERS: readonly number[] = [
  0,
  1,
  -1,
  127,
  128,
  65_535,
  65_536,
  0x7fff_ffff,
  0x8000_0000,
  0xffff_ffff,
  2 ** 53 - 1,
  2 ** 53,
  2 ** 63,
  1e308,
  Number.MIN_VALUE,
  Number.POSITIVE_INFINITY,
  Number.NaN,
];

/** Strings that commonly break parsers. Lone surrogates are in `SPECIAL_BYTES`. */
export const EDGE_STRINGS: readonly string[] = [
  ...["", " ", "\0", "\r\n", "\n", "\u001b[2J", "\u202e", "\u2028", "\ufeff", "😀".repeat(20), "ﷺ", "ß"],
  ...[
    "__proto__",
    "constructor",
    "toString",
    "hasOwnProperty",
    "null",
    "undefined",
    "true",
    "[object Object]",
  ],
  ...[
    "../../../etc/passwd",
    "/",
    "%00",
    "%",
    "${HOME}",
    "$(true)",
    "`true`",
    "'",
    '"',
    "\\",
    "{{1}}",
    "*",
    "?",
  ],
  ...["0", "-0", "-1", "1e999", "NaN", "99999999999999999999999", "0x7f", "1_000", "١"],
];

/** Byte sequences with a special meaning in some protocol. */
const SPECIAL_BYTES: readonly Buffer[] = [
  // Lone surrogates, an overlong slash, and a byte that is invalid in UTF-8.
  ...["eda080", "edbfbf", "c0af", "ff", "00", "0d0a", "0a", "0d0a0d0a"],
  // The largest varint, an unterminated varint, and lengths of 2 GiB and 4 GiB.
  ...["ffffffffffffffffff01", "ffffffffffffffffffffffff", "ffffffff07", "7fffffff", "ffffffff"],
].map((hex) => Buffer.from(hex, "hex"));

const LONGEST_RUN = 64 * 1024;

/** Applies a few random mutations. Some of them splice in parts of `others`. */
export function mangled(bytes: Uint8Array, chance: Chance, others: readonly Uint8Array[] = [bytes]): Buffer {
  let result: Buffer = Buffer.from(bytes);
  for (let count = 1 + chance.size(8); count > 0; count--) result = mutateOnce(result, chance, others);
  return result;
}

export function mangledText(text: string, chance: Chance, others: readonly string[] = [text]): Buffer {
  const bytes = others.map((each) => Buffer.from(each));
  return mangled(Buffer.from(text), chance, bytes);
}

function mutateOnce(bytes: Buffer, chance: Chance, others: readonly Uint8Array[]): Buffer {
  const at = chance.below(bytes.length + 1);
  const length = Math.min(bytes.length - at, chance.size(bytes.length + 1));
  const put = (piece: Uint8Array, replaced = 0): Buffer =>
    Buffer.concat([bytes.subarray(0, at), piece, bytes.subarray(at + replaced)]);
  switch (chance.below(10)) {
    case 0:
      return put(Buffer.of((bytes[at] ?? 0) ^ (1 << chance.below(8))), 1);
    case 1:
      return put(Buffer.of(chance.below(256)), 1);
    case 2:
      return bytes.subarray(0, at);
    case 3:
      return put(Buffer.alloc(0), length);
    case 4:
      return put(bytes.subarray(at, at + length));
    case 5: {
      const other = chance.pick(others);
      const from = chance.below(other.length + 1);
      return put(other.subarray(from, from + chance.size(other.length)), length);
    }
    case 6:
      return put(chance.pick(SPECIAL_BYTES), chance.below(2) * length);
    case 7:
      return put(Buffer.from(chance.pick(EDGE_STRINGS)), chance.below(2) * length);
    case 8:
      return withOtherNumber(bytes, at, chance);
    default: {
      // Repeat one character, to produce deep nesting in JSON, YAML or RESP, or just a long token.
      const piece = chance.pick([..."[{(<\"'- *$9a", ..."\0\n"].map((each) => Buffer.from(each)));
      return put(Buffer.alloc(chance.size(LONGEST_RUN), piece));
    }
  }
}

/** Replaces the next run of digits, such as a length or a status code, with a boundary value. */
function withOtherNumber(bytes: Buffer, from: number, chance: Chance): Buffer {
  const isDigit = (at: number): boolean => (bytes[at] ?? 0) >= 0x30 && (bytes[at] ?? 0) <= 0x39;
  let start = from;
  while (start < bytes.length && !isDigit(start)) start++;
  let end = start;
  while (end < bytes.length && isDigit(end)) end++;
  return Buffer.concat([
    bytes.subarray(0, start),
    Buffer.from(String(chance.pick(EDGE_NUMBERS))),
    bytes.subarray(end),
  ]);
}
