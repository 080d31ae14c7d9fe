import assert from "node:assert/strict";
import { test } from "node:test";
import {
  formatAge,
  formatDuration,
  formatOutage,
  formatRoughDuration,
  formatSpan,
  LONGEST_DURATION_MS,
  parseDuration,
  formatLargestUnit,
} from "./duration.js";
import { ClusterduckError } from "../errors.js";
import { fc } from "../../test/support/properties.js";

test("parseDuration() reads durations with units, and bare numbers as milliseconds", () => {
  const read: readonly (readonly [string | number, number])[] = [
    ["1s", 1_000],
    ["1h", 3_600_000],
    ["500ms", 500],
    ["1m30s", 90_000],
    ["1m 30s", 90_000],
    ["1.5 hours", 5_400_000],
    ["2d", 172_800_000],
    [" 10s ", 10_000],
    ["1S", 1_000],
    ["250", 250],
    [250, 250],
    [0, 0],
    ["0s", 0],
    [0.4, 0],
  ];
  for (const [text, expected] of read) assert.equal(parseDuration(text), expected, String(text));
});

test("parseDuration() refuses text that its library would ignore", () => {
  for (const text of [
    "",
    "soon",
    "1h or so",
    "s",
    "1 parsec",
    "1s!",
    "1e3s",
    "0x10",
    "1,5s",
    "1h30",
    "∞",
    NaN,
    Infinity,
  ]) {
    assert.throws(() => parseDuration(text), /is not a duration/, String(text));
  }
});

test("parseDuration() refuses negative and absurd durations and says which", () => {
  assert.throws(() => parseDuration("-1s"), /"-1s" is negative/);
  assert.throws(() => parseDuration(-5), /-5 is negative/);
  assert.throws(() => parseDuration("90000d"), /is too long: the maximum is 3650d/);
  assert.throws(
    () => parseDuration("1ms", { minMs: 10, maxMs: 20 }),
    /"1ms" is too short: the minimum is 10ms/,
  );
  assert.throws(() => parseDuration(21, { minMs: 10, maxMs: 20 }), /21 is too long: the maximum is 20ms/);
});

test("formatDuration() gives the shortest exact text", () => {
  assert.equal(formatDuration(0), "0s");
  assert.equal(formatDuration(90_000), "1m30s");
  assert.equal(formatDuration(86_400_001), "1d1ms");
  assert.equal(formatDuration(-1_500), "-1s500ms");
});

test("parseDuration() reads back whatever formatDuration() writes", () => {
  fc.assert(
    fc.property(fc.integer({ min: 0, max: LONGEST_DURATION_MS }), (durationMs) => {
      assert.equal(parseDuration(formatDuration(durationMs)), durationMs);
    }),
  );
});

test("parseDuration() throws nothing but INVALID_ARGUMENT", () => {
  fc.assert(
    fc.property(fc.oneof(fc.string(), fc.double(), fc.stringMatching(/^[0-9.smhd -]{0,20}$/)), (value) => {
      try {
        const durationMs = parseDuration(value);
        assert.ok(Number.isInteger(durationMs) && durationMs >= 0 && durationMs <= LONGEST_DURATION_MS);
      } catch (thrown) {
        assert.ok(thrown instanceof ClusterduckError, String(thrown));
        assert.equal(thrown.code, "INVALID_ARGUMENT");
      }
    }),
  );
});

test("formatAge() gives the two largest units and omits those that are zero", () => {
  const ages = [0, 999, 4_000, 60_000, 130_000, 3_600_000, 3_601_000, 3_660_000, 93_600_000, 432_000_000];

  assert.deepEqual(ages.map(formatAge), ["0s", "0s", "4s", "1m", "2m10s", "1h", "1h", "1h1m", "1d2h", "5d"]);
});

test("formatAge() treats a negative age as zero", () => {
  assert.equal(formatAge(-5_000), "0s");
});

test("formatSpan() spells the units out and gives only days from a week on", () => {
  const spans = [-1, 999, 50_500, 16_560_000, 90_000_000, 176_400_000, 608_400_000];

  assert.deepEqual(spans.map(formatSpan), [
    "0 s",
    "0 s",
    "50 s",
    "4 h 36 min",
    "1 day 1 h",
    "2 days 1 h",
    "7 days",
  ]);
});

test("formatOutage() is precise below a minute", () => {
  assert.deepEqual([23.4, 999.6, 2_440, 185_000].map(formatOutage), ["23 ms", "1.0 s", "2.4 s", "3 min 5 s"]);
});

test("formatRoughDuration() rounds down to a unit that suits the length", () => {
  const durations = [59_900, 119_000, 7_199_000, 172_799_000, 259_199_000];

  assert.deepEqual(durations.map(formatRoughDuration), ["59s", "1m", "1h59m", "1d23h", "2d"]);
});

test("formatLargestUnit() drops all smaller units", () => {
  assert.deepEqual([250.5, 59_999, 130_000, 190_000_000].map(formatLargestUnit), [
    "250ms",
    "59s",
    "2m",
    "2d",
  ]);
});
