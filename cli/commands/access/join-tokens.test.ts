import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { quoteAddresses } from "./join-tokens.js";

test("quoted addresses survive a shell that fails on unmatched globs", () => {
  const command = `echo ${quoteAddresses(["[fd00::1]:7400", "c2:7400"])}`;

  const output = execFileSync("bash", ["-O", "failglob", "-c", command], { encoding: "utf8" });

  assert.equal(output, "[fd00::1]:7400 c2:7400\n");
});
