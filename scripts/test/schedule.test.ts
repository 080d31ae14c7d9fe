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
    isCheck: false,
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
  await schedule(parts, { seconds, run, signal: stop.signal, cores: 1 });
  return started;
}

test("a new part starts first, and the others from the longest to the shortest", async () => {
  const lanes = { short: "shared", long: "shared", added: "shared", medium: "shared" } as const;

  const started = await starts(lanes, { short: 1, medium: 5, long: 60 });

  assert.deepEqual([...started.keys()], ["added", "long", "medium", "short"]);
});

test("only background parts run concurrently with an exclusive one", async () => {
  const lanes = { server: "shared", stress: "exclusive", fuzz: "exclusive", lint: "background" } as const;

  const started = await starts(lanes, { server: 100, stress: 2, fuzz: 1, lint: 1 });

  assert.deepEqual(Object.fromEntries(started), { lint: [], stress: ["lint"], fuzz: [], server: [] });
});

test("no part starts after an interruption", async () => {
  const started = await starts({ first: "exclusive", second: "shared" }, {}, "first");

  assert.deepEqual([...started.keys()], ["first"]);
});
