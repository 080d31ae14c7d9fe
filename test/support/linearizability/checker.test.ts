import assert from "node:assert/strict";
import { test } from "node:test";
import { seededRandom } from "../seeded-random.js";
import { longTest } from "../effort.js";
import { checkLinearizability } from "./checker.js";
import { formatHistory, parseHistory } from "./history.js";
import type { HistoryAction, HistoryOperation } from "./history.js";

/** `[client, action, begin, end]`; without an end the outcome is unknown. */
type Line = readonly [string, HistoryAction, number, number?];

function history(...lines: readonly Line[]): readonly HistoryOperation[] {
  return lines.map(([client, action, begin, end]) => ({
    client,
    key: "x",
    ...action,
    invoke_ns: begin,
    return_ns: end ?? null,
    outcome: end === undefined ? "unknown" : "ok",
  }));
}

const write = (value: string): HistoryAction => ({ op: "write", value });
const read = (value: string | readonly string[] | null): HistoryAction => ({ op: "read", value });
const append = (value: string): HistoryAction => ({ op: "append", value });
const cas = (from: string | null, to: string): HistoryAction => ({ op: "cas", value: [from, to] });

const GOOD: Readonly<Record<string, readonly HistoryOperation[]>> = {
  "an empty history": [],
  "sequential operations": history(["a", write("1"), 0, 1], ["b", read("1"), 2, 3]),
  "a read during a write may see the old value": history(["a", write("1"), 0, 9], ["b", read(null), 1, 2]),
  "a read during a write may see the new value": history(["a", write("1"), 0, 9], ["b", read("1"), 1, 2]),
  "two concurrent writes in either order": history(
    ["a", write("1"), 0, 9],
    ["b", write("2"), 0, 9],
    ["c", read("2"), 10, 11],
    ["c", read("2"), 12, 13],
  ),
  "a write of unknown outcome that happened later": history(
    ["a", write("1"), 0],
    ["b", read(null), 1, 2],
    ["b", read("1"), 3, 4],
  ),
  "a write of unknown outcome that never happened": history(["a", write("1"), 0], ["b", read(null), 5, 6]),
  "an end at the instant of a begin counts as overlapping": history(
    ["a", write("1"), 0, 5],
    ["b", read(null), 5, 6],
  ),
  "a list grows in the order of its reads": history(
    ["a", append("1"), 0, 5],
    ["b", append("2"), 0, 5],
    ["c", read(["2", "1"]), 6, 7],
  ),
  "a chain of compare and set": history(
    ["a", cas(null, "1"), 0, 1],
    ["b", cas("1", "2"), 2, 3],
    ["c", read("2"), 4, 5],
  ),
};

const BAD: Readonly<Record<string, readonly HistoryOperation[]>> = {
  "a stale read": history(["a", write("1"), 0, 1], ["b", read(null), 2, 3]),
  "a value that was never written": history(["a", write("1"), 0, 1], ["b", read("7"), 2, 3]),
  "a read older than an earlier read": history(
    ["a", write("1"), 0, 9],
    ["b", read("1"), 1, 2],
    ["c", read(null), 3, 4],
  ),
  "two readers that see two writes in different orders": history(
    ["a", write("1"), 0, 9],
    ["b", write("2"), 0, 9],
    ["c", read("1"), 10, 11],
    ["d", read("2"), 12, 13],
    ["c", read("1"), 14, 15],
  ),
  "an unknown write seen before it began": history(["b", read("1"), 1, 2], ["a", write("1"), 3]),
  "a lost acknowledged append": history(
    ["a", append("1"), 0, 1],
    ["a", append("2"), 2, 3],
    ["b", read(["2"]), 4, 5],
  ),
  "a duplicated element": history(["a", append("1"), 0, 1], ["b", read(["1", "1"]), 4, 5]),
  "a list that swaps its elements": history(
    ["a", append("1"), 0, 9],
    ["b", append("2"), 0, 9],
    ["c", read(["1", "2"]), 10, 11],
    ["c", read(["2", "1"]), 12, 13],
  ),
  "two successful compare-and-sets from the same value": history(
    ["a", cas(null, "1"), 0, 9],
    ["b", cas(null, "2"), 0, 9],
  ),
};

