import { brotliDecompressSync, constants, gunzipSync, inflateRawSync, inflateSync } from "node:zlib";
import type { HttpResponseHead } from "./exchange.js";
import { codeOf } from "./http-errors.js";
import { tryOr } from "../../../common/errors.js";

export type BodyText =
  | { readonly kind: "text"; readonly text: string; readonly isTruncated: boolean }
  | { readonly kind: "unknownCoding"; readonly coding: string };

/** Guards against compression bombs: a body that expands beyond this multiple of `max_body` is discarded. */
const EXPANSION_MAX = 16;
const CHARSET_SCAN_BYTES = 1024;
const LOOKS_LIKE_ASCII = /^(?:utf-16|iso-2022)/i;
const CHARSET_DECLARATION = /(?:charset|encoding)\s*=\s*["']?([\w.:-]+)/i;

/**
 * Decompresses and decodes a response body. Without Accept-Encoding, the server may use any coding (RFC 9110, section
 * 12.5.3), and some servers have only compressed files.
 * @param maxBytes `max_body`, which also limits the decompressed body.
 */
export function decodeBody(
  response: { readonly head: HttpResponseHead; readonly body: Buffer; readonly isTruncated: boolean },
  maxBytes: number,
): BodyText {
  let { body, isTruncated } = response;
  const codings = response.head.encoding.toLowerCase().split(/[\s,]+/);
  for (const coding of codings.reverse()) {
    if (coding === "" || coding === "identity" || body.length === 0) continue;
    const decode = DECODERS[coding];
    if (decode === undefined) {
      // Some servers send "none" or a character set as the coding.
      if ([coding, "utf-8"].some((charset) => decodeAs(charset, body) !== null)) continue;
      return { kind: "unknownCoding", coding };
    }
    try {
      body = decode(body, maxBytes * EXPANSION_MAX);
    } catch (thrown) {
      // Any other error means that the header is wrong, so use the body as it is.
      if (codeOf(thrown) !== "ERR_BUFFER_TOO_LARGE") break;
      return { kind: "text", text: "", isTruncated: true };
    }
  }
  isTruncated ||= body.length > maxBytes;
  return {
    kind: "text",
    text: decodeText(body.subarray(0, maxBytes), response.head.contentType),
    isTruncated,
  };
}

type Decoder = (body: Buffer, maxOutputLength: number) => Buffer;

// The flush mode accepts truncated input, since only the start of a long body is read.
const gunzip: Decoder = (body, maxOutputLength) =>
  gunzipSync(body, { maxOutputLength, finishFlush: constants.Z_SYNC_FLUSH });
/** Many servers send raw deflate data without the two-byte zlib header. */
const inflate: Decoder = (body, maxOutputLength) =>
  (((body[0] ?? 0) & 0x0f) === 8 ? inflateSync : inflateRawSync)(body, {
    maxOutputLength,
    finishFlush: constants.Z_SYNC_FLUSH,
  });
const DECODERS: Readonly<Record<string, Decoder>> = {
  gzip: gunzip,
  "x-gzip": gunzip,
  deflate: inflate,
  br: (body, maxOutputLength) =>
    brotliDecompressSync(body, { maxOutputLength, finishFlush: constants.BROTLI_OPERATION_FLUSH }),
};

/**
 * Valid UTF-8 is read as UTF-8, because servers often declare one character set for all files. The fallbacks are the
 * Content-Type header, the document's own declaration, and Latin-1, which accepts any bytes.
 */
function decodeText(bytes: Buffer, contentType: string): string {
  const declared = CHARSET_DECLARATION.exec(contentType)?.[1] ?? "";
  const bomCharset = bytes[0] === 0xff && bytes[1] === 0xfe ? "utf-16le" : "utf-16be";
  const hasBom = bomCharset === "utf-16le" || (bytes[0] === 0xfe && bytes[1] === 0xff);
  // UTF-16 and ISO-2022 can pass for valid UTF-8, so they are tried first if marked or declared.
  const preferredCharset = hasBom ? bomCharset : LOOKS_LIKE_ASCII.test(declared) ? declared : "utf-8";
  const documentCharset = (): string =>
    CHARSET_DECLARATION.exec(bytes.toString("latin1", 0, CHARSET_SCAN_BYTES))?.[1] ?? "";
  return (
    decodeAs(preferredCharset, bytes) ??
    decodeAs(declared, bytes) ??
    decodeAs(documentCharset(), bytes) ??
    bytes.toString("latin1")
  );
}

/** Decodes the bytes, or returns null if the character set is unknown or the bytes are invalid in it. */
function decodeAs(charset: string, bytes: Buffer): string | null {
  // `stream` allows a truncated body to end in the middle of a character.
  return tryOr(() => new TextDecoder(charset, { fatal: true }).decode(bytes, { stream: true }), null);
}
