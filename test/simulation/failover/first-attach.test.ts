/** The moments around an attach are too short for random schedules to hit reliably, so this test sweeps them. */
import assert from "node:assert/strict";

import { judge } from "../../chaos/judge/judge.js";
import type { Schedule } from "../../chaos/schedule.js";
import { longTest } from "../../support/effort.js";
import { simulate } from "./chaos-lab.js";

const LASTING = { after: "previous", durationMs: "lasting" } as const;

/** The leader of a new cluster is frozen until the primary has lost power, and then loses its quorum. */
function frozenAfter(delayMs: number): Schedule {
  return {
    seed: 14_617,
    setup: {
      layout: "three",
      server: "redis",
      persistence: "aof-everysec",
      disklessLoad: "swapdb",
      syncDelayMs: 0,
      startsFenced: true,
      addsKeys: false,
      primary: null,
      leader: "h3",
    },
    faults: [
      { kind: "freeze", target: "second replica", after: "previous", delayMs, durationMs: 1_520 },
      { ...LASTING, kind: "powerLoss", target: "primary", delayMs: 1_480 },
      {
        ...LASTING,
        kind: "crash",
        target: "first replica",
        programs: ["agent", "coordinator"],
        isWiped: false,
        delayMs: 1_400,
      },
    ],
  };
}

longTest("confirmed writes survive if the leader stalls at any moment of the first attach", async () => {
  let confirmed = 0;
  for (const delayMs of [0, 1, 2, 3, 4, 6]) {
    const { history } = await simulate(frozenAfter(delayMs));

    assert.deepEqual(judge(history).violations, [], `after ${delayMs} ms`);
    confirmed += history.writes.filter(({ isConfirmed, endedMs }) => isConfirmed && endedMs < 4_000).length;
  }
  assert.ok(confirmed > 0, "a replica has confirmed writes before the power loss");
});
