import assert from "node:assert/strict";
import { test } from "node:test";
import { compareData, newestOf } from "./datasets.js";
import type { Dataset } from "./datasets.js";

const ALL: readonly Dataset[] = [null, 10, 20].flatMap((position) =>
  (["current", "close", "recent", "unknown"] as const).flatMap((standing) =>
    [0, 5].map((keys) => ({ position, offset: position ?? 0, standing, keys })),
  ),
);
const TRIPLES = ALL.flatMap((one) => ALL.flatMap((two) => ALL.map((three) => [one, two, three])));

test("the comparison does not depend on which dataset is named first", () => {
  for (const left of ALL)
    for (const right of ALL)
      assert.equal(Math.sign(compareData(left, right)) + Math.sign(compareData(right, left)), 0);
});

test("among any three datasets one is the newest, and no other has a higher position", () => {
  for (const datasets of TRIPLES) {
    const newest = newestOf(datasets);

    assert.notEqual(newest.length, 0);
    for (const { position } of newest)
      assert.ok(datasets.every((other) => (other.position ?? 0) <= (position ?? Infinity)));
  }
});

test("no key count after a power loss outranks a position that is current", () => {
  const proven = { position: 10, offset: 10, standing: "current", keys: 1 } as const;

  for (const standing of ["close", "unknown"] as const)
    assert.deepEqual(newestOf([{ position: null, offset: 0, standing, keys: 1e6 }, proven]), [proven]);
});
