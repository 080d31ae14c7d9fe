import { isUtf8 } from "node:buffer";

/*
 * A user's file may be in any encoding, and must be written back byte for byte. Each byte that is not valid UTF-8 is
 * therefore read as an unpaired surrogate (U+DC80 to U+DCFF), which valid UTF-8 never produces. Source: PEP 383.
 */

const ESCAPE_BASE = 0xdc00;
const ESCAPED_BYTE = /([\udc80-\udcff])/u;

/** Decodes a file so that `encodeFile` returns the same bytes. */
export function decodeFile(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  const parts: string[] = [];
  let start = 0;
  for (let at = 0; at < bytes.length;) {
    const byte = bytes.readUInt8(at);
    const length = byte < 0x80 ? 1 : byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4;
    if (length === 1 || isUtf8(bytes.subarray(at, at + length))) {
      at += length;
    } else {
      parts.push(bytes.toString("utf8", start, at), String.fromCharCode(ESCAPE_BASE + byte));
      start = ++at;
    }
  }
  return parts.join("") + bytes.toString("utf8", start);
}

export function encodeFile(text: string): Buffer {
  // The captured separators are at the odd indexes.
  const parts = text.split(ESCAPED_BYTE);
  return Buffer.concat(
    parts.map((part, at) => (at % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - ESCAPE_BASE))),
  );
}
