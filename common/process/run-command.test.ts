import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";

import { testProgram } from "../../test/support/test-program.js";
import { until } from "../../test/support/until.js";
import { identifyProcess } from "./processes.js";
import { runCommand } from "./run-command.js";
import type { CommandRequest } from "./run-command.js";

const folder = mkdtempSync(join(tmpdir(), "clusterduck-run-"));
after(() => rmSync(folder, { recursive: true, force: true }));

function shell(command: string, more: Partial<CommandRequest> = {}): CommandRequest {
  return {
    file: "/bin/sh",
    args: ["-c", command],
    env: { PATH: process.env["PATH"] ?? "" },
    timeoutMs: 10_000,
    outputBytes: 1_000,
    ...more,
  };
}

test("runCommand() returns the exit code, stdout and stderr", async () => {
  const outcome = await runCommand(shell("echo out; echo err >&2; exit 3"));

  assert.equal(outcome.kind === "exited" && outcome.code, 3);
  assert.match(outcome.output, /out/);
  assert.match(outcome.output, /err/);
});

test("runCommand() passes the input and the environment", async () => {
  const outcome = await runCommand(
    shell('read line; echo "$line $WORD"', { input: "hello\n", env: { WORD: "duck" } }),
  );

  assert.equal(outcome.output, "hello duck\n");
});

test("runCommand() tolerates a command that ignores its input", async () => {
  const outcome = await runCommand(shell("exec 0<&-; exit 0", { input: "x".repeat(1_000_000) }));

  assert.equal(outcome.kind, "exited");
});

test("runCommand() keeps the end of an output of any length in bounded memory", async () => {
  const outcome = await runCommand(shell("yes duck | head -c 3000000; echo last"));

  assert.ok(outcome.output.length <= 1_010, `${outcome.output.length} characters`);
  assert.match(outcome.output, /^\[\.\.\.\]\n/);
  assert.match(outcome.output, /last\n$/);
});

test("runCommand() kills the whole process group at the timeout, even if it ignores SIGTERM", async () => {
  const file = join(folder, "child");
  const command = `trap '' TERM; sh -c 'trap "" TERM; echo $$ > ${file}; while :; do sleep 0.05; done' & while [ ! -s ${file} ]; do sleep 0.01; done; wait; wait`;

  // The timeout starts when this returns.
  const onStarted = () =>
    void spawnSync("sh", ["-c", `until [ -s ${file} ]; do sleep 0.01; done`], { timeout: 60_000 });

  const outcome = await runCommand(shell(command, { timeoutMs: 400, killAfterMs: 100, onStarted }));

  assert.equal(outcome.kind, "timedOut");
  const child = Number(readFileSync(file, "utf8"));
  await until(() => identifyProcess(child) === null, "the child has ended");
});

test("runCommand() lets the child of a wrapper script finish after SIGTERM", async () => {
  const [ready, saved] = [join(folder, "ready"), join(folder, "saved")];
  const child = `trap "sleep 0.5; touch ${saved}; exit" TERM; touch ${ready}; while :; do sleep 0.05; done`;
  const abort = new AbortController();
  const running = runCommand(shell(`sh -c '${child}'; true`, { signal: abort.signal, killAfterMs: 60_000 }));
  await until(() => existsSync(ready), "the child handles SIGTERM");

  abort.abort();

  assert.equal((await running).kind, "aborted");
  assert.ok(existsSync(saved));
});

test("a program that a command left running can write much output after the caller has exited", async () => {
  const [go, done] = [join(folder, "go"), join(folder, "done")];
  const write = "head -c 3000000 /dev/zero";
  const program = `for i in $(seq 1200); do [ -e ${go} ] && break; sleep 0.05; done; ${write} && ${write} >&2 && touch ${done}`;
  const request = JSON.stringify(shell(`nohup sh -c '${program}' &`));

  const { stdout } = spawnSync(process.execPath, [...testProgram("run-command-program"), request]);
  writeFileSync(go, "");

  assert.equal(stdout.toString(), "exited\n");
  await until(() => existsSync(done), "the program has written its output");
});

test("runCommand() does not pass on systemd's notification socket", async () => {
  const env = { NOTIFY_SOCKET: "/absent", WATCHDOG_USEC: "1", WORD: "duck" };

  const outcome = await runCommand(shell('echo "$NOTIFY_SOCKET$WATCHDOG_USEC$WORD"', { env }));

  assert.equal(outcome.output, "duck\n");
});

test("runCommand() stops the command when its signal aborts", async () => {
  const abort = new AbortController();
  const running = runCommand(shell("sleep 30", { signal: abort.signal }));

  abort.abort();

  assert.equal((await running).kind, "aborted");
});

test(
  "runCommand() does not wait for a daemon that the command left behind with its output open",
  { timeout: 120_000 },
  async () => {
    const outcome = await runCommand(shell("sleep 86400 & echo $!", { timeoutMs: 86_400_000 }));

    process.kill(Number(outcome.output.trim()), "SIGKILL");
    assert.equal(outcome.kind, "exited");
  },
);

test(
  "runCommand() returns the exit code if it is aborted after the exit, while it waits for output",
  { skip: process.platform !== "linux" && "needs Linux" },
  async () => {
    const abort = new AbortController();
    let pid = 0;
    const running = runCommand(
      shell("sleep 20 & echo $!; exit 3", { signal: abort.signal, onStarted: (started) => (pid = started) }),
    );
    // Once the process is gone from /proc, it has been reaped and its exit reported.
    while (existsSync(`/proc/${pid}`)) await turn();

    abort.abort();
    const outcome = await running;

    assert.equal(outcome.kind === "exited" && outcome.code, 3);
    // The background process keeps running, as it does without an abort.
    assert.ok(process.kill(Number(outcome.output.trim()), "SIGKILL"));
  },
);

test("runCommand() reports why a command could not start", async () => {
  const missing = await runCommand(shell("", { file: join(folder, "missing") }));
  const nowhere = await runCommand(shell("true", { cwd: join(folder, "nowhere") }));

  assert.ok(missing.kind === "notStarted" && /missing ENOENT$/.test(missing.error));
  assert.ok(nowhere.kind === "notStarted");
  assert.equal(nowhere.error, `its working directory "${join(folder, "nowhere")}" does not exist`);
});
