/**
 * Raft under random combinations of all faults. SEEDS=100000 runs more seeds, and SEED=7 replays one with its events:
 * SEED=7 node --import tsx --test test/simulation/raft/safety.test.ts
 */
import { test } from "node:test";
import { runSeeds } from "./seeds.js";

test("under random faults, Raft's safety properties hold and all members recover", (context) => {
  runSeeds(context, "safety", { usual: 5, all: 200 });
});
