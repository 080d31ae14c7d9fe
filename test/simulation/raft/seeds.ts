import type { TestContext } from "node:test";
import { effort } from "../../support/effort.js";
import { assertTotals } from "../totals.js";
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
  const reports = Array.from({ length: effort("SEEDS", amount) }, (_, at) => runRaftSeed(mode, at + 1));
  context.diagnostic(assertTotals(reports, { acknowledged: 10, committed: 10, terms: 1.5 }));
}
