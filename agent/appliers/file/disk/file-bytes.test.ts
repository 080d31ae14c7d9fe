import assert from "node:assert/strict";
import { test } from "node:test";

import { fc } from "../../../../test/support/properties.js";
import { longTest } from "../../../../test/support/effort.js";
import { decodeFile, encodeFile } from "./file-bytes.js";
import { findBlocks } from "./marker-block.js";

longTest("any bytes survive decoding and encoding", () => {
  const piece = fc.oneof(fc.uint8Array(), fc.string({ unit: "binary" }));
  fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      const bytes = Buffer.concat(pieces.map((each) => Buffer.from(each)));
      assert.deepEqual(encodeFile(decodeFile(bytes)), bytes);
    }),
  );
});

test("valid characters next to invalid bytes stay readable, also those whose low surrogate looks like an escape", () => {
  const bytes = Buffer.concat([
    Buffer.from("\ufeffé💩"),
    Buffer.of(0xe4, 0xed, 0xb2, 0x80),
    Buffer.from("\ufffd"),
  ]);

  assert.equal(decodeFile(bytes), "\ufeffé💩\udce4\udced\udcb2\udc80\ufffd");
  assert.deepEqual(encodeFile(decodeFile(bytes)), bytes);
});

test("a UTF-16 file is refused with its encoding as the reason", () => {
  const search = findBlocks(decodeFile(Buffer.from("\ufeff#<servers>\n#</servers>\n", "utf16le")));

  assert.match(search.kind === "broken" ? search.problem : "", /UTF-16.*iconv/);
});
