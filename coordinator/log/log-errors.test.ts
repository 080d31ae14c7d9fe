import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { logFailedError } from "./log-errors.js";

test("the error after a disk failure keeps that failure's code and hint", () => {
  const failure = new ClusterduckError("DISK_FAILED", "Cannot sync the log", { hint: "Look at the disk" });

  const { code, hint, message } = logFailedError("Cannot commit the change", failure);

  assert.deepEqual([code, hint], ["DISK_FAILED", "Look at the disk"]);
  assert.equal(
    message,
    "Cannot commit the change: the replicated log stopped after a failure (Cannot sync the log)",
  );
});

test("a bug is not reported as a disk failure", () => {
  const { code, hint, cause } = logFailedError("Cannot commit the change", new TypeError("x is undefined"));

  assert.equal(code, "COMMAND_FAILED");
  assert.match(hint ?? "", /then restart it/);
  assert.ok(cause instanceof TypeError);
});
