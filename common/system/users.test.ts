import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { needCommand } from "../../test/support/needs.js";
import { replaceSystemFile } from "../../test/support/system-files.js";
import { runCommand } from "../process/run-command.js";
import { launchAs, lookUpUser } from "./users.js";

const REQUEST = { env: { PATH: "/usr/bin:/bin" }, cwd: "/", timeoutMs: 60_000, outputBytes: 1_000 };

test("a command has its user's groups and its environment, keeps its PID, and has no capabilities", async (t) => {
  replaceSystemFile(t, "/etc/group", `${readFileSync("/etc/group", "utf8")}routers:x:31999:nobody\n`);
  const user = await lookUpUser(String((await lookUpUser("nobody")).uid));
  let pid = 0;

  const { output } = await runCommand({
    ...REQUEST,
    user,
    file: "sh",
    args: ["-c", "echo $$ $(id -un) $(id -G) $LD_LIBRARY_PATH $(grep CapPrm /proc/$$/status)"],
    env: { ...REQUEST.env, LD_LIBRARY_PATH: "/absent" },
    onStarted: (started) => (pid = started),
  });

  assert.equal(output.trim(), `${pid} nobody ${user.gid} 31999 /absent CapPrm: 0000000000000000`);
});

test("a program that cannot start as another user does not count as having failed", async () => {
  const outcome = await runCommand({
    ...REQUEST,
    user: await lookUpUser("daemon"),
    file: "/absent",
    args: [],
  });

  assert.equal(outcome.kind, "notStarted");
});

test("a command's library path is not set while its process is privileged", () => {
  needCommand("setpriv");
  const env = { LD_LIBRARY_PATH: "/home/app/lib", MODE: "a" };

  const launch = launchAs({ name: "app", uid: 31_999, gid: 31_999 }, { file: "app", args: [], env });

  assert.deepEqual(launch.env, { MODE: "a" });
});
