import assert from "node:assert/strict";
import { test } from "node:test";

import { defaultStateDir, userStateDir } from "./state-dir.js";

test("a user's state directory is under XDG_STATE_HOME if that is absolute, otherwise under the home directory", () => {
  assert.equal(userStateDir("agent", { XDG_STATE_HOME: "/s", HOME: "/h" }), "/s/clusterduck/agent");
  assert.equal(
    userStateDir("agent", { XDG_STATE_HOME: "s", HOME: "/h" }),
    "/h/.local/state/clusterduck/agent",
  );
});

test("the system directory is used if it is writable", () => {
  assert.equal(defaultStateDir("/tmp", "agent", { HOME: "/h" }), "/tmp");
});
