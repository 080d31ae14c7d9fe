/**
 * Triggers on three coordinators under faults, in virtual time. SEEDS=10000 runs more seeds, and SEED=7 replays one
 * with its events:
 * SEED=7 node --import tsx --test test/simulation/triggers/triggers.test.ts
 */
import { test } from "node:test";

import { effort } from "../../support/effort.js";
import { assertTotals } from "../totals.js";
import { runTriggerSeed } from "./run.js";

test("under crashes, freezes and leader changes, each event's command starts exactly once and in order", async (context) => {
  const one = process.env["SEED"];
  if (one !== undefined) {
    await runTriggerSeed(Number(one), (line) => process.stdout.write(`${line}\n`));
    return;
  }
  const reports = [];
  for (let seed = 1; seed <= effort("SEEDS", { usual: 1, all: 100 }); seed++)
    reports.push(await runTriggerSeed(seed));
  context.diagnostic(assertTotals(reports, { events: 5, faults: 2 }));
});
