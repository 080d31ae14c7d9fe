/**
 * Raft under permanent faults. SEEDS=100000 runs more seeds, and SEED=7 replays one with its events:
 * SEED=7 node --import tsx --test test/simulation/raft/liveness.test.ts
 */
import { test } from "node:test";
import { runSeeds } from "./seeds.js";

test("operations make progress as long as a quorum is healthy and connected", (context) => {
  runSeeds(context, "liveness", { usual: 5, all: 200 });
});
