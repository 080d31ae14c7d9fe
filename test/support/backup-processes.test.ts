import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";

import { peakMebibytesOf } from "./backup-processes.js";

test("a process that was stopped before it had loaded anything does not count as exited", async () => {
  // The signal races with the start, so one attempt may be too late.
  for (let attempt = 0; attempt < 20; attempt++) {
    const child = spawn(process.execPath, ["-e", "setTimeout(() => 0, 60_000)"], { stdio: "ignore" });
    child.kill("SIGSTOP");

    const whileStopped = peakMebibytesOf(child.pid ?? 0);
    child.kill("SIGKILL");
    await once(child, "exit");

    assert.notEqual(whileStopped, 0);
    assert.equal(peakMebibytesOf(child.pid ?? 0), 0);
  }
});
