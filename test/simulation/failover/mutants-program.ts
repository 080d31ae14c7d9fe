/**
 * Shows that the simulation detects bugs: puts one at a time into a copy of the tree, and runs the scenarios and seeds until
 * one fails. Prints a line for each: node --import tsx test/simulation/failover/mutants-program.ts
 * Exits with 1 if a bug survives. MUTANT_SEEDS: seeds to try, default 300.
 */
import { withMutatedTree, runNode } from "../mutant-tree.js";
import { MUTANTS, mutate } from "./mutants.js";

const SEEDS = process.env["MUTANT_SEEDS"] ?? "300";
const SCENARIOS = ["fencing", "availability", "scenarios"].map(
  (name) => `test/simulation/failover/${name}.test.ts`,
);

for (const mutant of MUTANTS) {
  const [name] = mutant;
  const found = await withMutatedTree(mutate(mutant), hunt);
  process.stdout.write(`${found === null ? "survived" : "caught  "}  ${name}  ${found ?? ""}\n`);
  if (found === null) process.exitCode = 1;
}

async function hunt(folder: string): Promise<string | null> {
  for (const file of SCENARIOS) {
    const failed = /^not ok \d+ - (.*)$/m.exec(
      await runNode(folder, ["--test", "--test-reporter=tap", file]),
    )?.[1];
    if (failed !== undefined) return `scenario: ${failed}`;
  }
  const [line = ""] = (
    await runNode(folder, ["test/simulation/failover/hunt-program.ts", "1", SEEDS, "1"])
  ).split("\n");
  const { found, seed } = JSON.parse(line) as { readonly found?: string; readonly seed?: number };
  return found === undefined ? null : `seed ${seed}: ${found}`;
}
