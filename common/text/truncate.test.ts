import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { shortened } from "./truncate.js";

test("shortened() keeps the beginning of a text, and nothing else of it in memory", () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;

  assert.equal(shortened("short", 5), "short");
  assert.equal(shortened("longer", 5), "long…");
  // Others may hold more in the same process.
  const held = (): number => {
    collect();
    const { heapUsed, external } = process.memoryUsage();
    return heapUsed + external;
  };
  const before = held();
  const kept = Array.from({ length: 100 }, () =>
    shortened(Buffer.alloc(1_000_000, "x").toString("latin1"), 1_000),
  );

  const bytes = held() - before;
  assert.ok(bytes < 50_000_000, `${bytes} bytes`);
  assert.equal(kept.length, 100);
});
