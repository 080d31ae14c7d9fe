import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { test } from "node:test";
import { homeDirectory } from "./current-user.js";

test("a user without HOME and without a passwd entry has the root directory", (t) => {
  const { mock } = t.mock.method(os, "homedir", () => {
    throw new Error("uv_os_homedir returned ENOENT");
  });
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });

  assert.deepEqual([{}, { HOME: "" }, { HOME: "/home/duck" }].map(homeDirectory), ["/", "/", "/home/duck"]);
});
