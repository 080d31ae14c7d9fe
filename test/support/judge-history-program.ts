/**
 * Checks a history of client operations for linearizability.
 * Usage: node --import tsx test/support/judge-history-program.ts FILE
 * Exit code 0: linearizable; 1: not linearizable, or the search gave up; 2: the file is not a valid history.
 */
import { readFileSync } from "node:fs";
import { checkLinearizability } from "./linearizability/checker.js";
import { formatHistory, parseHistory } from "./linearizability/history.js";

const [file] = process.argv.slice(2);
process.exitCode = file === undefined ? usage() : run(file);

function usage(): number {
  process.stderr.write("Usage: node --import tsx test/support/judge-history-program.ts FILE\n");
  return 2;
}

function run(path: string): number {
  let history;
  try {
    history = parseHistory(readFileSync(path, "utf8"));
  } catch (thrown) {
    process.stderr.write(
      `Cannot judge "${path}": ${thrown instanceof Error ? thrown.message : String(thrown)}\n`,
    );
    return 2;
  }
  const result = checkLinearizability(history);
  switch (result.kind) {
    case "linearizable":
      process.stdout.write(`linearizable: ${history.length} operations\n`);
      return 0;
    case "notLinearizable":
      process.stdout.write(
        `not linearizable: key "${result.key}"; no order holds\n${formatHistory([result.stuckAt])}` +
          `after these ${result.order.length}, of which the last:\n${formatHistory(result.order.slice(-10))}`,
      );
      return 1;
    case "tooHard":
      process.stdout.write(`too hard: key "${result.key}", gave up after ${result.steps} steps\n`);
      return 1;
  }
}
