import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../async/clock.js";
import type { Clock } from "../../async/clock.js";
import type { ShellAction } from "../../config/schema/triggers/action.js";
import { describeAction } from "../describe-action.js";
import { longTest } from "../../../test/support/effort.js";
import { OUTPUT_TAIL_BYTES } from "./action.js";
import { runShell } from "./shell.js";

const action = (overrides: Partial<ShellAction>): ShellAction => ({
  type: "shell",
  commands: ["true"],
  cwd: null,
  env: {},
  inheritEnv: false,
  timeoutMs: 5_000,
  user: null,
  retries: 0,
  ...overrides,
});
const run = (overrides: Partial<ShellAction>, clock: Clock = systemClock) =>
  runShell(action(overrides), {
    clock,
    key: "run_1",
    env: { PATH: process.env["PATH"] ?? "" },
    input: "",
    signal: new AbortController().signal,
  });

test("the error for a missing working directory names the directory, not the shell", async () => {
  const { isSuccess, error } = await run({ cwd: "/nowhere/at/all" });

  assert.equal(isSuccess, false);
  assert.match(error, /Cannot run in cwd "\/nowhere\/at\/all": no such directory/);
});

longTest(
  "a command that floods its output and ignores SIGTERM is killed, and the tail of its output is kept",
  { timeout: 120_000 },
  async () => {
    const { isSuccess, error, outputTail } = await run({
      commands: ['trap "" TERM; yes | head -c 50000000; exec sleep 86400'],
      timeoutMs: 1_000,
    });

    assert.equal(isSuccess, false);
    assert.match(error, /was stopped: it exceeded the action's timeout of 1s/);
    assert.ok(outputTail.length > 0 && outputTail.length <= OUTPUT_TAIL_BYTES);
  },
);

test(
  "an action does not wait for a background process that its command started",
  { timeout: 120_000 },
  async () => {
    const { isSuccess, outputTail } = await run({
      commands: ["sleep 86400 & echo $!"],
      timeoutMs: 86_400_000,
    });

    assert.match(outputTail, /^[1-9]\d*\s*$/);
    process.kill(Number(outputTail), "SIGKILL");

    assert.equal(isSuccess, true);
  },
);

test("the timeout covers all commands together and uses the injected clock", async () => {
  let nowMs = 0;
  const clock: Clock = { ...systemClock, monotonicMs: () => (nowMs += 40_000) };

  const { isSuccess, error } = await run({ commands: ["true", "sleep 30"], timeoutMs: 60_000 }, clock);

  assert.equal(isSuccess, false);
  assert.match(error, /Command 2 \(sleep\) was stopped: it exceeded the action's timeout of 1m/);
});

test("an error names a command without its arguments", async () => {
  assert.equal((await run({ commands: ["false -a hunter2"] })).error, "Command 1 (false) exited with code 1");
  assert.equal((await run({ commands: ["true", "PW=hunter2 false"] })).error, "Command 2 exited with code 1");
});

test("a command that contains a secret is masked in the action's description", () => {
  const commands = ["date", "curl http://a:hunter2@b/"];

  assert.equal(describeAction(action({ commands })), "shell: date; (secret)");
});
