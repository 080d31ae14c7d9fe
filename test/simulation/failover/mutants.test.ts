import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { longTest } from "../../support/effort.js";
import { ROOT, runNode, withMutatedTree } from "../mutant-tree.js";
import { MUTANTS, mutate } from "./mutants.js";

test("the text that each mutant replaces occurs exactly once", () => {
  for (const mutant of MUTANTS) assert.doesNotThrow(() => mutate(mutant));
});

// If scenarios failed in any copy, every mutant would count as caught.
longTest("the simulation runs and passes in a copy of the tree that has no bug", async () => {
  const file = "package.json";
  const unchanged = { file, text: readFileSync(join(ROOT, file), "utf8") };

  const output = await withMutatedTree(unchanged, (folder) =>
    runNode(folder, ["test/support/failover-scenarios-program.ts", "wakes from a stall"]),
  );

  assert.deepEqual(JSON.parse(output), { passed: 1 });
});
