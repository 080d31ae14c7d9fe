import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";

import { longTest } from "../../test/support/effort.js";

const PROGRAM = `
process.stdin.isTTY = process.stderr.isTTY = true;
const { confirm } = await import(${JSON.stringify(new URL("confirm.ts", import.meta.url).href)});
console.log(await confirm({ expectedInput: "c1", warning: "Data is lost" }).then(() => "confirmed", String));`;

for (const [name, input, expected] of [
  ["the expected text", "c1\r", /^confirmed/],
  ["Ctrl-D", "\u0004", /Nothing was changed/],
  ["Ctrl-C", "c1\u0003", /Nothing was changed/],
] as const)
  longTest(`a confirmation prompt reports the result of ${name}`, () => {
    const args = ["--import", "tsx", "--input-type=module", "-e", PROGRAM];
    const { stdout, stderr } = spawnSync(process.execPath, args, { input, encoding: "utf8" });

    assert.match(stdout, expected, stderr);
  });
