import assert from "node:assert/strict";
import { test } from "node:test";

import { RenderedHistory } from "./rendered-history.js";
import type { RenderedGeneration } from "./rendered-history.js";

const LIMITS = { countPerBalancer: 2, totalBytes: 100 };

function rendered(generation: string, bytes = 1, balancer = "edge"): RenderedGeneration {
  return { balancer, generation, files: [{ text: "x".repeat(bytes) }], clusters: ["web"] };
}

function summary(history: RenderedHistory, balancer = "edge") {
  const known = history.generationsOf(balancer);
  return known && [known.wanted.generation, known.previous, known.others.map(({ generation }) => generation)];
}

test("the previous generation is the one that was wanted before, also if a generation returns", () => {
  const history = new RenderedHistory(() => [], LIMITS);

  for (const generation of ["a", "b", "a", "a"]) history.setWanted(rendered(generation));
  for (const generation of ["held", "held", "a"]) history.remember(rendered(generation));

  assert.deepEqual(summary(history), ["a", "b", ["b", "held"]]);
  history.forget("edge");
  assert.equal(summary(history), null);
});

test("the oldest generation that no proxy runs is evicted first", () => {
  const history = new RenderedHistory(() => ["a"], LIMITS);

  for (const generation of ["a", "b", "c", "d", "e"]) history.setWanted(rendered(generation));

  assert.deepEqual(summary(history), ["e", "d", ["a", "d"]]);
});

test("the byte limit covers all load balancers, and an oversized generation evicts nothing", () => {
  const history = new RenderedHistory(() => ["a", "x"], LIMITS);

  for (const generation of ["a", "b"]) history.setWanted(rendered(generation, 60));
  history.setWanted(rendered("x", 60, "db"));
  history.setWanted(rendered("huge", 101, "db"));
  history.setWanted(rendered("z", 1, "db"));

  assert.deepEqual(summary(history), ["b", "a", []]);
  assert.deepEqual(summary(history, "db"), ["z", "huge", ["x"]]);
});
