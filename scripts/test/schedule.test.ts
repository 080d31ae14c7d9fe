import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

import type { Part } from "./parts.mjs";
import { schedule } from "./schedule.mjs";

/** Each entry is a part that started, with the parts that were running at that moment. */
async function starts(lanes: Record<string, Part["lane"]>, seconds: Record<string, number>, stopAt = "") {
  const parts = Object.entries(lanes).map(([name, lane]): Part => ({
    name,
    lane,
    command: ["true"],
    files: [],
    seconds: seconds[name] ?? 0,
  }));
  const [running, stop] = [new Set<string>(), new AbortController()];
  const started = new Map<string, string[]>();
  const run = async ({ name }: Part) => {
    started.set(name, [...running]);
    running.add(name);
    if (name === stopAt) stop.abort();
    await nextTurn();
    running.delete(name);
  };
  await schedule(parts, { run, signal: stop.signal, cores: 1 });
  return started;
}

test("parts start from the longest to the shortest", async () => {
  const lanes = { short: "shared", long: "shared", medium: "shared" } as const;

  const started = await starts(lanes, { short: 1, medium: 5, long: 60 });

  assert.deepEqual([...started.keys()], ["long", "medium", "short"]);
});

test("only background parts run concurrently with an exclusive one", async () => {
  const lanes = { server: "shared", stress: "exclusive", fuzz: "exclusive", model: "background" } as const;

  const started = await starts(lanes, { server: 100, stress: 2, fuzz: 1, model: 1 });

  assert.deepEqual(Object.fromEntries(started), { model: [], stress: ["model"], fuzz: [], server: [] });
});

test("no part starts after an interruption", async () => {
  const started = await starts({ first: "exclusive", second: "shared" }, {}, "first");

  assert.deepEqual([...started.keys()], ["first"]);
});

test("the static checks end before any test starts", async () => {
  const started = await starts({ server: "shared", lint: "check" }, { server: 100, lint: 1 });

  assert.deepEqual(
    [...started],
    [
      ["lint", []],
      ["server", []],
    ],
  );
});

test("browser parts run one at a time", async () => {
  const started = await starts({ first: "browser", second: "browser" }, {});

  assert.deepEqual(Object.fromEntries(started), { first: [], second: [] });
});

test("an idle part takes no place from the shared ones, and waits for exclusive and other idle parts", async () => {
  const lanes = { stress: "exclusive", one: "shared", two: "shared", slow: "idle", next: "idle" } as const;

  const started = await starts(lanes, { slow: 2, next: 1 });

  const beside = (name: string) => started.get(name) ?? assert.fail(`${name} has not started`);
  const overlaps = (left: string, right: string) =>
    beside(left).includes(right) || beside(right).includes(left);
  assert.ok(overlaps("slow", "one") && overlaps("slow", "two") && overlaps("one", "two"));
  assert.ok(!overlaps("slow", "stress") && !overlaps("slow", "next"));
});
