import assert from "node:assert/strict";
import { afterEach, test } from "node:test";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { ScheduledNode } from "../../../common/model/assignment.js";
import type { ObservationReport } from "../../../common/model/observation.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { fakeCheckConfig, fakeNode, FakeService } from "../../../test/support/fake-service.js";
import type { Schedule } from "../schedule.js";
import { longTest } from "../../../test/support/effort.js";
import { createSchedule, type ScheduleOptions } from "./scheduler.js";
import { fc, runs } from "../../../test/support/properties.js";

type Setup = {
  readonly clock: VirtualClock;
  readonly service: FakeService;
  readonly schedule: Schedule;
  readonly reports: ObservationReport[];
  readonly batches: (readonly ObservationReport[])[];
  /** All reports except early warnings (`isDoubt`). */
  readonly results: () => readonly ObservationReport[];
};

const open: Schedule[] = [];
afterEach(() => {
  for (const schedule of open.splice(0)) schedule.close();
});

function setUp(overrides: Partial<ScheduleOptions> = {}, seed = 1): Setup {
  const clock = new VirtualClock();
  const service = new FakeService(clock);
  const reports: ObservationReport[] = [];
  const batches: (readonly ObservationReport[])[] = [];
  const schedule = createSchedule({
    clock,
    random: seededRandom(seed),
    createCheck: service.createCheck,
    execChecks: {},
    onReports: (batch) => {
      batches.push(batch);
      reports.push(...batch);
    },
    ...overrides,
  });
  open.push(schedule);
  return {
    clock,
    service,
    schedule,
    reports,
    batches,
    results: () => reports.filter((report) => !report.isDoubt),
  };
}

function nodeWith(config: Partial<CheckConfig>, overrides: Partial<ScheduledNode> = {}): ScheduledNode {
  return fakeNode("10.0.0.1:6379", { checks: [fakeCheckConfig(config)], ...overrides });
}

/** Assigns one node and lets it pass a few times. */
async function setUpPassing(
  config: Partial<CheckConfig> = {},
  overrides: Partial<ScheduleOptions> = {},
): Promise<Setup> {
  const setup = setUp(overrides);
  setup.schedule.assign([nodeWith(config)]);
  await setup.clock.advance(5 * (config.everyMs ?? 1_000));
  assert.ok(setup.results().length >= 4);
  setup.reports.length = 0;
  setup.service.startedMs.length = 0;
  return setup;
}

/** Advances the clock until the next run starts, and returns its start time. */
async function advanceToNextRun({ clock, service }: Setup): Promise<number> {
  const before = service.startedMs.length;
  await clock.advanceUntil(() => service.startedMs.length > before, 3_000);
  return service.startedMs[before] ?? NaN;
}

longTest("the schedule does not drift: 200 runs stay within the jitter of one fixed grid", async () => {
  for (const everyMs of [40, 1_000, 7_000]) {
    const { clock, service, schedule } = setUp();
    schedule.assign([nodeWith({ everyMs })]);
    await clock.advance(2 * everyMs);
    service.startedMs.length = 0;

    await clock.advance(200 * everyMs);

    const starts = service.startedMs;
    assert.ok(Math.abs(starts.length - 200) <= 1, `${starts.length} runs in 200 intervals`);
    const offsets = starts.map((start, index) => start - index * everyMs);
    const width = Math.max(...offsets) - Math.min(...offsets);
    assert.ok(width <= 0.2 * everyMs + 8 + 1, `starts lie within ${width} ms of each other's grid`);
    assert.ok(width > 0.1 * everyMs, "starts are jittered");
    schedule.close();
  }
});

for (const type of ["exec", "module"] as const)
  test(`runs of a hanging ${type} check never overlap, and each of its timeouts counts`, async () => {
    const { clock, service, schedule, results } = await setUpPassing({ type });

    service.mode = "lost";
    await clock.advanceUntil(() => service.outstanding > 0, 3_000);
    service.mode = "passing";
    schedule.probe(nodeWith({ type }), 5_000);
    await clock.advance(1_500);

    assert.equal(service.mostOutstanding, 1);
    assert.ok(results().some(({ observation }) => observation.outcome === "failed"));
    assert.equal(results().at(-1)?.observation.outcome, "passed");
  });

