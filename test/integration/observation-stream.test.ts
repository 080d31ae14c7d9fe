/** Tests the encoder and reader of an agent's observation stream together, without a network. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { BatchEncoder } from "../../agent/stream/batch-encoder.js";
import type { BufferedBatch } from "../../agent/stream/observation-buffer.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import { OBSERVATION_NUMBERS_MAX, ObservationReader } from "../../coordinator/fleet/observation-reader.js";
import { ObservationBatchSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ObservationBatch } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { fc } from "../support/properties.js";

const NOW_MS = 1_000_000;

const facts = fc.constantFrom(
  {},
  { facts: { status: "200" } },
  { facts: { role: "primary", lag: "1" } },
  { facts: { role: "primary", lag: "2" } },
  { facts: { role: "primary", link: "1" } },
);
const warnings = fc.constantFrom({}, { warnings: ["slow: answered after 20 ms"] });
const complaint = fc.constantFrom(
  { reason: "refused" as const, detail: "connect ECONNREFUSED" },
  { reason: "timedOut" as const, detail: "no answer within 100 ms" },
);
/** Millisecond values that a 32-bit float represents exactly. */
const millis = fc.nat({ max: 40_000 }).map((value) => value / 4);
const observation: fc.Arbitrary<Observation> = fc.oneof(
  fc.tuple(facts, warnings, millis).map(([seen, remarks, latencyMs]) => ({
    outcome: "passed" as const,
    latencyMs,
    ...seen,
    ...remarks,
  })),
  fc.tuple(facts, complaint, millis).map(([seen, cause, latencyMs]) => ({
    outcome: "degraded" as const,
    ...cause,
    latencyMs,
    ...seen,
  })),
  fc
    .tuple(complaint, millis)
    .map(([cause, latencyMs]) => ({ outcome: "failed" as const, ...cause, latencyMs })),
);
const report: fc.Arbitrary<ObservationReport> = fc.record(
  {
    node: fc.constantFrom({ cluster: "web", addr: "10.0.0.1:80" }, { cluster: "web", addr: "10.0.0.2:80" }),
    check: fc.constantFrom("http", "tcp"),
    observation,
    consecutive: fc.nat({ max: 3 }),
    refusals: fc.nat({ max: 1 }),
    hasProcessExited: fc.boolean(),
    isDoubt: fc.boolean(),
    takenAtMs: millis.map((age) => NOW_MS - age),
  },
  { noNullPrototype: true },
);

function send(encoder: BatchEncoder, batch: BufferedBatch): ObservationBatch {
  return fromBinary(
    ObservationBatchSchema,
    toBinary(ObservationBatchSchema, encoder.encode(batch, 0, NOW_MS)),
  );
}

/** Groups reports by check. Order is only guaranteed within one check. */
function byCheck(reports: readonly ObservationReport[]): Record<string, readonly ObservationReport[]> {
  const found: Record<string, ObservationReport[]> = {};
  for (const each of reports) (found[`${each.node.addr}#${each.check}`] ??= []).push(each);
  return found;
}

test("any observations, in any batches, arrive in order for each check", () => {
  fc.assert(
    fc.property(fc.array(fc.array(report, { maxLength: 12 }), { maxLength: 6 }), (batches) => {
      const encoder = new BatchEncoder();
      const reader = new ObservationReader();

      for (const [index, reports] of batches.entries()) {
        const received = reader.read(send(encoder, { sequence: index + 1, reports }), NOW_MS);

        assert.deepEqual(byCheck(received), byCheck(reports));
      }
    }),
  );
});

test("facts that change arrive with the report that has them, and leave earlier reports as they were", () => {
  const passing = fc
    .tuple(fc.constantFrom("10.0.0.1:80", "10.0.0.2:80"), facts, warnings)
    .map(([addr, seen, remarks]) => ({
      ...reportOf(addr, NOW_MS),
      observation: { outcome: "passed" as const, latencyMs: 1, ...seen, ...remarks },
    }));
  fc.assert(
    fc.property(
      fc.array(fc.array(passing, { maxLength: 4 }), { minLength: 10, maxLength: 30 }),
      (batches) => {
        const encoder = Object.assign(new BatchEncoder(), { sendsChanges: true });
        const reader = new ObservationReader();

        const received = batches.flatMap((reports, at) =>
          reader.read(send(encoder, { sequence: at + 1, reports }), NOW_MS),
        );

        assert.deepEqual(byCheck(received), byCheck(batches.flat()));
      },
    ),
  );
});

test("a new value of one fact is sent alone, unless the coordinator is too old", () => {
  for (const sendsChanges of [true, false]) {
    const encoder = Object.assign(new BatchEncoder(), { sendsChanges });
    const batchAt = (sequence: number) => {
      const observation = {
        outcome: "passed",
        latencyMs: 1,
        facts: { role: "primary", uptime: `${sequence}` },
      };
      return send(encoder, { sequence, reports: [{ ...reportOf("10.0.0.1:80", NOW_MS), observation }] });
    };
    batchAt(1);

    const { observations, repeats } = batchAt(2);

    assert.deepEqual(
      [observations.length, repeats?.changedNames],
      sendsChanges ? [0, ["uptime"]] : [1, undefined],
    );
  }
});

