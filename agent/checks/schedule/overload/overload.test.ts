import assert from "node:assert/strict";
import { test } from "node:test";
import { ABSTAIN_LEVEL } from "../../../../common/model/assignment.js";
import type { ObserverOverload } from "../../../../common/model/assignment.js";
import type { ObservationReport } from "../../../../common/model/observation.js";
import { MassLossDetector } from "./mass-loss.js";
import { NO_OVERLOAD, nextOverload, type OverloadSignals } from "./overload.js";
import { parseCpuPressure } from "./host-load.js";

const HEALTHY: OverloadSignals = { loopDelayP99Ms: 2, cpuPressure: 10, canaryMs: 1, massLoss: null };

function stepTimes(times: number, signals: OverloadSignals, from = NO_OVERLOAD): ObserverOverload {
  return Array.from({ length: times }).reduce<ObserverOverload>(
    (overload) => nextOverload(overload, signals),
    from,
  );
}

test("local delay raises the level one step at a time, and lost connectivity sets the abstain level immediately", () => {
  const signals: readonly [Partial<OverloadSignals>, RegExp, first: number, most: number][] = [
    [{ loopDelayP99Ms: 51 }, /event loop delay 51 ms/, 1, 3],
    [{ cpuPressure: 75, loopDelayP99Ms: 40 }, /CPU pressure 75%/, 1, 3],
    [{ canaryMs: 300 }, /the loopback self-test took 300 ms/, 1, 3],
    [{ canaryMs: Infinity }, /the loopback self-test got no response/, ABSTAIN_LEVEL, ABSTAIN_LEVEL],
    [
      { massLoss: "3 of 5 hosts stopped responding at the same time" },
      /3 of 5 hosts stopped responding at the same time/,
      ABSTAIN_LEVEL,
      ABSTAIN_LEVEL,
    ],
  ];
  for (const [signal, cause, first, most] of signals) {
    const once = nextOverload(NO_OVERLOAD, { ...HEALTHY, ...signal });
    assert.equal(once.level, first);
    assert.match(once.cause, cause);
    assert.equal(stepTimes(20, { ...HEALTHY, ...signal }).level, most);
  }
});

test("CPU pressure without event loop delay is not overload", () => {
  assert.equal(nextOverload(NO_OVERLOAD, { ...HEALTHY, cpuPressure: 99 }).level, 0);
});

test("the level falls one step at a time, and the cause is kept until it reaches 0", () => {
  const overloaded = nextOverload(NO_OVERLOAD, { ...HEALTHY, canaryMs: Infinity });

  const recovering = nextOverload(overloaded, HEALTHY);
  assert.equal(recovering.level, 3);
  assert.equal(recovering.cause, "the loopback self-test got no response");
  assert.deepEqual(stepTimes(9, HEALTHY, overloaded), {
    level: 0,
    cause: "",
    loopDelayP99Ms: 2,
    cpuPressure: 10,
  });
});

test("parseCpuPressure() reads avg10, and returns -1 for other text", () => {
  const text =
    "some avg10=12.34 avg60=5.92 avg300=3.76 total=1\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n";

  assert.equal(parseCpuPressure(text), 12.34);
  assert.equal(parseCpuPressure("garbage"), -1);
});

type Host = { readonly zone?: string; readonly nodes: number };

function detectorFor(hosts: readonly Host[]): MassLossDetector {
  const detector = new MassLossDetector();
  detector.setTargets(
    new Map(
      hosts.flatMap(({ zone, nodes }, host) =>
        Array.from(
          { length: nodes },
          (_, node) => [`${host}/${node}`, { host: `h${host}`, zone: zone ?? null }] as const,
        ),
      ),
    ),
  );
  return detector;
}

function fail(
  detector: MassLossDetector,
  key: string,
  takenAtMs: number,
  reason: "timedOut" | "refused" = "timedOut",
): void {
  const observation = { outcome: "failed", reason, detail: "", latencyMs: 1 } as const;
  detector.onReport(key, { observation, takenAtMs } as ObservationReport);
}

test("more than half of at least four hosts timing out within ten seconds is a mass loss", () => {
  const detector = detectorFor([{ nodes: 1 }, { nodes: 1 }, { nodes: 1 }, { nodes: 1 }]);

  fail(detector, "0/0", 1_000);
  fail(detector, "1/0", 1_000);
  assert.equal(detector.describeLoss(2_000), null);
  fail(detector, "2/0", 1_500, "refused");
  assert.equal(detector.describeLoss(2_000), null);
  fail(detector, "2/0", 1_500);
  assert.equal(detector.describeLoss(2_000), "3 of 4 hosts stopped responding at the same time");
  assert.equal(detector.describeLoss(20_000), null);
});

test("one dead host with many services, one dead zone, or a total of three hosts is not a mass loss", () => {
  const dense = detectorFor([{ nodes: 10 }, { nodes: 1 }, { nodes: 1 }, { nodes: 1 }]);
  for (let node = 0; node < 10; node++) fail(dense, `0/${node}`, 1_000);
  assert.equal(dense.describeLoss(1_100), null);

  const zoned = detectorFor([
    { nodes: 1, zone: "a" },
    { nodes: 1, zone: "a" },
    { nodes: 1, zone: "a" },
    { nodes: 1, zone: "b" },
    { nodes: 1, zone: "c" },
  ]);
  for (const host of [0, 1, 2]) fail(zoned, `${host}/0`, 1_000);
  assert.equal(zoned.describeLoss(1_100), null);
  fail(zoned, "3/0", 1_050);
  assert.equal(zoned.describeLoss(1_100), "4 of 5 hosts stopped responding at the same time");

  const few = detectorFor([{ nodes: 1 }, { nodes: 1 }, { nodes: 1 }]);
  for (const host of [0, 1, 2]) fail(few, `${host}/0`, 1_000);
  assert.equal(few.describeLoss(1_100), null);
});
