/**
 * Shows that the simulation detects bugs: puts one at a time into a copy of the tree, and runs the scenarios and seeds until
 * one fails. Prints a line for each: node --import tsx test/simulation/failover/mutants-program.ts
 * Exits with 1 if a bug survives. MUTANT_SEEDS: seeds to try, default 300.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { withMutatedTree, runNode, ROOT } from "../mutant-tree.js";

const FAILOVER = "coordinator/failover";
const FENCER = "agent/fencing/fencer.ts";

const MUTANTS: readonly (readonly [name: string, file: string, from: string, to: string])[] = [
  ["an agent ignores the end of a lease", FENCER, `await this.#fence("expired");`, "return;"],
  ["a restarted server is not fenced", FENCER, `if (hasRestarted) return this.#fence("restarted");`, ""],
  [
    "a restarted server finishes a full sync",
    "redis/driver.ts",
    `"KILL", "TYPE", "replica"`,
    `"SETNAME", "x"`,
  ],
  [
    "the leader does not wait for a lease to expire",
    `${FAILOVER}/plan-promotion.ts`,
    "if (unconfirmed.length > 0 &&",
    "if (false &&",
  ],
  [
    "a diverged dataset is overwritten",
    `${FAILOVER}/plan-repairs.ts`,
    "if (status.keys === 0 ||",
    "if (true ||",
  ],
  ["every replica is eligible", `${FAILOVER}/candidates.ts`, "return recorded === null ||", "return true ||"],
  [
    "the replica with the least data is promoted",
    `${FAILOVER}/candidates.ts`,
    "(theirs[at] ?? 0) - value",
    "value - (theirs[at] ?? 0)",
  ],
  [
    "a busy primary counts as stuck",
    "agent/fencing/local-redis.ts",
    `< BUSY_MEMORY_MS ? "busy"`,
    `< BUSY_MEMORY_MS ? "stuck"`,
  ],
];
const SEEDS = process.env["MUTANT_SEEDS"] ?? "300";
const SCENARIOS = ["--test", "--test-reporter=tap", "test/simulation/failover/scenarios.test.ts"];

for (const [name, file, from, to] of MUTANTS) {
  const [before = "", after, ...more] = readFileSync(join(ROOT, file), "utf8").split(from);
  if (after === undefined || more.length > 0) throw new Error(`"${from}" is not in ${file} exactly once`);
  const found = await withMutatedTree({ file, text: before + to + after }, hunt);
  process.stdout.write(`${found === null ? "survived" : "caught  "}  ${name}  ${found ?? ""}\n`);
  if (found === null) process.exitCode = 1;
}

async function hunt(folder: string): Promise<string | null> {
  const failed = /^not ok \d+ - (.*)$/m.exec(await runNode(folder, SCENARIOS))?.[1];
  if (failed !== undefined) return `scenario: ${failed}`;
  const [line = ""] = (
    await runNode(folder, ["test/simulation/failover/hunt-program.ts", "1", SEEDS, "1"])
  ).split("\n");
  const { found, seed } = JSON.parse(line) as { readonly found?: string; readonly seed?: number };
  return found === undefined ? null : `seed ${seed}: ${found}`;
}
