import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { test } from "node:test";
import { nextTurn } from "../async/next-turn.js";
import { createLogger } from "../logging/logger.js";
import { logRuntimeWarnings } from "./runtime-warnings.js";

test("a warning of Node becomes one JSON line, and many listeners of one signal cause none", async (t) => {
  const [listeners, { defaultMaxListeners }] = [process.listeners("warning"), EventEmitter];
  t.after(() => {
    process.removeAllListeners("warning");
    for (const listener of listeners) process.on("warning", listener);
    EventEmitter.defaultMaxListeners = defaultMaxListeners;
  });
  const lines: string[] = [];
  const printer = t.mock.fn();
  process.on("warning", printer);
  logRuntimeWarnings(createLogger({ program: "duck-agent", write: (line) => lines.push(line) }));

  const { signal } = new AbortController();
  for (let count = 0; count < 50; count++) signal.addEventListener("abort", () => count);
  process.emitWarning("first\nsecond", "DeprecationWarning");
  await nextTurn();

  assert.deepEqual(
    lines.map((line) => JSON.parse(line)).map(({ level, event, message }) => [level, event, message]),
    [["warn", "daemon.runtime_warning", "first\nsecond"]],
  );
  assert.equal(printer.mock.callCount(), 0);
});