test("the first runs of many checks are spread over the interval", async () => {
  const { clock, schedule, service } = setUp();
  const nodes = Array.from({ length: 500 }, (_, index) => fakeNode(`10.0.${index >> 8}.${index & 255}:6379`));

  schedule.assign(nodes);
  await clock.advance(1_000);

  const tenths = Array.from({ length: 10 }, () => 0);
  for (const start of service.startedMs) tenths[Math.min(9, Math.floor((start - 1_000) / 100))]! += 1;
  assert.equal(service.startedMs.length >= 480, true);
  assert.ok(Math.max(...tenths) < 90 && Math.min(...tenths) > 20, tenths.join(" "));
});

test("a check with a one-minute interval first runs within a second", async () => {
  const { clock, service, schedule } = setUp();

  schedule.assign([nodeWith({ everyMs: 60_000 })]);
  await clock.advance(1_010);
  assert.equal(service.startedMs.length, 1);

  await clock.advance(120_000);
  assert.ok(
    service.startedMs.length >= 2 && service.startedMs.length <= 4,
    `${service.startedMs.length} runs`,
  );
});

test("a hung service causes an early warning, and three consecutive failures after 1.25 s", async () => {
  const setup = await setUpPassing();
  const { clock, service, reports, results } = setup;
  service.mode = "silent";
  const firstMs = await advanceToNextRun(setup);

  await clock.advance(135);
  const warning = reports.find((report) => report.isDoubt);
  assert.ok(warning !== undefined && warning.observation.outcome === "inconclusive");
  assert.equal(reports.filter((report) => report.isDoubt).length, 1);

  await clock.advanceUntil(() => results().some((report) => report.consecutive === 3), 2_000);
  const third = results().at(-1);
  assert.equal(third?.observation.outcome, "failed");
  assert.equal(third?.observation.outcome === "failed" && third.observation.reason, "timedOut");
  const tookMs = clock.monotonicMs() - firstMs;
  assert.ok(tookMs >= 1_245 && tookMs <= 1_350, `${tookMs} ms`);
});

test("a late reply within the timeout passes with a slow warning", async () => {
  const setup = await setUpPassing();
  const { clock, service, results } = setup;
  service.mode = "silent";
  await advanceToNextRun(setup);
  await clock.advance(600);

  service.resume();
  await clock.advance(5_000);

  assert.deepEqual([...new Set(results().map((report) => report.observation.outcome))], ["passed"]);
  const [first] = results();
  assert.ok(first?.observation.outcome === "passed");
  assert.match(first.observation.warnings?.join() ?? "", /slow: the response took 600 ms/);
  assert.doesNotMatch(JSON.stringify(results().at(-1)?.observation), /slow/);
});

test("one lost request is not a failure if the standby connection gets a response", async () => {
  const setup = await setUpPassing();
  const { clock, service, results, reports } = setup;
  service.mode = "lost";
  await advanceToNextRun(setup);
  service.mode = "passing";

  await clock.advance(4_000);

  assert.equal(reports.filter((report) => report.isDoubt).length, 1);
  assert.deepEqual([...new Set(results().map((report) => report.observation.outcome))], ["passed"]);
  const remarks = results().flatMap((report) =>
    report.observation.outcome === "passed" ? (report.observation.warnings ?? []) : [],
  );
  assert.match(remarks.join(), /slow: an earlier check has had no response for 1[23]\d ms/);
  assert.equal(service.aborted, 1);
});

test("a reply that is already in the socket when the timeout expires still passes", async () => {
  let onExpired = (): void => {};
  const afterReads = (callback: () => void): void => {
    // Data in the socket is read in the event loop iteration after the timeout.
    setImmediate(() => {
      onExpired();
      setImmediate(callback);
    });
  };
  const setup = await setUpPassing({ fall: 1 }, { afterReads });
  const { clock, service, results } = setup;
  service.mode = "lost";
  await advanceToNextRun(setup);
  service.mode = "silent";
  await clock.advance(500);
  assert.equal(results().length, 0);
  let expired = 0;
  onExpired = () => {
    expired += 1;
    service.answerLost();
  };

  await clock.advance(570);

  assert.equal(expired, 1);
  const [first] = results();
  assert.ok(first?.observation.outcome === "passed");
  assert.match(first.observation.warnings?.join() ?? "", /slow: the response took 1\d\d\d ms/);
});

