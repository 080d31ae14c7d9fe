/** The moments around an attach are too short for random schedules to hit reliably, so these tests aim at them. */
import assert from "node:assert/strict";

import type { History } from "../../chaos/history.js";
import { judge } from "../../chaos/judge/judge.js";
import type { Lab } from "../../chaos/lab.js";
import type { Schedule } from "../../chaos/schedule.js";
import { longTest } from "../../support/effort.js";
import { simulate } from "./chaos-lab.js";
import type { EventHook } from "./chaos-lab.js";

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

const STALL = { kind: "stall", target: "all", programs: ["coordinator"], after: "previous" } as const;

/** No coordinator runs while the replicas sync and the primary loses power. */
function unobservedPowerLoss(stallDelayMs: number, offMs: number, setup = NEW_CLUSTER): Schedule {
  const faults = [
    { ...STALL, delayMs: stallDelayMs, durationMs: 9_000 },
    { kind: "powerLoss", target: "primary", after: "previous", delayMs: 3_500, durationMs: offMs },
  ] as const;
  return { seed: 1, setup, faults };
}

/** Runs `fault` at the first event with this text. */
function at(text: string, fault: (lab: Lab) => void): EventHook {
  let isDone = false;
  return ({ what }, lab) => {
    if (isDone || what !== text) return;
    isDone = true;
    fault(lab);
  };
}

function stallCoordinators(lab: Lab): void {
  for (const host of ["h1", "h2", "h3"] as const) lab.signal(host, "coordinator", "SIGSTOP");
}

/** Both replicas restart fenced before the promotion, and the coordinators stall as one of them is attached again. */
function stallAtLateAttach(): EventHook {
  let isPromoted = false;
  let isStalled = false;
  return ({ who, what }, lab) => {
    isPromoted ||= what === "REPLICAOF NO ONE";
    if (!what.startsWith("REPLICAOF 10.") || isStalled) return;
    const host = who.startsWith("10.0.0.2") ? "h2" : "h3";
    if (isPromoted) stallCoordinators(lab);
    else void lab.sleep(1).then(() => lab.launch(host, "redis", { isWiped: true }));
    isStalled = isPromoted;
  };
}

function brokenRules(history: History): readonly string[] {
  const lossMs = history.disturbances.find(({ cause }) => cause === "powerLoss")?.fromMs ?? 0;
  const isConfirmed = history.writes.some((write) => write.isConfirmed && write.endedMs < lossMs);
  assert.ok(isConfirmed, "a replica has confirmed writes before the power loss");
  return judge(history).violations.map(({ rule }) => rule);
}

longTest(
  "confirmed writes survive if the coordinators stall just after recording the first primary",
  async () => {
    const { history } = await simulate(unobservedPowerLoss(0, 3_000), at("failover.done", stallCoordinators));

    assert.deepEqual(brokenRules(history), []);
  },
);

longTest("confirmed writes survive if the coordinators stall as they attach a replica later", async () => {
  const { history } = await simulate(unobservedPowerLoss(1_000, 3_000), stallAtLateAttach());

  assert.deepEqual(brokenRules(history), []);
});

longTest("confirmed writes survive if a first primary loses power before it is recorded", async () => {
  for (const persistence of ["aof-everysec", "rdb", "none"] as const)
    for (const offMs of [500, 8_000]) {
      const schedule = unobservedPowerLoss(0, offMs, { ...NEW_CLUSTER, persistence });

      const { history } = await simulate(schedule, at("REPLICAOF NO ONE", stallCoordinators));

      assert.deepEqual(brokenRules(history), [], `${persistence}, for ${offMs} ms`);
    }
});

longTest("a first primary refuses no write if the leader can do nothing after the promotion", async () => {
  const faults = [{ ...STALL, delayMs: 500, durationMs: 15_000 }];
  const cutReplica = at("REPLICAOF NO ONE", (lab) => void lab.cut([["h3", "h2"]]));

  const { history } = await simulate({ seed: 1, setup: NEW_CLUSTER, faults }, cutReplica);

  const first = history.writes.find(({ isAcknowledged }) => isAcknowledged) ?? assert.fail("no write");
  const later = history.writes.filter(({ host, sentMs }) => host === first.host && sentMs > first.sentMs);
  assert.ok(
    later.some(({ sentMs }) => sentMs > first.sentMs + 15_000),
    "the client kept writing",
  );
  assert.equal(later.filter(({ isAcknowledged }) => !isAcknowledged).length, 0);
});
