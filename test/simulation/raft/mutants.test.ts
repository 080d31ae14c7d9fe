import assert from "node:assert/strict";
import { test } from "node:test";
import { mutate, MUTANTS } from "./mutants.js";

test("the text that each mutant replaces occurs exactly once in the core", () => {
  const stale = MUTANTS.filter((mutant) => mutate(mutant) === null).map(({ name }) => name);

  assert.deepEqual(stale, []);
});

test("every mutant changes the code and has a unique name", () => {
  assert.deepEqual(
    MUTANTS.filter(({ from, to }) => from === to),
    [],
  );
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
});