test("a refused connection is rechecked after 100 ms, then at the fast interval until fall is reached", async () => {
  const setup = await setUpPassing();
  const { clock, service, results } = setup;
  service.mode = "refused";
  const firstMs = await advanceToNextRun(setup);

  await clock.advanceUntil(() => results().some((report) => report.refusals === 2), 1_000);
  assert.ok(clock.monotonicMs() - firstMs <= 115, `${clock.monotonicMs() - firstMs} ms`);

  // Ends before the next regular run can be due.
  await clock.advance(650);
  const offsets = service.startedMs.filter((start) => start >= firstMs).map((start) => start - firstMs);
  assert.ok((offsets[2] ?? NaN) >= 225 && (offsets[2] ?? NaN) <= 245, offsets.join(" "));
  assert.deepEqual(
    results()
      .filter((report) => report.observation.outcome === "failed")
      .map((report) => report.consecutive),
    [1, 2, 3],
  );
});

test("a down node is checked at the normal rate, even if every run lasts a whole interval", async () => {
  for (const mode of ["refused", "silent"] as const) {
    const setup = await setUpPassing();
    const { clock, service, schedule } = setup;
    service.mode = mode;
    await clock.advance(10_000);
    service.startedMs.length = 0;

    await clock.advance(60_000);

    const runs = service.startedMs.length;
    assert.ok(runs >= 55 && runs <= 61, `${runs} runs in 60 intervals while ${mode}`);
    schedule.close();
  }
});

longTest(
  "a failing check runs at interval_after_fail, which also bounds the time to detect its recovery",
  async () => {
    const setup = await setUpPassing({ everyMs: 60_000, failingEveryMs: 1_000 });
    const { clock, service, results, schedule } = setup;
    service.mode = "refused";
    await clock.advanceUntil(() => (results().at(-1)?.consecutive ?? 0) >= 3, 70_000);
    service.startedMs.length = 0;

    await clock.advance(20_000);
    const whileDown = service.startedMs.length;
    service.resume();
    await clock.advance(2_500);
    const back = results().at(-1);
    service.startedMs.length = 0;
    await clock.advance(180_000);

    assert.ok(whileDown >= 18 && whileDown <= 21, `${whileDown} runs in 20 s while down`);
    assert.deepEqual([back?.observation.outcome, back?.consecutive], ["passed", 2]);
    assert.ok(service.startedMs.length <= 4, `${service.startedMs.length} runs in 3 minutes of health`);
    schedule.close();
  },
);

test("rechecks stay below twice the base rate on average, whatever the service does", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.constantFrom("passing", "refused", "silent", "lost", "badStatus"), {
        minLength: 5,
        maxLength: 60,
      }),
      async (modes) => {
        const { clock, service, schedule } = setUp({}, modes.length);
        schedule.assign([nodeWith({ timeoutMs: 500 })]);
        for (const mode of modes as ("passing" | "refused")[]) {
          if (mode === "passing") service.resume();
          service.mode = mode;
          await clock.advance(500);
        }

        const seconds = modes.length / 2;
        // The base rate, twice that in rechecks, plus a full token bucket and the first run.
        assert.ok(
          service.startedMs.length <= 3 * (seconds + 1) + 8,
          `${service.startedMs.length} runs in ${seconds} s`,
        );
        assert.ok(service.mostOutstanding <= 6, `${service.mostOutstanding} at once`);
        schedule.close();
      },
    ),
    runs(15),
  );
});

test("consecutive counts results of the same kind in a row, and ignores inconclusive ones", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.constantFrom("passed", "degraded", "failed", "inconclusive"), {
        minLength: 1,
        maxLength: 40,
      }),
      async (outcomes) => {
        let next = 0;
        const { clock, schedule, results } = setUp({
          createCheck: () => ({
            run: () => {
              const outcome = outcomes[next++ % outcomes.length] ?? "passed";
              if (outcome === "passed") return Promise.resolve({ outcome, latencyMs: 1 });
              return Promise.resolve({ outcome, reason: "badStatus", detail: "", latencyMs: 1 } as const);
            },
            close: () => {},
          }),
        });
        schedule.assign([nodeWith({ fall: 1 })]);
        await clock.advance(15_000);

        let before: { kind: string; count: number } = { kind: "", count: 0 };
        for (const { observation, consecutive } of results()) {
          if (observation.outcome !== "inconclusive") {
            const kind = observation.outcome === "failed" ? "failed" : "alive";
            before = { kind, count: before.kind === kind ? before.count + 1 : 1 };
          }
          assert.equal(consecutive, before.count);
        }
        assert.ok(results().length >= 13);
        schedule.close();
      },
    ),
    runs(15),
  );
});

