import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

/** Counts the garbage collections during a fixed amount of work, in an agent whose event loop has had these loads. */
function collectionsAfter(...utilizations: readonly number[]): number {
  const program = `
    import { mock } from "node:test";
    import { GCProfiler } from "node:v8";
    import { tuneV8 } from ${JSON.stringify(new URL("tune-v8.ts", import.meta.url).href)};
    mock.timers.enable({ apis: ["setTimeout"] });
    tuneV8("memory");
    for (const utilization of [${utilizations.join()}]) {
      performance.eventLoopUtilization = () => ({ utilization });
      mock.timers.tick(60_000);
    }
    const profiler = new GCProfiler();
    profiler.start();
    const recent = [];
    for (let count = 0; count < 2_000_000; count++) recent[count % 100_000] = { counts: [count] };
    console.log(String(profiler.stop().statistics.length));`;
  const args = ["--no-warnings", "--import", "tsx", "--input-type=module", "--eval", program];
  return Number(execFileSync(process.execPath, args, { encoding: "utf8" }));
}

test("an agent collects garbage less often only while it cannot keep up", () => {
  const [idle, saturated] = [collectionsAfter(1, 0.01), collectionsAfter(0.01, 1)];

  assert.ok(saturated < idle / 2, `${saturated} collections when saturated, ${idle} when idle`);
});
