/** The moments around an attach are too short for random schedules to hit reliably, so these tests aim at them. */
import assert from "node:assert/strict";

import type { History } from "../../chaos/history.js";
import { judge } from "../../chaos/judge/judge.js";
import type { Lab } from "../../chaos/lab.js";
import type { Schedule } from "../../chaos/schedule.js";
import { longTest } from "../../support/effort.js";
import { simulate } from "./chaos-lab.js";
import type { EventHook } from "./chaos-lab.js";

const LASTING = { after: "previous", durationMs: "lasting" } as const;
const NEW_CLUSTER: Schedule["setup"] = {
  layout: "three",
  server: "redis",
  persistence: "aof-everysec",
  disklessLoad: "swapdb",
  syncDelayMs: 0,
  startsFenced: true,
  addsKeys: false,
  primary: null,
  leader: "h3",
};

/** The leader of a new cluster is frozen until the primary has lost power, and then loses its quorum. */
function frozenAfter(delayMs: number): Schedule {
  return {
    seed: 14_617,
    setup: NEW_CLUSTER,
    faults: [
      { kind: "freeze", target: "second replica", after: "previous", delayMs, durationMs: 3_040 },
      { ...LASTING, kind: "powerLoss", target: "primary", delayMs: 3_000 },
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

/** Runs `fault` when the first primary is promoted. */
function atPromotion(fault: (lab: Lab) => void): EventHook {
  let isDone = false;
  return ({ what }, lab) => {
    if (isDone || what !== "REPLICAOF NO ONE") return;
    isDone = true;
    fault(lab);
  };
}

function stallCoordinators(lab: Lab): void {
  for (const host of ["h1", "h2", "h3"] as const) lab.signal(host, "coordinator", "SIGSTOP");
}

/** A replica restarts fenced before the promotion, and the leader stalls as it attaches that replica again. */
function stallAtSecondAttach(): EventHook {
  let attaches = 0;
  return ({ who, what }, lab) => {
    if (!who.startsWith("10.0.0.2") || !what.startsWith("REPLICAOF 10.")) return;
    if (++attaches === 1) void lab.sleep(1).then(() => lab.launch("h2", "redis", { isWiped: true }));
    if (attaches === 2) lab.signal("h3", "coordinator", "SIGSTOP");
  };
}

function assertNoViolation(history: History, message?: string): void {
  assert.deepEqual(judge(history).violations, [], message);
  assertConfirmedBeforePowerLoss(history);
}

function assertConfirmedBeforePowerLoss({ disturbances, writes }: History): void {
  const lossMs = disturbances.find(({ cause }) => cause === "powerLoss")?.fromMs ?? 0;
  assert.ok(
    writes.some(({ isConfirmed, endedMs }) => isConfirmed && endedMs < lossMs),
    "no write was confirmed",
  );
}

longTest("confirmed writes survive if the leader stalls just after the first promotion", async () => {
  for (const delayMs of [0, 1, 2, 3, 4, 6])
    assertNoViolation((await simulate(frozenAfter(delayMs))).history, `after ${delayMs} ms`);
});

longTest("confirmed writes survive if the leader stalls as it attaches a replica", async () => {
  assertNoViolation((await simulate(frozenAfter(1_500), stallAtSecondAttach())).history);
});

const STALL = {
  kind: "stall",
  target: "all",
  programs: ["coordinator"],
  after: "previous",
  delayMs: 0,
} as const;

longTest("a first primary refuses no write if the leader can do nothing after the promotion", async () => {
  const faults = [{ ...STALL, delayMs: 500, durationMs: 15_000 }];
  const cutReplica = atPromotion((lab) => void lab.cut([["h3", "h2"]]));

  const { history } = await simulate({ seed: 1, setup: NEW_CLUSTER, faults }, cutReplica);

  const first = history.writes.find(({ isAcknowledged }) => isAcknowledged) ?? assert.fail("no write");
  const later = history.writes.filter(({ host, sentMs }) => host === first.host && sentMs > first.sentMs);
  assert.ok(
    later.some(({ sentMs }) => sentMs > first.sentMs + 15_000),
    "the client kept writing",
  );
  assert.equal(later.filter(({ isAcknowledged }) => !isAcknowledged).length, 0);
});

longTest("confirmed writes survive if a first primary loses power before it is recorded", async () => {
  for (const persistence of ["aof-everysec", "rdb", "none"] as const)
    for (const durationMs of [500, 3_000, 8_000, 20_000]) {
      const loss = {
        kind: "powerLoss",
        target: "primary",
        after: "previous",
        delayMs: 3_500,
        durationMs,
      } as const;
      const schedule = {
        seed: 1,
        setup: { ...NEW_CLUSTER, persistence },
        faults: [{ ...STALL, durationMs: 9_000 }, loss],
      };

      const { history } = await simulate(schedule, atPromotion(stallCoordinators));

      assertConfirmedBeforePowerLoss(history);
      // Without a record the datasets cannot be compared, so the operator chooses.
      const violations = judge(history).violations.filter(({ rule }) => rule !== "writable-in-time");
      assert.deepEqual(violations, [], `${persistence}, for ${durationMs} ms`);
    }
});
