/**
 * Redis servers, their local agents and three coordinators, under faults of every kind. SEEDS=10000 runs more seeds;
 * SEED=7 replays one with its events: SEED=7 node --import tsx --test test/simulation/failover/failover.test.ts
 */
import { test } from "node:test";

import { effort } from "../../support/effort.js";
import { runFailoverSeed } from "./run.js";

test("under random faults, one primary accepts writes and no acknowledged write is destroyed", async (context) => {
  const one = process.env["SEED"];
  if (one !== undefined) {
    await runFailoverSeed(Number(one), (line) => process.stdout.write(`${line}\n`));
    return;
  }
  const totals = {
    seeds: effort("SEEDS", { usual: 6, all: 100 }),
    acknowledged: 0,
    failovers: 0,
    interventions: 0,
  };
  for (let seed = 1; seed <= totals.seeds; seed++) {
    const { acknowledged, failovers, interventions } = await runFailoverSeed(seed);
    totals.acknowledged += acknowledged;
    totals.failovers += failovers;
    totals.interventions += interventions;
  }
  context.diagnostic(JSON.stringify(totals));
});

test("a replica that was attached to one primary is backed up before the next primary overwrites it", async () => {
  // The primary restarts with old data, and the operator promotes the primary before it, which lacks the replica's writes.
  await runFailoverSeed(814);
});
