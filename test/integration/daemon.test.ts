import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { ROLE_VARIABLE } from "../../common/daemon/messages.js";
import type { DaemonRole } from "../../common/daemon/messages.js";
import { claimPidFile, readPidFile } from "../../common/daemon/pid-file.js";
import { identifyProcess } from "../../common/process/processes.js";
import { requestReload } from "../../common/daemon/reload.js";
import { findRunningDaemon, signalDaemon, stopDaemon } from "../../common/daemon/stop.js";
import { longTest } from "../support/effort.js";
import { testProgram } from "../support/test-program.js";
import { until } from "../support/until.js";

const PROGRAM = testProgram("daemon-program");

function setUp(context: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "duck-daemon-"));
  const pidFile = join(directory, "run", "duck.pid");
  const journal = join(directory, "journal");
  writeFileSync(journal, "");
  const lines = () => readFileSync(journal, "utf8").split("\n").filter(Boolean);
  const pids = () => lines().flatMap((line) => (line.startsWith("running ") ? [Number(line.slice(8))] : []));
  const args = (behaviour: string) => [
    `pidFile=${pidFile}`,
    `logDir=${join(directory, "log")}`,
    `journal=${journal}`,
    `behaviour=${behaviour}`,
  ];
  const stop = () => stopDaemon({ program: "duck-test", pidFile, timeoutMs: 10_000 });
  context.after(async () => {
    const holder = readPidFile(pidFile);
    for (const pid of [...(holder === null ? [] : [holder.pid]), ...pids()]) {
      if (identifyProcess(pid) !== null) process.kill(pid, "SIGKILL");
      await until(() => identifyProcess(pid) === null, `process ${pid} to end`);
    }
    rmSync(directory, { recursive: true, force: true });
  });
  const run = (command: string, behaviour = "well") =>
    spawnSync(process.execPath, [...PROGRAM, command, ...args(behaviour)], {
      encoding: "utf8",
      timeout: 30_000,
    });
  const stderrLog = () => readFileSync(join(directory, "log", "duck-test.stderr.log"), "utf8");
  const stdoutLog = () => readFileSync(join(directory, "log", "duck-test.stdout.log"), "utf8");
  return { directory, pidFile, lines, pids, args, run, stop, stderrLog, stdoutLog };
}

test("a daemon is ready when the launcher returns, and is stopped by its pid file", async (context) => {
  const { run, pids, lines, pidFile, stop, stdoutLog, stderrLog } = setUp(context);

  const launched = run("start");

  assert.equal(launched.status, 0, launched.stderr);
  const [child] = pids();
  const watchdog = readPidFile(pidFile)?.pid;
  assert.equal(launched.stdout, `started ${watchdog}\n`);
  assert.ok(child !== undefined && identifyProcess(child) !== null && child !== watchdog);
  await until(() => stdoutLog() === "hello on stdout\n", "standard output is in its file");
  assert.match(stderrLog(), /"event":"daemon.child_started"/);

  assert.deepEqual(await stop(), { kind: "stopped", pid: watchdog, wasKilled: false });

  assert.equal(identifyProcess(child), null);
  assert.deepEqual(lines().slice(1), ["stopping SIGTERM"]);
  assert.equal(existsSync(pidFile), false);
});

test("the watchdog restarts a child that was killed with -9", async (context) => {
  const { run, pids, pidFile, stop, stderrLog } = setUp(context);
  assert.equal(run("start").status, 0);
  const watchdog = readPidFile(pidFile)?.pid;

  process.kill(pids()[0] ?? 0, "SIGKILL");
  await until(() => pids().length === 2, "a second child runs");

  assert.equal(readPidFile(pidFile)?.pid, watchdog);
  assert.match(stderrLog(), /"event":"daemon.child_died".*"signal":"SIGKILL"/);
  assert.equal((await stop()).kind, "stopped");
  assert.equal(identifyProcess(pids()[1] ?? 0), null);
});

longTest(
  "the child keeps running when its watchdog is killed with -9, and stop finds it",
  async (context) => {
    const { run, pids, pidFile, stop, stderrLog } = setUp(context);
    assert.equal(run("start").status, 0);
    const [child] = pids();

    process.kill(readPidFile(pidFile)?.pid ?? 0, "SIGKILL");
    await until(() => readPidFile(pidFile)?.pid === child, "the child takes over the pid file");

    assert.match(stderrLog(), /daemon.watchdog_lost/);
    assert.deepEqual(await stop(), { kind: "stopped", pid: child, wasKilled: false });
    await until(() => !existsSync(pidFile), "the pid file is gone");
  },
);

