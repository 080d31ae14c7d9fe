/**
 * Runs a range of seeds: node --import tsx test/simulation/failover/hunt-program.ts FROM TO [MAX_FAILURES]
 * Prints a JSON line for each seed that violates an invariant, then the totals. Exits with 1 if any seed failed.
 */
import { runFailoverSeed, FailoverSimulationFailure } from "./run.js";

// Refused connections create thousands of errors, and their stacks are expensive. A replay has them.
Error.stackTraceLimit = 0;

const [from = "1", to = "1", maxFailures = "10"] = process.argv.slice(2);
const totals = { seeds: 0, broken: 0, bothMaxMs: 0 };
const counts = { acknowledged: 0, failovers: 0, backups: 0, interventions: 0, exemptLosses: 0 };
const brokenByRule: Record<string, number> = {};
for (let seed = Number(from); seed <= Number(to) && totals.broken < Number(maxFailures); seed++) {
  totals.seeds++;
  try {
    const report = await runFailoverSeed(seed);
    for (const name of Object.keys(counts) as (keyof typeof counts)[]) counts[name] += report[name];
    totals.bothMaxMs = Math.max(totals.bothMaxMs, report.splitBrainMs);
  } catch (thrown) {
    if (!(thrown instanceof FailoverSimulationFailure)) throw thrown;
    totals.broken++;
    brokenByRule[thrown.rule] = (brokenByRule[thrown.rule] ?? 0) + 1;
    process.stdout.write(`${JSON.stringify({ seed, found: thrown.rule, text: thrown.message })}\n`);
  }
}
process.stdout.write(
  `${JSON.stringify({ ...totals, ...counts, brokenByRule, cpuSeconds: Math.round(process.cpuUsage().user / 1e6) })}\n`,
);
process.exitCode = totals.broken === 0 ? 0 : 1;
