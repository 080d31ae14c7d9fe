/**
 * Measures the run time of duckctl commands, compared with a bare `node -e 0`. `npm start` must be running.
 * Run: node --import tsx test/bench/duckctl.ts [ROUNDS]. Target overhead: 100 ms, and 200 ms for `nodes list`.
 */
import { fileURLToPath } from "node:url";

import { median } from "./support/figures.js";
import { timeNode } from "./support/time-node.js";

const DUCKCTL = fileURLToPath(new URL("../../bin/duckctl.js", import.meta.url));
const COMMANDS = [
  ["-e", "0"],
  [DUCKCTL, "version"],
  [DUCKCTL, "--help"],
  [DUCKCTL, "__complete", "--", "no"],
  [DUCKCTL, "__complete", "--", "nodes", "l"],
  [DUCKCTL, "nodes", "list"],
  [DUCKCTL, "status"],
] as const;

const rounds = Number(process.argv[2] ?? 21);
const samples = COMMANDS.map((): { wallMs: number; cpuMs: number }[] => []);
for (let round = 0; round < rounds; round++) {
  // Interleaved, so that background load affects all commands equally.
  for (const [at, command] of COMMANDS.entries()) samples[at]?.push(timeNode(command));
}
const medians = samples.map((each) => ({
  wallMs: median(each.map(({ wallMs }) => wallMs)),
  cpuMs: median(each.map(({ cpuMs }) => cpuMs)),
}));
const [bare = { wallMs: 0, cpuMs: 0 }] = medians;
console.log("COMMAND                        TIME      OVERHEAD  CPU       OVERHEAD");
for (const [at, command] of COMMANDS.entries()) {
  const { wallMs, cpuMs } = medians[at] ?? bare;
  const name = command.join(" ").replace(DUCKCTL, "duckctl");
  const cells = [wallMs, wallMs - bare.wallMs, cpuMs, cpuMs - bare.cpuMs].map((ms) =>
    `${ms.toFixed(0)} ms`.padEnd(8),
  );
  console.log([name.padEnd(29), ...cells].join("  ").trimEnd());
}
