import assert from "node:assert/strict";
import { test } from "node:test";
import { createLogger } from "../common/logging/logger.js";
import { VirtualClock } from "../test/support/virtual-clock.js";
import { StateSaver } from "./state-saver.js";
import type { AgentState, StoredServices } from "./state-store.js";

const WRITE_MS = 100;

/** A saver whose state and services are both `{ value }`, on a disk that cannot write the value "bad". */
function startSaver() {
  const clock = new VirtualClock();
  const current = { value: "" };
  const written: string[] = [];
  const logged: string[] = [];
  const write = async (data: unknown): Promise<void> => {
    const { value } = data as typeof current;
    await clock.sleep(WRITE_MS);
    if (value === "bad") throw new Error("disk full");
    written.push(value);
  };
  const saver = new StateSaver({
    store: { save: write, saveServices: write },
    state: () => ({ ...current }) as unknown as AgentState,
    clock,
    logger: createLogger({ program: "test", write: (line) => void logged.push(line) }),
  });
  return { saver, clock, current, written, logged };
}

test("changes during a write are saved by one more write, also if the first write fails", async () => {
  const { saver, clock, current, written, logged } = startSaver();

  for (const value of ["bad", "second", "third"]) {
    current.value = value;
    saver.saveState();
  }
  await clock.advance(10 * WRITE_MS);

  assert.deepEqual(written, ["third"]);
  assert.equal(logged.length, 1);
  assert.match(logged[0] ?? "", /agent\.save_failed.*disk full/);
});

test("services are written after a delay, and flush() skips the delay", async () => {
  const { saver, clock, current, written } = startSaver();

  for (const value of ["first", "second"]) {
    current.value = value;
    saver.saveServices(() => ({ ...current }) as unknown as StoredServices);
  }
  await clock.advance(2_000 + WRITE_MS);
  current.value = "third";
  saver.saveServices(() => ({ ...current }) as unknown as StoredServices);
  await Promise.all([saver.flush(), clock.advance(2 * WRITE_MS)]);

  assert.deepEqual(written, ["second", "third"]);
});