longTest(
  "a child takes over the pid file only after the disconnected watchdog has exited",
  async (context) => {
    const { args, pids, pidFile, stop, lines } = setUp(context);
    const dying = spawn(process.execPath, ["-e", "setInterval(() => {}, 1000)"], { stdio: "ignore" });
    context.after(() => dying.kill("SIGKILL"));
    claimPidFile(pidFile, "duck-test", dying.pid);
    const role: DaemonRole = { role: "child", program: "duck-test", pidFile, logs: [] };
    const child = spawn(process.execPath, [...PROGRAM, "foreground", ...args("well")], {
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      env: { ...process.env, [ROLE_VARIABLE]: JSON.stringify(role) },
    });
    await until(() => pids().length === 1, "the child runs");

    assert.ok(child.stderr !== null);
    const log = createInterface({ input: child.stderr });
    const lost = new Promise<void>((resolve) =>
      log.on("line", (line) => line.includes("daemon.watchdog_lost") && resolve()),
    );
    child.disconnect();
    await lost;
    assert.equal(readPidFile(pidFile)?.pid, dying.pid);
    dying.kill("SIGKILL");

    await until(() => readPidFile(pidFile)?.pid === child.pid, "the child takes over the pid file");
    assert.equal((await stop()).kind, "stopped");
    assert.deepEqual(lines().slice(1), ["stopping SIGTERM"]);
  },
);

longTest(
  "the launcher returns the exit code and error message of a child that fails to start",
  async (context) => {
    const { run, pidFile } = setUp(context);

    const launched = run("start", "failing");

    assert.equal(launched.status, 2);
    assert.match(launched.stderr, /Cannot start duck-test: it exited with code 2 before it was ready/);
    assert.match(launched.stderr, /the configuration is wrong/);
    await until(() => !existsSync(pidFile), "the watchdog has ended");
  },
);

longTest(
  "a child that never reports ready is stopped, and the launcher reports the timeout",
  async (context) => {
    const { run, pids, pidFile } = setUp(context);

    const launched = run("start", "mute");

    assert.equal(launched.status, 1);
    assert.match(launched.stderr, /was not ready within 1s/);
    await until(
      () => pids().every((pid) => identifyProcess(pid) === null) && !existsSync(pidFile),
      "all have ended",
    );
  },
);

longTest("a second daemon is refused, by the launcher and in the foreground", async (context) => {
  const { run, pidFile, stop } = setUp(context);
  assert.equal(run("start").status, 0);
  const holder = readPidFile(pidFile);

  const second = run("start");
  const foreground = run("foreground");

  assert.equal(second.status, 1);
  assert.match(second.stderr, new RegExp(`already running with pid ${holder?.pid}`));
  assert.equal(foreground.status, 1);
  assert.match(foreground.stderr, /already running/);
  assert.deepEqual(readPidFile(pidFile), holder);
  await stop();
});

longTest(
  "a reload request through the watchdog returns its outcome and leaves no files behind",
  async (context) => {
    for (const [behaviour, outcome] of [
      ["well", ["no change"]],
      ["refusing", /line 3 is wrong/],
    ] as const) {
      const { run, lines, pidFile, directory, stop } = setUp(context);
      assert.equal(run("start", behaviour).status, 0);
      const running = findRunningDaemon("duck-test", { pidFile, pid: null });
      const reload = () =>
        requestReload({
          program: "duck-test",
          process: running,
          stateDir: directory,
          isAgreed: false,
          signal: () => signalDaemon("duck-test", running.pid, "SIGHUP"),
          timeoutMs: 20_000,
        });

      if (outcome instanceof RegExp)
        await assert.rejects(reload(), { code: "CONFIG_INVALID", message: outcome, hint: "Fix line 3" });
      else assert.deepEqual(await reload(), outcome);

      assert.ok(lines().includes("reloaded"));
      assert.deepEqual(
        readdirSync(directory).filter((name) => name.startsWith("reload-")),
        [],
      );
      await stop();
    }
  },
);

longTest(
  "a process that ignores SIGTERM is not killed without force, and exits on a second signal",
  async (context) => {
    const { args, pids, pidFile, lines } = setUp(context);
    const child = spawn(process.execPath, [...PROGRAM, "foreground", ...args("stubborn")], {
      stdio: "ignore",
    });
    const ended = new Promise<readonly [number | null, string | null]>((resolve) =>
      child.on("exit", (code, signal) => resolve([code, signal])),
    );
    await until(() => pids().length === 1 && existsSync(pidFile), "it runs");

    await assert.rejects(stopDaemon({ program: "duck-test", pidFile, timeoutMs: 200 }), {
      code: "TIMED_OUT",
    });
    await until(() => lines().length > 1, "it has heard the signal");
    assert.notEqual(identifyProcess(pids()[0] ?? 0), null);
    assert.deepEqual(lines().slice(1), ["stopping SIGTERM"]);
    child.kill("SIGTERM");

    assert.deepEqual(await ended, [143, null]);
  },
);

longTest("stop with force kills a process that ignores SIGTERM", async (context) => {
  const { args, pids, pidFile } = setUp(context);
  const child = spawn(process.execPath, [...PROGRAM, "foreground", ...args("stubborn")], {
    stdio: "ignore",
  });
  await until(() => pids().length === 1 && existsSync(pidFile), "it runs");

  const outcome = await stopDaemon({ program: "duck-test", pidFile, timeoutMs: 3_000, isForced: true });

  assert.deepEqual(outcome, { kind: "stopped", pid: child.pid, wasKilled: true });
  assert.equal(existsSync(pidFile), false);
});
