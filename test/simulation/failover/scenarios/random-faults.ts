/** Faults of every kind, chosen by a seed. */
import { effort } from "../../../support/effort.js";
import { assertTotals } from "../../totals.js";
import { runFailoverSeed } from "../run.js";
import { quickScenario, scenario } from "../scenario.js";

scenario(
  "a replica that was attached to one primary is backed up before the next primary overwrites it",
  async () => {
    // The primary restarts with old data, and the operator promotes the primary before it, which lacks the replica's writes.
    assertTotals([await runFailoverSeed(814)], { backups: 1, interventions: 1 });
  },
);

quickScenario(
  "under random faults, one primary accepts writes and no acknowledged write is destroyed",
  async () => {
    const reports = [];
    for (let seed = 1; seed <= effort("SEEDS", { usual: 2, all: 100 }); seed++)
      reports.push(await runFailoverSeed(seed));

    // The choice of the first primary counts as one failover in every seed.
    return assertTotals(reports, { acknowledged: 50, failovers: 1.5, backups: 0.25 });
  },
);
