/** `npm run chaos -- --simulate` on fixed seeds: on this tree, and on copies with a bug that the judge must find. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { temporaryFolder } from "../../support/at-end.js";
import { longTest } from "../../support/effort.js";
import { ROOT, runNode, withMutatedTree } from "../mutant-tree.js";
import { MUTANTS, mutate } from "./mutants.js";

/**
 * The open bugs that seeds 1 to 100 find. docs/explanation/failover-guarantees.md describes them. A fix removes its
 * rows, and no row may be added.
 */
const KNOWN_VIOLATIONS = [
  "18 confirmed-writes",
  "22 writable-in-time",
  "41 last-copy",
  "96 writable-in-time",
];

const BUGS = [
  ["one-writer", "an agent ignores the end of a lease"],
  ["confirmed-writes", "the replica with the least data is promoted"],
  ["last-copy", "a diverged dataset is overwritten"],
  ["no-refusal", "the lease ignores down_after"],
  ["writable-in-time", "no replica is eligible"],
  ["honest-status", "status ignores the nodes"],
] as const;

/** Not among `MUTANTS`, because the scenarios do not run `status`. */
const STATUS_MUTANT = [
  "status ignores the nodes",
  "coordinator/api/status/node-problems.ts",
  "if (nodes.length === 0) return needed",
  "if (true) return needed",
] as const;

async function simulate(
  t: TestContext,
  folder: string,
  seeds: string,
  ...more: readonly string[]
): Promise<string> {
  const options = ["--simulate", "--no-shrink", "--seeds", seeds, "--logs", await temporaryFolder(t)];
  return runNode(folder, ["test/chaos/chaos-program.ts", ...options, ...more]);
}

/** Each seed and the rule that it violates. */
function violationsIn(output: string): readonly string[] {
  const found = output
    .split(/^seed /m)
    .flatMap((section) =>
      [...section.matchAll(/^ {2}([a-z-]+), at /gm)].map(([, rule]) => `${Number.parseInt(section)} ${rule}`),
    );
  return [...new Set(found)];
}

test("simulated clients write, confirm and fail over without a violation", async (t) => {
  const output = await simulate(t, ROOT, "3-4");

  assert.deepEqual(violationsIn(output), []);
  for (const total of ["Failovers and switchovers", "Writes acknowledged", "Writes confirmed by WAIT 1"])
    assert.match(output, new RegExp(`^${total} +[1-9]`, "m"));
});

longTest("random schedules violate no rule, apart from the known bugs", async (t) => {
  const output = await simulate(t, ROOT, "1-100");

  assert.match(output, /^Schedules +100$/m);
  assert.deepEqual(violationsIn(output), KNOWN_VIOLATIONS, output);
});

longTest("each known bug on the guarantees page shows with the options in its row", async (t) => {
  const page = readFileSync(join(ROOT, "docs/explanation/failover-guarantees.md"), "utf8");
  const rows = [...page.matchAll(/\| `--seeds ([^`]+)`/g)].map(([, options = ""]) => options.split(" "));
  assert.notEqual(rows.length, 0);

  for (const [seed = "", ...more] of rows)
    assert.notDeepEqual(violationsIn(await simulate(t, ROOT, seed, ...more)), [], `seed ${seed}`);
});

longTest("a seed gives the same run every time, whatever was played before it", async (t) => {
  const totals = async (seeds: string) => (await simulate(t, ROOT, seeds)).replace(/^[^]*\nSchedules/, "");

  assert.equal(await totals("9,4"), await totals("4,9"));
});

for (const [rule, name] of BUGS)
  longTest(`random schedules violate ${rule} if ${name}`, async (t) => {
    const mutant = [...MUTANTS, STATUS_MUTANT].find((each) => each[0] === name);
    assert.ok(mutant !== undefined);

    const output = await withMutatedTree(mutate(mutant), (folder) => simulate(t, folder, "1-35"));

    assert.ok(
      violationsIn(output).some((each) => each.endsWith(` ${rule}`) && !KNOWN_VIOLATIONS.includes(each)),
      output,
    );
  });