test("changes are reported in the same tick, and other reports are batched", async () => {
  const { clock, service, schedule, batches } = setUp();
  const nodes = Array.from({ length: 200 }, (_, index) => fakeNode(`10.0.0.${index}:6379`));
  schedule.assign(nodes);
  await clock.advance(3_000);
  batches.length = 0;

  await clock.advance(1_000);
  assert.ok(batches.length <= 25, `${batches.length} batches for 200 passes`);

  batches.length = 0;
  service.mode = "refused";
  await clock.advanceUntil(
    () => batches.flat().some((report) => report.observation.outcome === "failed"),
    200,
    1,
  );
  const failure = batches.flat().find((report) => report.observation.outcome === "failed");
  assert.equal(failure?.takenAtMs, clock.monotonicMs());
});

test("a connection lost between runs triggers an immediate, rate-limited run", async () => {
  const setup = await setUpPassing({ everyMs: 10_000 });
  const { clock, service, results } = setup;
  service.mode = "refused";
  const lost = service.contexts[0]?.onConnectionLost;
  assert.ok(lost !== undefined);

  for (let count = 0; count < 50; count++) lost();
  await clock.advance(1);

  assert.equal(service.startedMs.length, 1);
  assert.equal(results()[0]?.observation.outcome, "failed");
  await clock.advance(110);
  assert.equal(results().at(-1)?.refusals, 2);
});

test("a stall of the observer causes an immediate recheck and no failure", async () => {
  const setup = await setUpPassing({ fall: 1 });
  const { clock, service, schedule, results } = setup;
  service.mode = "silent";
  await advanceToNextRun(setup);
  clock.stall(1_300);
  // The request was lost during the stall, but the service is healthy.
  service.mode = "passing";

  await clock.advance(80);

  assert.ok(results().length > 0 && results().every((report) => report.observation.outcome === "passed"));
  assert.equal(schedule.stats().stalls, 1);
});

test("during repeated stalls, a refusal still counts, and silence counts after four timeouts", async () => {
  for (const { mode, withinMs } of [
    { mode: "refused", withinMs: 1_500 },
    { mode: "silent", withinMs: 4_300 },
  ] as const) {
    const setup = await setUpPassing({ fall: 1 });
    const { clock, service, results } = setup;
    service.mode = mode;
    await advanceToNextRun(setup);

    for (let passedMs = 0; passedMs < withinMs; passedMs += 200) {
      clock.stall(150);
      await clock.advance(50);
    }

    assert.equal(results().at(-1)?.observation.outcome, "failed", mode);
  }
});

test("assign() keeps the timing, connections and counters of unchanged checks", async () => {
  const { clock, service, schedule, results } = setUp();
  const nodes = [fakeNode("10.0.0.1:6379"), fakeNode("10.0.0.2:6379")];
  schedule.assign(nodes);
  await clock.advance(5_000);
  const before =
    results()
      .filter((report) => report.node.addr === "10.0.0.1:6379")
      .at(-1)?.consecutive ?? 0;

  schedule.assign([structuredClone(nodes[0]) as ScheduledNode, fakeNode("10.0.0.3:6379")]);
  await clock.advance(1_150);

  assert.equal(service.contexts.length, 3);
  assert.equal(service.closed, 1);
  const after =
    results()
      .filter((report) => report.node.addr === "10.0.0.1:6379")
      .at(-1)?.consecutive ?? 0;
  assert.ok(after > before);
  assert.deepEqual(
    schedule
      .latest()
      .map((report) => report.node.addr)
      .sort(),
    ["10.0.0.1:6379", "10.0.0.3:6379"],
  );
});

test("assign() reschedules for a new interval, and recreates the check for new options or a new epoch", async () => {
  const { clock, service, schedule, results } = setUp();
  schedule.assign([nodeWith({})]);
  await clock.advance(5_000);

  schedule.assign([nodeWith({ everyMs: 200, fall: 5 })]);
  service.startedMs.length = 0;
  await clock.advance(2_000);
  assert.ok(
    service.startedMs.length >= 8 && service.startedMs.length <= 11,
    `${service.startedMs.length} runs`,
  );
  assert.equal(service.contexts.length, 1);
  assert.ok((results().at(-1)?.consecutive ?? 0) > 10);

  schedule.assign([nodeWith({ everyMs: 200, options: { role: "primary" } })]);
  await clock.advance(201);
  assert.equal(service.contexts.length, 2);
  assert.equal(results().at(-1)?.consecutive, 1);

  schedule.assign([nodeWith({ everyMs: 200, options: { role: "primary" } }, { epoch: 2 })]);
  await clock.advance(201);
  assert.equal(service.contexts.length, 3);

  schedule.assign([]);
  assert.equal(service.closed, 3);
  assert.deepEqual(schedule.latest(), []);
});

