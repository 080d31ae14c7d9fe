import assert from "node:assert/strict";
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../async/clock.js";
import { silentLogger } from "../logging/logger.js";
import { runLogRotation, rotateLog } from "./log-rotation.js";

test("an oversized log is rotated, and its writer continues at the start of the file", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "duck-logs-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "duck-agent.stderr.log");
  const writer = openSync(path, "a");
  t.after(() => closeSync(writer));

  writeSync(writer, "one\n");
  rotateLog(path, 4);
  const wasNotRotated = !existsSync(`${path}.old`);
  writeSync(writer, "two\n");
  rotateLog(path, 4);
  writeSync(writer, "three\n");

  assert.ok(wasNotRotated);
  assert.equal(readFileSync(`${path}.old`, "utf8"), "one\ntwo\n");
  assert.equal(readFileSync(path, "utf8"), "three\n");
});

test("a log that cannot be opened causes a warning, not an error", async () => {
  const stopping = new AbortController();
  const warnings: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (event: string) => {
      warnings.push(event);
      stopping.abort();
    },
  };

  await runLogRotation(["/nowhere/duck-agent.stderr.log"], {
    clock: systemClock,
    logger,
    signal: stopping.signal,
  });

  assert.deepEqual(warnings, ["daemon.log_not_rotated"]);
});
