import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

/** Counts the garbage collections during a fixed amount of work, in an agent whose event loop has had this load. */
function collectionsAfter(utilization: number): number {
  const program = `
    import { mock } from "node:test";
    import { GCProfiler } from "node:v8";
    import { tuneV8 } from ${JSON.stringify(new URL("tune-v8.ts", import.meta.url).href)};
    mock.timers.enable({ apis: ["setTimeout"] });
    performance.eventLoopUtilization = () => ({ utilization: ${utilization} });
    tuneV8("memory");
    mock.timers.tick(60_000);
    const profiler = new GCProfiler();
    profiler.start();
    const recent = [];
    for (let count = 0; count < 2_000_000; count++) recent[count % 100_000] = { counts: [count] };
    console.log(String(profiler.stop().statistics.length));`;
  const args = ["--no-warnings", "--import", "tsx", "--input-type=module", "--eval", program];
  return Number(execFileSync(process.execPath, args, { encoding: "utf8" }));
}

test("an agent that cannot keep up spends less time on garbage than an idle one", () => {
  const [idle, saturated] = [collectionsAfter(0.01), collectionsAfter(1)];

  assert.ok(saturated < idle / 2, `${saturated} collections when saturated, ${idle} when idle`);
});