test("probe() checks an unassigned node immediately and at the fast interval, then releases it", async () => {
  const { clock, service, schedule, results } = setUp();
  const startMs = clock.monotonicMs();

  schedule.probe(nodeWith({}), 2_000);
  await clock.advance(5);
  assert.equal(results()[0]?.observation.outcome, "passed");
  await clock.advance(4_000);

  assert.ok(
    service.startedMs.length >= 14 && service.startedMs.length <= 17,
    service.startedMs.map((at) => at - startMs).join(" "),
  );
  assert.equal(service.closed, 1);
  assert.equal(schedule.stats().checks, 0);
});

test("probe() reports three failures of a hung node in 1.25 s, and two refusals of a dead one in 100 ms", async () => {
  for (const { mode, isEnough, limitMs } of [
    { mode: "silent", isEnough: (report: ObservationReport) => report.consecutive === 3, limitMs: 1_300 },
    { mode: "refused", isEnough: (report: ObservationReport) => report.refusals === 2, limitMs: 120 },
  ] as const) {
    const { clock, service, schedule, results } = setUp();
    service.mode = mode;

    schedule.probe(nodeWith({}), 5_000);

    await clock.advanceUntil(() => results().some(isEnough), limitMs);
    schedule.close();
  }
});

test("repeated probes check a node that stays down only at its normal rate", async () => {
  for (const failureMode of ["reset", "refused", "silent"] as const) {
    const { clock, service, schedule } = setUp();
    service.mode = failureMode;
    const node = nodeWith({});
    const runsWithin = async (ms: number): Promise<number> => {
      const before = service.startedMs.length;
      for (let at = 0; at < ms; at += 4_000) {
        schedule.probe(node, 5_000);
        await clock.advance(4_000);
      }
      return service.startedMs.length - before;
    };
    await runsWithin(4_000);

    const runCount = await runsWithin(60_000);

    assert.ok(runCount >= 50 && runCount <= 65, `${failureMode}: ${runCount} looks in 60 s`);
    service.resume();
    assert.ok((await runsWithin(4_000)) >= 12, `${failureMode}: its return is looked into`);
  }
});

test("a renewed probe runs the check as it is configured now", async () => {
  const { clock, service, schedule, results } = setUp();
  schedule.probe(nodeWith({ options: { url: "/old" } }), 5_000);
  await clock.advance(4_000);

  schedule.probe(nodeWith({ options: { url: "/new" } }), 5_000);
  await clock.advance(5);

  assert.deepEqual(
    service.contexts.map(({ config }) => config.options["url"]),
    ["/old", "/new"],
  );
  assert.equal(service.closed, 1);
  assert.equal(results().at(-1)?.consecutive, 1);
});

test("a renewed probe of a down node follows a shorter interval", async () => {
  const { clock, service, schedule, results } = setUp();
  service.mode = "reset";
  schedule.probe(nodeWith({ everyMs: 60_000 }), 30_000);
  await clock.advance(29_000);
  service.resume();

  schedule.probe(nodeWith({ everyMs: 1_000 }), 30_000);
  await clock.advance(2_000);

  assert.equal(results().at(-1)?.observation.outcome, "passed");
});

test("a probe from a coordinator with an older configuration leaves an assigned check as it is", async () => {
  const { clock, service, schedule } = await setUpPassing({ options: { url: "/new" } });

  schedule.probe(nodeWith({ everyMs: 60_000, options: { url: "/old" } }), 1_000);
  await clock.advance(5_000);
  service.startedMs.length = 0;
  await clock.advance(5_000);

  assert.equal(service.contexts.length, 1);
  assert.ok(service.startedMs.length >= 4);
});

test("a node that is assigned during a probe keeps its counters", async () => {
  const { clock, service, schedule, results } = setUp();
  schedule.probe(nodeWith({}), 1_000);
  await clock.advance(500);

  schedule.assign([nodeWith({})]);
  await clock.advance(10_000);

  assert.equal(service.contexts.length, 1);
  assert.ok((results().at(-1)?.consecutive ?? 0) > 10);
});

