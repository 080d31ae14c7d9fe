/**
 * Runs five coordinators in separate network namespaces under injected faults. Requires root:
 * SEED=7 SECONDS=600 node --import tsx test/endurance/partitions-program.ts
 * Prints the seed, each fault and a JSON report. HISTORY=FILE saves the client history for other checkers, and
 * LOGS=FOLDER saves the coordinators' logs. Exits with 1 on a violation, and 2 if namespaces are unavailable.
 */
import { namespacesProblem } from "../support/netns.js";
import { runUnderFaults, EnduranceFailure } from "./run.js";

const seed = Number(process.env["SEED"] ?? Math.floor(Math.random() * 1_000_000));
const seconds = Number(process.env["SECONDS"] ?? "600");

process.exitCode = await main();

async function main(): Promise<number> {
  const problem = await namespacesProblem();
  if (problem !== null) {
    process.stderr.write(`Cannot run: ${problem}\n`);
    return 2;
  }
  process.stdout.write(`SEED=${seed} SECONDS=${seconds}\n`);
  try {
    const report = await runUnderFaults({
      seed,
      durationMs: seconds * 1000,
      log: (line) => process.stdout.write(`${line}\n`),
      historyFile: process.env["HISTORY"],
      logFolder: process.env["LOGS"],
    });
    process.stdout.write(`${JSON.stringify(report)}\n`);
    return 0;
  } catch (thrown) {
    if (!(thrown instanceof EnduranceFailure)) throw thrown;
    process.stdout.write(`found: ${thrown.message}\n`);
    return 1;
  }
}
