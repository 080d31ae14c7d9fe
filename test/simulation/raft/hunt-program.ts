/**
 * Runs seeds until one violates an invariant: node --import tsx test/simulation/raft/hunt-program.ts MODE FROM TO
 * Prints one JSON line with the violation or the totals. Exits with 1 on a violation.
 */
import { performance } from "node:perf_hooks";
import { runRaftSeed, RaftSimulationFailure } from "./run.js";
import type { RaftSimulationMode } from "./run.js";

const [mode = "", from = "1", to = "1"] = process.argv.slice(2);
if (mode !== "safety" && mode !== "liveness") {
  process.stderr.write("Usage: hunt-program safety|liveness FROM TO\n");
  process.exitCode = 2;
} else process.exitCode = hunt(mode, Number(from), Number(to));

function hunt(chosen: RaftSimulationMode, first: number, last: number): number {
  const totals = { seeds: 0, operations: 0, acknowledged: 0, committed: 0, terms: 0 };
  const startedMs = performance.now();
  for (let seed = first; seed <= last; seed++) {
    try {
      const report = runRaftSeed(chosen, seed);
      totals.seeds++;
      totals.operations += report.operations;
      totals.acknowledged += report.acknowledged;
      totals.committed += report.committed;
      totals.terms += report.terms;
    } catch (thrown) {
      if (!(thrown instanceof RaftSimulationFailure)) throw thrown;
      process.stdout.write(`${JSON.stringify({ found: thrown.rule, seed, text: thrown.message })}\n`);
      return 1;
    }
  }
  const ms = Math.round(performance.now() - startedMs);
  process.stdout.write(`${JSON.stringify({ found: null, mode: chosen, ...totals, ms })}\n`);
  return 0;
}