test("runOnce() uses a separate connection and changes no counters", async () => {
  const setup = await setUpPassing();
  const { clock, service, schedule, reports } = setup;
  const node = nodeWith({});

  const passing = schedule.runOnce(node, fakeCheckConfig());
  await clock.advance(5);
  assert.equal((await passing).outcome, "passed");
  assert.equal(service.contexts.length, 2);
  assert.equal(service.closed, 1);

  service.mode = "lost";
  const silent = schedule.runOnce(node, fakeCheckConfig({ timeoutMs: 300 }));
  await clock.advance(310);
  const observation = await silent;
  assert.ok(observation.outcome === "failed" && observation.reason === "timedOut");
  assert.equal(observation.detail, "no response within 300 ms");

  service.broken = new Error("no such option");
  assert.equal((await schedule.runOnce(node, fakeCheckConfig())).outcome, "inconclusive");
  assert.ok(reports.every((report) => report.observation.outcome !== "failed"));
});

test("a check that cannot be created reports the error and is retried at its interval", async () => {
  const { clock, service, schedule, results } = setUp();
  service.broken = new Error('Unknown option "rolle"');
  schedule.assign([nodeWith({})]);

  await clock.advance(3_500);
  assert.ok(results().length >= 3 && results().length <= 4);
  for (const { observation } of results()) {
    assert.ok(observation.outcome === "inconclusive" && observation.reason === "internal");
    assert.equal(observation.detail, 'Unknown option "rolle"');
  }

  service.broken = null;
  await clock.advance(1_200);
  assert.equal(results().at(-1)?.observation.outcome, "passed");
});

test("a check that throws or rejects is inconclusive, not the service's failure", async () => {
  for (const run of [
    () => Promise.reject(new Error("bug")),
    () => {
      throw new Error("bug");
    },
  ]) {
    const { clock, schedule, results } = setUp({ createCheck: () => ({ run, close: () => {} }) });
    schedule.assign([nodeWith({})]);
    await clock.advance(2_000);

    assert.ok(results().length >= 1);
    assert.ok(
      results().every(
        ({ observation }) => observation.outcome === "inconclusive" && observation.detail === "bug",
      ),
    );
    schedule.close();
  }
});

test("a consistently slow service causes no early warnings once its latency is known", async () => {
  const { clock, service, schedule, reports } = setUp();
  service.latencyMs = 450;
  schedule.assign([nodeWith({ timeoutMs: 2_000 })]);
  await clock.advance(5_000);
  reports.length = 0;
  service.startedMs.length = 0;

  await clock.advance(20_000);

  assert.equal(reports.filter((report) => report.isDoubt).length, 0);
  assert.ok(service.startedMs.length <= 21);
});

test("an overloaded observer runs passing checks less often until it recovers", async () => {
  let echoMs = 1;
  const hostLoadSource = { sample: () => ({ cpuPressure: 5, canaryMs: echoMs }), close: () => {} };
  const setup = await setUpPassing({}, { hostLoadSource });
  const { clock, service, schedule } = setup;
  assert.equal(schedule.selfDoubt().level, 0);

  echoMs = 400;
  await clock.advance(20_000);
  assert.equal(schedule.selfDoubt().level, 3);
  assert.equal(schedule.selfDoubt().cause, "the loopback self-test took 400 ms");
  service.startedMs.length = 0;
  await clock.advance(40_000);
  assert.ok(
    service.startedMs.length >= 9 && service.startedMs.length <= 11,
    `${service.startedMs.length} runs in 40 s`,
  );

  echoMs = 1;
  await clock.advance(20_000);
  assert.equal(schedule.selfDoubt().level, 0);
});

const BUSY_HOST = { sample: () => ({ cpuPressure: 5, canaryMs: 400 }), close: () => {} };

test("an overloaded observer sees a restarted server within one interval, however short the outage", async () => {
  for (const downMs of [50, 300, 1_000, 2_500]) {
    const { clock, service, schedule, results } = setUp({ hostLoadSource: BUSY_HOST });
    const lastOutcome = () => results().at(-1)?.observation.outcome;
    schedule.assign([nodeWith({})]);
    await clock.advance(20_000);
    const { mode } = service;
    service.mode = "refused";
    await clock.advanceUntil(() => lastOutcome() === "failed", 10_000);
    await clock.advance(downMs);

    service.mode = mode;

    await clock.advance(1_300);
    assert.equal(lastOutcome(), "passed", `down for ${downMs} ms`);
    await clock.advance(1_300);
    assert.ok((results().at(-1)?.consecutive ?? 0) >= 2, `down for ${downMs} ms`);
  }
});

