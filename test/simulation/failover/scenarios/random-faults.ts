/** Faults of every kind, chosen by a seed. */
import { effort } from "../../../support/effort.js";
import { assertTotals } from "../../totals.js";
import { runFailoverSeed } from "../run.js";
import { quickScenario } from "../scenario.js";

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
