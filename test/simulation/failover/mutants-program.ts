/**
 * Shows that the named scenarios detect bugs: puts one at a time into a copy of the tree, and runs the scenarios until
 * one fails. Prints a line for each: node --import tsx test/simulation/failover/mutants-program.ts
 * Exits with 1 if a bug survives.
 */
import { withMutatedTree, runNode } from "../mutant-tree.js";
import { MUTANTS, mutate } from "./mutants.js";

for (const mutant of MUTANTS) {
  const [name] = mutant;
  const found = await withMutatedTree(mutate(mutant), hunt);
  process.stdout.write(`${found === null ? "survived" : "caught  "}  ${name}  ${found ?? ""}\n`);
  if (found === null) process.exitCode = 1;
}

async function hunt(folder: string): Promise<string | null> {
  const output = await runNode(folder, ["test/support/failover-scenarios-program.ts"]);
  return (JSON.parse(output) as { readonly failed?: string }).failed ?? null;
}
