import assert from "node:assert/strict";
import { test } from "node:test";

import { formatCsv } from "./csv.js";

test("CSV quotes separators, and leaves numbers and empty cells alone", () => {
  assert.equal(
    formatCsv([
      ["a,b", 'say "x"', "1\n2"],
      [-1.5, null, ""],
    ]),
    '"a,b","say ""x""","1\n2"\r\n-1.5,,\r\n',
  );
});

test("CSV text that a spreadsheet would read as a formula stays text", () => {
  const cells = ["=1+1", "+1", "-web", "@sum", "\tx", "\rx", "a=b"];

  assert.equal(formatCsv([cells]), `'=1+1,'+1,'-web,'@sum,'\tx,"'\rx",a=b\r\n`);
});
