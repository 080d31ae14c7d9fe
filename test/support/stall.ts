import type { TestContext } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { VirtualClock } from "./virtual-clock.js";

/** Blocks the event loop without using CPU time. */
export function blockEventLoop(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Math.max(0, durationMs));
}

/** Drives `systemClock` from a virtual clock until the test ends, for code that takes no clock. */
export function useVirtualTime(t: TestContext): VirtualClock {
  const clock = new VirtualClock();
  t.mock.method(systemClock, "monotonicMs", () => clock.monotonicMs());
  t.mock.method(systemClock, "after", (durationMs: number, callback: () => void) =>
    clock.after(durationMs, callback),
  );
  return clock;
}
