/**
 * Triggers on three coordinators under faults, in virtual time. SEEDS=10000 runs more seeds, and SEED=7 replays one
 * with its events:
 * SEED=7 node --import tsx --test test/simulation/triggers/triggers.test.ts
 */
import { test } from "node:test";

import { effort } from "../../support/effort.js";
import { runTriggerSeed } from "./run.js";

test("under crashes, freezes and leader changes, each event's command starts exactly once and in order", async (context) => {
  const one = process.env["SEED"];
  if (one !== undefined) {
    await runTriggerSeed(Number(one), (line) => process.stdout.write(`${line}\n`));
    return;
  }
  const totals = { seeds: effort("SEEDS", { usual: 3, all: 100 }), events: 0, faults: 0 };
  for (let seed = 1; seed <= totals.seeds; seed++) {
    const { events, faults } = await runTriggerSeed(seed);
    totals.events += events;
    totals.faults += faults;
  }
  context.diagnostic(JSON.stringify(totals));
});
