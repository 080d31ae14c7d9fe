import assert from "node:assert/strict";
import { test } from "node:test";
import { shutdownTimeoutMsIn } from "./shutdown-timeout.js";

test("a shutdown timeout is read in the units of its proxy", () => {
  const nginx = ["10;", '"1m30s";', "100ms;"].map((value) => `worker_shutdown_timeout ${value}`);
  const haproxy = ["global\n  hard-stop-after 10", "hard-stop-after 1h", "# hard-stop-after 1s"];

  assert.deepEqual([...nginx, ...haproxy].map(shutdownTimeoutMsIn), [10_000, 90_000, 100, 10, 3_600_000, 0]);
});
