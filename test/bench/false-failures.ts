/**
 * Counts how often healthy services are wrongly reported as failed on a host with saturated CPUs.
 * Run `npm run build`, then: node --import tsx test/bench/false-failures.ts [--checks 200] [--seconds 600] [--hogs 2]
 * [--rounds 1] [--baseline CHECKOUT] [--json]
 * The builds take turns, each for `--seconds` per round. Only a false failure of this build sets the exit code.
 */
import { readComparison, rounded } from "./support/figures.js";
import type { Build } from "./support/figures.js";
import { countFalseFailures } from "./support/false-failures.js";
import { loadAverage } from "./support/process-usage.js";

const { numbers, isJson, builds } = readComparison(process.argv.slice(2), {
  checks: 200,
  seconds: 600,
  hogs: 2,
  rounds: 1,
});

for (let round = 0; round < numbers.rounds; round++) for (const build of builds) await measure(build);

async function measure({ name: build, checkout }: Build): Promise<void> {
  const result = await countFalseFailures({
    checkout,
    checks: numbers.checks,
    durationMs: numbers.seconds * 1_000,
    hogs: numbers.hogs,
    onSecond: (line) => process.stderr.isTTY && process.stderr.write(`\r${line} `),
  });
  const summary = {
    build,
    ...numbers,
    falseFailures: result.falseFailures.length,
    runs: result.runs,
    // With no false failure, the rate is below 3 / nodeHours with 95% confidence (rule of three).
    nodeHours: rounded((numbers.checks * numbers.seconds) / 3_600),
    stalls: result.stalls,
    selfDoubtMax: result.selfDoubtMax,
    latenessP99MaxMs: rounded(result.latenessP99MaxMs),
    load: loadAverage(),
  };
  for (const line of result.falseFailures) process.stderr.write(`${line}\n`);
  const fields = Object.entries(summary).map(([name, value]) => `${name} ${value}`);
  process.stdout.write(isJson ? `${JSON.stringify(summary, null, 2)}\n` : `${fields.join(", ")}\n`);
  if (build === "clusterduck" && result.falseFailures.length > 0) process.exitCode = 1;
}