test("a schedule that ignores overload finds a hung server as quickly as on an idle host", async () => {
  const { clock, service, results } = await setUpPassing(
    {},
    { hostLoadSource: BUSY_HOST, ignoresOverload: true },
  );

  service.mode = "silent";
  await clock.advance(2_500);

  assert.ok(results().filter(({ observation }) => observation.outcome === "failed").length >= 3);
});

test("one short stall of the observer does not delay the detection of a frozen service", async () => {
  const setup = await setUpPassing();
  const { clock, service, results } = setup;
  await advanceToNextRun(setup);
  await clock.advance(850);
  clock.stall(400);
  await clock.advance(4_000);
  assert.ok(setup.schedule.selfDoubt().loopDelayP99Ms > 50);

  service.mode = "silent";
  await clock.advance(2_500);

  assert.ok(results().filter(({ observation }) => observation.outcome === "failed").length >= 3);
});

for (const { name, count = 1, stallMs = 400, timeoutMs = 1_000, cpuPressure = 0 } of [
  { name: "repeated short stalls", count: 8 },
  { name: "a long stall", stallMs: 1_000, timeoutMs: 5_000 },
  { name: "a short stall, if a timeout is short too", timeoutMs: 200 },
  { name: "a short stall on a saturated host", cpuPressure: 90 },
]) {
  test(`the observer is overloaded after ${name}`, async () => {
    const hostLoadSource = { sample: () => ({ cpuPressure, canaryMs: 1 }), close: () => {} };
    const { clock, schedule } = await setUpPassing({ everyMs: 200, timeoutMs }, { hostLoadSource });

    for (let stall = 0; stall < count; stall++) {
      clock.stall(stallMs);
      await clock.advance(100);
    }
    await clock.advance(4_000);

    assert.equal(schedule.selfDoubt().level, 3);
    await clock.advance(12_000);
    assert.equal(schedule.selfDoubt().level, 0);
  });
}

test("losing most remote hosts together counts as observer overload, but losing local services does not", async () => {
  for (const { prefix, isOurs: isOverload } of [
    { prefix: "10.9.0.", isOurs: true },
    { prefix: "127.0.0.", isOurs: false },
  ]) {
    const { clock, service, schedule } = setUp();
    schedule.assign([1, 2, 3, 4, 5].map((last) => fakeNode(`${prefix}${last}:6379`)));
    await clock.advance(4_000);
    service.mode = "lost";

    await clock.advance(5_000);

    assert.equal(schedule.selfDoubt().level > 0, isOverload);
    schedule.close();
  }
});

test("a process exit is reported as soon as it is detected, and is cleared when a process runs again", async () => {
  let state: "exited" | "running" = "running";
  const processWatcher = {
    watch: () => {},
    rescan: () => {},
    poll: () => {},
    evidence: () => ({ state, detail: "process 7 exited, and nothing is listening" }),
    close: () => {},
  };
  const setup = await setUpPassing({ everyMs: 10_000 }, { processWatcher });
  const { clock, service, results } = setup;
  service.mode = "refused";
  service.contexts[0]?.onConnectionLost();
  await clock.advance(2);
  assert.equal(results().at(-1)?.hasProcessExited, false);
  state = "exited";
  await clock.advance(5);

  const report = results().at(-1);
  assert.equal(report?.hasProcessExited, true);
  assert.equal(report.consecutive, 1);
  assert.ok(report.observation.outcome === "failed");
  assert.equal(report.observation.detail, "refused; process 7 exited, and nothing is listening");

  state = "running";
  await clock.advance(110);
  assert.equal(results().at(-1)?.hasProcessExited, false);
});

test("close() stops checks, timers and reports", async () => {
  const setup = await setUpPassing();
  const { clock, service, schedule, reports } = setup;
  service.mode = "silent";
  await advanceToNextRun(setup);

  schedule.close();
  schedule.close();
  await clock.advance(10_000);

  assert.equal(service.closed, 1);
  assert.equal(service.outstanding, 0);
  assert.equal(clock.pendingTimers, 0);
  assert.equal(reports.length, 0);
});
