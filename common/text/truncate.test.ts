import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { longTest } from "../../test/support/effort.js";
import { truncate } from "./truncate.js";

longTest("truncate() keeps the beginning of a text, and does not retain the rest in memory", () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;

  assert.equal(truncate("short", 5), "short");
  assert.equal(truncate("longer", 5), "long…");
  // Measure a difference, because other tests share this process.
  const usedBytes = (): number => {
    collect();
    const { heapUsed, external } = process.memoryUsage();
    return heapUsed + external;
  };
  const before = usedBytes();
  const kept = Array.from({ length: 100 }, () =>
    truncate(Buffer.alloc(1_000_000, "x").toString("latin1"), 1_000),
  );

  const bytes = usedBytes() - before;
  assert.ok(bytes < 50_000_000, `${bytes} bytes`);
  assert.equal(kept.length, 100);
});