for (const [name, operations] of Object.entries(GOOD)) {
  test(`linearizable: ${name}`, () =>
    assert.deepEqual(checkLinearizability(operations), { kind: "linearizable" }));
}

for (const [name, operations] of Object.entries(BAD)) {
  test(`not linearizable: ${name}`, () =>
    assert.equal(checkLinearizability(operations).kind, "notLinearizable"));
}

test("a failed write cannot be observed by a read", () => {
  const [failed] = history(["a", write("1"), 0, 1]);
  assert.ok(failed);

  const result = checkLinearizability([{ ...failed, outcome: "fail" }, ...history(["b", read("1"), 2, 3])]);

  assert.equal(result.kind, "notLinearizable");
});

test("keys are checked separately, and the result names the failing key and operation", () => {
  const good = history(["a", write("1"), 0, 1]);
  const bad = history(["a", write("1"), 0, 1], ["b", read("2"), 2, 3]).map((each) => ({ ...each, key: "y" }));

  const result = checkLinearizability([...good, ...bad]);

  assert.ok(result.kind === "notLinearizable");
  assert.equal(result.key, "y");
  assert.deepEqual(result.stuckAt, bad[1]);
});

longTest("generated sequential histories are linearizable, and a corrupted read in them is detected", () => {
  let detected = 0;
  for (let seed = 1; seed <= 200; seed++) {
    const generated = makeHistory(seed);
    assert.equal(checkLinearizability(generated).kind, "linearizable", `seed ${seed}`);
    const reads = generated.filter(({ op, value }) => op === "read" && value !== null);
    const last = reads.at(-1);
    if (last === undefined) continue;
    const corrupted = generated.map((each) =>
      each === last ? { ...last, value: "nobody wrote this" } : each,
    );
    if (checkLinearizability(corrupted as readonly HistoryOperation[]).kind === "notLinearizable") detected++;
  }
  assert.ok(detected > 150, `${detected} of 200`);
});

test("a search that exceeds its step limit returns tooHard", () => {
  const result = checkLinearizability(makeHistory(1), { maxSteps: 3 });

  assert.equal(result.kind, "tooHard");
});

test("a history round-trips through JSON lines", () => {
  const generated = makeHistory(3);

  assert.deepEqual(parseHistory(formatHistory(generated)), generated);
});

test("an invalid line is rejected with its line number and the expected format", () => {
  const good = formatHistory(history(["a", write("1"), 0, 1]));

  assert.throws(() => parseHistory(`${good}{"client":"a"}`), /Line 2: client and key must be strings/);
  assert.throws(() => parseHistory("nonsense"), /Line 1 is not JSON/);
  assert.throws(() => parseHistory(good.replace('"ok"', '"done"')), /must be "ok", "fail" or "unknown"/);
  assert.throws(() => parseHistory(good.replace('"1"', "1")), /value 1 does not fit op "write"/);
});

/** Generates 40 operations of five clients, each with an interval around its real time. Some responses are lost. */
function makeHistory(seed: number): readonly HistoryOperation[] {
  const random = seededRandom(seed);
  let value: string | null = null;
  const operations: HistoryOperation[] = [];
  for (let at = 0; at < 40; at++) {
    const moment = at * 10;
    const span = {
      invoke_ns: moment - Math.floor(random() * 60),
      return_ns: moment + Math.floor(random() * 60),
    };
    const action: HistoryAction = random() < 0.5 ? write(`${at}`) : read(value);
    if (action.op === "write") value = action.value;
    const isLost = random() < 0.1;
    operations.push({
      client: `c${at % 5}`,
      key: "x",
      ...action,
      ...span,
      outcome: isLost ? "unknown" : "ok",
    });
  }
  return operations;
}
