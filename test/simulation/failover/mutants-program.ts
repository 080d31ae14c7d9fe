/**
 * Shows that the simulation detects bugs: puts one at a time into a copy of the tree, and runs the scenarios and seeds until
 * one fails. Prints a line for each: node --import tsx test/simulation/failover/mutants-program.ts
 * Exits with 1 if a bug survives. MUTANT_SEEDS: seeds to try, default 300.
 */
import { withMutatedTree, runNode } from "../mutant-tree.js";
import { MUTANTS, mutate } from "./mutants.js";

process.env["SEEDS"] = process.env["MUTANT_SEEDS"] ?? "300";

for (const mutant of MUTANTS) {
  const [name] = mutant;
  const found = await withMutatedTree(mutate(mutant), hunt);
  process.stdout.write(`${found === null ? "survived" : "caught  "}  ${name}  ${found ?? ""}\n`);
  if (found === null) process.exitCode = 1;
}

async function hunt(folder: string): Promise<string | null> {
  const output = await runNode(folder, ["test/support/failover-scenarios-program.ts"]);
  const { failed, failure = "" } = JSON.parse(output) as {
    readonly failed?: string;
    readonly failure?: string;
  };
  return failed === undefined ? null : `${failed} ${/SEED=\d+/.exec(failure)?.[0] ?? ""}`;
}
