import { availableParallelism } from "node:os";
import { performance } from "node:perf_hooks";
import type { TestContext } from "node:test";
import { effort } from "../../support/effort.js";
import { runRaftSeed } from "./run.js";
import type { RaftSimulationMode } from "./run.js";

/** Runs the number of seeds in the variable `SEEDS`, or replays the one in `SEED` and prints its events. */
export function runSeeds(
  context: TestContext,
  mode: RaftSimulationMode,
  amount: { readonly usual: number; readonly all: number },
): void {
  const one = process.env["SEED"];
  if (one !== undefined) {
    runRaftSeed(mode, Number(one), (line) => process.stdout.write(`${line}\n`));
    return;
  }
  const startedMs = performance.now();
  const totals = { seeds: effort("SEEDS", amount), acknowledged: 0, committed: 0, terms: 0 };
  for (let seed = 1; seed <= totals.seeds; seed++) {
    const report = runRaftSeed(mode, seed);
    totals.acknowledged += report.acknowledged;
    totals.committed += report.committed;
    totals.terms += report.terms;
  }
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  context.diagnostic(`${JSON.stringify(totals)} in ${seconds} s, ${availableParallelism()} processors`);
}
