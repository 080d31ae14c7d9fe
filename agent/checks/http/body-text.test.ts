import assert from "node:assert/strict";
import { test } from "node:test";
import { brotliCompressSync, deflateRawSync, deflateSync, gzipSync } from "node:zlib";
import { decodeBody } from "./body-text.js";

const MAX_BYTES = 1_000;

function read(body: Buffer, { encoding = "", contentType = "", isTruncated = false } = {}) {
  const head = { status: 200, location: null, encoding, contentType, hasLength: true };
  return decodeBody({ head, body, isTruncated }, MAX_BYTES);
}
const plain = (text: string, isTruncated = false) => ({ kind: "text", text, isTruncated });

test("a body is decompressed in every common coding, including two nested codings", () => {
  const text = '{"status":"ok"}';
  const coded: readonly (readonly [string, Buffer])[] = [
    ["gzip", gzipSync(text)],
    ["X-GZIP", gzipSync(text)],
    ["deflate", deflateSync(text)],
    ["deflate", deflateRawSync(text)],
    ["br", brotliCompressSync(text)],
    ["br, gzip", gzipSync(brotliCompressSync(text))],
    ["identity", Buffer.from(text)],
  ];
  for (const [encoding, body] of coded) assert.deepEqual(read(body, { encoding }), plain(text), encoding);
});

test("a body with a wrong Content-Encoding is read unchanged, and an empty body stays empty", () => {
  assert.deepEqual(read(Buffer.from("ok"), { encoding: "gzip" }), plain("ok"));
  assert.deepEqual(read(Buffer.alloc(0), { encoding: "gzip" }), plain(""));
});

test("a truncated compressed body is partly decoded, and the decompressed size is limited", () => {
  const long = Array.from({ length: 3_000 }, (_, line) => String(line * 7919)).join("\n");
  const truncated = gzipSync(long).subarray(0, 400);

  const beginning = read(truncated, { encoding: "gzip", isTruncated: true });

  assert.ok(beginning.kind === "text" && beginning.text.length > 100 && long.startsWith(beginning.text));
  assert.deepEqual(
    read(gzipSync("x".repeat(5_000)), { encoding: "gzip" }),
    plain("x".repeat(MAX_BYTES), true),
  );
  assert.deepEqual(read(gzipSync("x".repeat(5_000_000)), { encoding: "gzip" }), plain("", true));
});

test("an unsupported coding is reported, unless the body is plain text", () => {
  const zstd = Buffer.from("28b52ffd0002110000", "hex");
  assert.deepEqual(read(zstd, { encoding: "zstd" }), { kind: "unknownCoding", coding: "zstd" });
  for (const encoding of ["none", "UTF-8"])
    assert.deepEqual(read(Buffer.from("Gr\u00fc\u00dfe"), { encoding }), plain("Gr\u00fc\u00dfe"));
  const latin = Buffer.from("Gr\u00fc\u00dfe", "latin1");
  assert.deepEqual(read(latin, { encoding: "ISO-8859-1" }), plain("Gr\u00fc\u00dfe"));
});

test("text is decoded in its actual character set, even if the declaration is wrong", () => {
  const german = "Gr\u00fc\u00dfe";
  const latin = Buffer.from(german, "latin1");
  const cases: readonly (readonly [body: Buffer, contentType: string])[] = [
    [Buffer.from(german), ""],
    [Buffer.from(german), "text/html; charset=ISO-8859-1"],
    [latin, "text/html; charset=iso-8859-1"],
    [latin, "text/html; charset=utf-8"],
    [latin, "text/html; charset=nonsense"],
    [latin, ""],
    [Buffer.from(`\uFEFF${german}`), "application/json"],
    [Buffer.from(`\uFEFF${german}`, "utf16le"), ""],
    [Buffer.from(`\uFEFF${german}`, "utf16le").swap16(), ""],
    [Buffer.from(german, "utf16le"), 'text/plain; charset="UTF-16LE"'],
  ];
  for (const [body, contentType] of cases) {
    assert.deepEqual(read(body, { contentType }), plain(german), `${body.toString("hex")} as ${contentType}`);
  }
  const japanese = Buffer.concat([Buffer.from('<meta charset="shift_jis">'), Buffer.from([0x83, 0x65])]);
  assert.deepEqual(read(japanese), plain('<meta charset="shift_jis">\u30c6'));
});

test("text truncated in the middle of a character is still read as UTF-8", () => {
  assert.deepEqual(read(Buffer.from("ab\u20ac").subarray(0, 4), { isTruncated: true }), plain("ab", true));
});
