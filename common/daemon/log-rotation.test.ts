import assert from "node:assert/strict";
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../async/clock.js";
import { silentLogger } from "../logging/logger.js";
import { keepLogsSmall, rotate } from "./log-rotation.js";

test("a log that is too large begins anew, and whoever writes it goes on there", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "duck-logs-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "duck-agent.stderr.log");
  const writer = openSync(path, "a");
  t.after(() => closeSync(writer));

  writeSync(writer, "one\n");
  rotate(path, 4);
  const isKept = !existsSync(`${path}.old`);
  writeSync(writer, "two\n");
  rotate(path, 4);
  writeSync(writer, "three\n");

  assert.ok(isKept);
  assert.equal(readFileSync(`${path}.old`, "utf8"), "one\ntwo\n");
  assert.equal(readFileSync(path, "utf8"), "three\n");
});

test("a log that cannot be looked at is said so, and ends nothing", async () => {
  const stopping = new AbortController();
  const said: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (event: string) => {
      said.push(event);
      stopping.abort();
    },
  };

  await keepLogsSmall(["/nowhere/duck-agent.stderr.log"], {
    clock: systemClock,
    logger,
    signal: stopping.signal,
  });

  assert.deepEqual(said, ["daemon.log_not_rotated"]);
});
