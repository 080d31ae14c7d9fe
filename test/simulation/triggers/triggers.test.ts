/**
 * Triggers of a tier of three in virtual time, under faults. SEEDS=10000 runs more seeds; SEED=7 replays one with its
 * events: SEED=7 node --import tsx --test test/simulation/triggers/triggers.test.ts
 */
import { test } from "node:test";

import { effort } from "../../support/effort.js";
import { run } from "./run.js";

test("whoever leads, dies or stands still: each event's command begins once, and in order", async (context) => {
  const one = process.env["SEED"];
  if (one !== undefined) {
    await run(Number(one), (line) => process.stdout.write(`${line}\n`));
    return;
  }
  const totals = { seeds: effort("SEEDS", { usual: 3, all: 100 }), events: 0, faults: 0 };
  for (let seed = 1; seed <= totals.seeds; seed++) {
    const { events, faults } = await run(seed);
    totals.events += events;
    totals.faults += faults;
  }
  context.diagnostic(JSON.stringify(totals));
});
