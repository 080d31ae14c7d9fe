import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { forShell } from "./join-tokens.js";

test("addresses in a command to be typed pass a shell that is strict with patterns", () => {
  const command = `echo ${forShell(["[fd00::1]:7400", "c2:7400"])}`;

  const said = execFileSync("bash", ["-O", "failglob", "-c", command], { encoding: "utf8" });

  assert.equal(said, "[fd00::1]:7400 c2:7400\n");
});
