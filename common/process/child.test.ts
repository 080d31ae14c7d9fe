import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { test } from "node:test";

import { exitOf } from "./child.js";

test("exitOf() reports the exit code, also after the process has exited", async () => {
  const child = spawn("/bin/sh", ["-c", "exit 3"]);
  const expected = { code: 3, signal: null, cause: "exit code 3" };

  assert.deepEqual(await exitOf(child), expected);
  assert.deepEqual(await exitOf(child), expected);
});

test("exitOf() reports the signal, and does not take a later error for an exit", async () => {
  const child = spawn("sleep", ["60"]);
  const exit = exitOf(child);

  child.emit("error", new Error("cannot send a message"));
  child.kill("SIGKILL");

  assert.deepEqual(await exit, { code: null, signal: "SIGKILL", cause: "SIGKILL" });
});

test("exitOf() reports a failed start", async () => {
  const { spawnError, ...exit } = await exitOf(spawn("/no/such/program"));

  assert.deepEqual(exit, { code: 1, signal: null, cause: "spawn /no/such/program ENOENT" });
  assert.ok(spawnError instanceof Error);
});
