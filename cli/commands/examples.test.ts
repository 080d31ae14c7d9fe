import assert from "node:assert/strict";
import { test } from "node:test";

import { runDuckctl } from "../../test/support/duckctl.js";
import { parseDuckctl } from "../../test/support/parse-duckctl.js";
import { EXAMPLES } from "./examples.js";

test("every example is a valid command line, and is shown in the help of its command", async () => {
  for (const [command, examples] of Object.entries(EXAMPLES)) {
    const { out } = await runDuckctl([...command.split(" ").slice(1), "--help"]);

    for (const [purpose, line] of examples) {
      await parseDuckctl(line.replace(/ > .*/, "").split(" ").slice(1));
      assert.ok(out.includes(`  # ${purpose}\n  ${line}\n`), `${command} --help: ${out}`);
    }
  }
});

test("the top-level help groups all commands by task", async () => {
  const { out } = await runDuckctl(["--help"]);

  assert.match(out, /^Monitor and troubleshoot:\n {2}status /m);
  assert.match(out, /^Redis failover:\n {2}failovers\|failover /m);
  assert.doesNotMatch(out, /^Commands:/m);
});