test("a repeated observation costs at most sixteen bytes, and keeps its own times", () => {
  const encoder = new BatchEncoder();
  const reader = new ObservationReader();
  const seen = (consecutive: number, latencyMs: number): ObservationReport => ({
    node: { cluster: "web", addr: "10.0.0.1:80" },
    check: "http",
    observation: { outcome: "passed", latencyMs, facts: { status: "200" } },
    consecutive,
    refusals: 0,
    hasProcessExited: false,
    isDoubt: false,
    takenAtMs: NOW_MS - 8,
  });
  reader.read(send(encoder, { sequence: 1, reports: [seen(1, 2)] }), NOW_MS);
  const empty = toBinary(ObservationBatchSchema, encoder.encode({ sequence: 2, reports: [] }, 0, NOW_MS));

  const many = Array.from({ length: 100 }, (_, index) => seen(index + 2, 4));
  const batch = send(encoder, { sequence: 3, reports: many });

  assert.equal(batch.observations.length, 0);
  const bytes = toBinary(ObservationBatchSchema, batch).length - empty.length;
  assert.ok(bytes <= 16 * many.length, `${bytes} bytes`);
  assert.deepEqual(reader.read(batch, NOW_MS), many);
});

test("both ends of a stream forget nodes that are gone, and reuse their numbers", () => {
  const encoder = new BatchEncoder();
  const reader = new ObservationReader();
  const numbers = new Set<number>();
  let sequence = 0;

  for (let minute = 0; minute < 600; minute++) {
    const nowMs = NOW_MS + minute * 60_000;
    const reports = [0, minute].map((host) => reportOf(`10.0.${host >> 8}.${host & 255}:80`, nowMs));
    const batch = encoder.encode({ sequence: ++sequence, reports }, 0, nowMs);
    for (const { number } of batch.observations) numbers.add(number);
    assert.deepEqual(byCheck(reader.read(batch, nowMs)), byCheck(reports));
  }

  assert.ok(numbers.size <= 12, `${numbers.size} numbers`);
});

test("an observation number above the stream's limit is refused", () => {
  const batch = new BatchEncoder().encode(
    { sequence: 1, reports: [reportOf("10.0.0.1:80", NOW_MS)] },
    0,
    NOW_MS,
  );
  const observations = batch.observations.map((each) => ({ ...each, number: OBSERVATION_NUMBERS_MAX + 1 }));

  assert.throws(
    () => new ObservationReader().read({ ...batch, observations }, NOW_MS),
    /65537, expected at most 65536/,
  );
});

test("the reader limits the total size of a stream's numbered observations, and truncates oversized facts", () => {
  const batch = new BatchEncoder().encode(
    { sequence: 1, reports: [reportOf("10.0.0.1:80", NOW_MS)] },
    0,
    NOW_MS,
  );
  const reader = new ObservationReader();
  const take = (number: number, attributes: Record<string, string>) =>
    reader.read(
      { ...batch, observations: batch.observations.map((each) => ({ ...each, number, attributes })) },
      NOW_MS,
    );

  const [long] = take(1, { role: "x".repeat(1_000_000) });
  assert.equal(long?.observation.facts?.["role"]?.length, 1_024);

  const most = Object.fromEntries(Array.from({ length: 128 }, (_, at) => [at, "x".repeat(1_024)]));
  assert.throws(() => Array.from({ length: 1_000 }, (_, at) => take(at + 1, most)), /observations exceed/);
});

function reportOf(addr: string, takenAtMs: number): ObservationReport {
  return {
    node: { cluster: "web", addr },
    check: "http",
    observation: { outcome: "passed", latencyMs: 2 },
    consecutive: 1,
    refusals: 0,
    hasProcessExited: false,
    isDoubt: false,
    takenAtMs,
  };
}

test("a repeat of an unknown observation, or with lists of unequal length, is refused with the reason", () => {
  const reader = new ObservationReader();
  const read = (numbers: number[], ageMs: number[]) => {
    const repeats = {
      numbers,
      latencyMs: [1],
      ageMs,
      consecutive: [1],
      changedNumbers: [],
      changedNames: [],
      changedValues: [],
    };
    const batch = { sequence: 1n, observations: [], dropped: 0n, repeats } as unknown as ObservationBatch;
    return reader.read(batch, NOW_MS);
  };

  assert.throws(() => read([7], [1]), /observation 7 is repeated, but was never sent on this stream/);
  assert.throws(() => read([7, 8], [1]), /repeats have 2, 1, 1, 1 entries, expected equal lengths/);
});
