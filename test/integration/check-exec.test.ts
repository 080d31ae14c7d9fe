import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import type { HealthCheck } from "../../agent/checks/check.js";
import { createExecCheck } from "../../agent/checks/exec.js";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { createSchedule } from "../../agent/checks/schedule/scheduler.js";
import { systemClock } from "../../common/async/clock.js";
import { afterPendingInput } from "../../common/async/deadline.js";
import { tryOr } from "../../common/errors.js";
import type { Observation } from "../../common/model/observation.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { abortRun, checkContext, runOnce, summary } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { fakeCheckConfig, fakeNode } from "../support/fake-service.js";
import { seededRandom } from "../support/seeded-random.js";
import { until } from "../support/until.js";

function script(
  t: TestContext,
  text: string,
  extra: { user?: string; cwd?: string; env?: Record<string, string> } = {},
): HealthCheck {
  return command(t, ["/bin/sh", "-c", text], extra);
}

function command(
  t: TestContext,
  words: readonly string[],
  extra: { user?: string; cwd?: string; env?: Record<string, string> } = {},
) {
  const checker = createExecCheck({
    ...checkContext({
      type: "exec",
      address: { kind: "tcp", host: "10.0.0.1", port: 6379 },
      options: { command: "probe" },
    }),
    execChecks: {
      probe: { command: words, cwd: extra.cwd ?? null, env: extra.env ?? {}, user: extra.user ?? null },
    },
  });
  atEnd(t, () => checker.close());
  return checker;
}

function detail(observation: Observation): string {
  return observation.outcome === "passed" ? "" : observation.detail;
}

async function isAlive(pid: number): Promise<boolean> {
  const stat = await readFile(`/proc/${pid}/stat`, "utf8").catch(() => null);
  // A zombie that its new parent has not reaped yet counts as dead.
  return stat !== null && !/^\d+ \(.*\) Z/.test(stat);
}

function pidFrom(file: string): Promise<number> {
  return until(async () => {
    const text = await readFile(file, "utf8").catch(() => "");
    return /^\d+\n$/.test(text) && Number(text);
  }, `a pid appears in ${file}`);
}

async function temporary(t: TestContext): Promise<string> {
  return temporaryFolder(t, "duck-exec-");
}

test("exit code 0 passes, 1 is degraded and any other fails, with the end of the output as detail", async (t) => {
  assert.equal(summary(await runOnce(script(t, "echo fine"))), "passed");
  const degraded = await runOnce(script(t, "echo slow; exit 1"));
  assert.deepEqual([summary(degraded), detail(degraded)], ["degraded/exitCode", "exit code 1: slow"]);
  const failed = await runOnce(script(t, "echo broken >&2; exit 7"));
  assert.deepEqual([summary(failed), detail(failed)], ["failed/exitCode", "exit code 7: broken"]);
  const killed = await runOnce(script(t, "kill -SEGV $$"));
  assert.deepEqual([summary(killed), detail(killed)], ["failed/exitCode", "killed by SIGSEGV"]);
});

test("the command gets the node's variables and its configured environment, but does not inherit other variables", async (t) => {
  process.env.DUCK_TEST_TOKEN = "hidden";
  atEnd(t, () => delete process.env.DUCK_TEST_TOKEN);
  const checker = script(t, 'echo "$CLUSTER $ADDR $HOST $PORT $MINE [$DUCK_TEST_TOKEN]"; exit 2', {
    env: { MINE: "yes" },
  });

  assert.equal(detail(await runOnce(checker)), "exit code 2: web 10.0.0.1:6379 10.0.0.1 6379 yes []");
});

test("a very long output is read completely, and only its end is kept", async (t) => {
  const observation = await runOnce(
    script(t, "head -c 2000000 /dev/zero | tr '\\0' x; echo the end; exit 2"),
  );

  assert.equal(summary(observation), "failed/exitCode");
  assert.match(detail(observation), /the end$/);
  assert.ok(detail(observation).length < 5_000, `kept ${detail(observation).length} characters`);
});

test("a timeout settles the run immediately and kills the whole process group, even if it ignores SIGTERM", async (t) => {
  const dir = await temporary(t);
  const checker = script(
    t,
    `trap '' TERM; (trap '' TERM; sh -c 'echo $PPID > ${dir}/pid'; while :; do sleep 0.1; done) & wait`,
  );

  const limit = new AbortController();
  const running = checker.run(limit.signal);
  const pid = await pidFrom(join(dir, "pid"));
  const observation = await abortRun(limit, running);

  assert.equal(summary(observation), "failed/timedOut");
  await until(async () => !(await isAlive(pid)), "the process is killed");
});

test(
  "a background process that keeps the command's output open does not delay the run, and is killed with it",
  { timeout: 120_000 },
  async (t) => {
    const dir = await temporary(t);
    const observation = await runOnce(script(t, `sleep 86400 & echo $! > ${dir}/pid; exit 0`), 86_400_000);
    const pid = await pidFrom(join(dir, "pid"));

    await until(async () => !(await isAlive(pid)), "its end");
    assert.equal(summary(observation), "passed");
  },
);

test(
  "a command that exited while the event loop was blocked does not time out, even if its output is still open",
  { skip: process.platform !== "linux" && "needs Linux" },
  async (t) => {
    for (const rest of ["echo out; echo err >&2", "sleep 30 & true"]) {
      const DIR = await temporary(t);
      const abort = new AbortController();
      const waiting = `echo $$ > $DIR/pid; while [ ! -e $DIR/go ]; do sleep 0.01; done`;
      const observation = script(t, `${waiting}; ${rest}`, { env: { DIR } }).run(abort.signal);
      const pid = await pidFrom(join(DIR, "pid"));

      writeFileSync(join(DIR, "go"), "");
      stallUntilEnded(pid);
      // Simulates a timeout that expired during the stall. The scheduler also handles pending input before it aborts.
      afterPendingInput(() => abort.abort());

      assert.equal(summary(await observation), "passed", rest);
    }
  },
);

/** Blocks the event loop, which would reap the child process, until the child has exited. */
function stallUntilEnded(pid: number): void {
  const isZombie = (): boolean => /^\d+ \(.*\) Z/.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  const deadline = performance.now() + 5_000;
  let hasEnded = false;
  while (!hasEnded && performance.now() < deadline) {
    hasEnded = isZombie();
    // SIGCHLD may arrive slightly after the process has become a zombie.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
  }
}

test("a command that cannot be started is inconclusive, with the reason", async (t) => {
  const missing = await runOnce(command(t, ["/no/such/program"]));
  assert.equal(summary(missing), "inconclusive/internal");
  assert.match(detail(missing), /ENOENT/);
  assert.equal(
    summary(await runOnce(command(t, ["/bin/true"], { user: "no-such-user" }))),
    "inconclusive/internal",
  );
});

test("a command name that this host does not define is inconclusive, including names from Object.prototype", async (t) => {
  for (const name of ["other", "constructor", "toString"]) {
    const checker = createExecCheck({
      ...checkContext({
        type: "exec",
        address: { kind: "tcp", host: "10.0.0.1", port: 1 },
        options: { command: name },
      }),
      execChecks: { probe: { command: ["/bin/true"], cwd: null, env: {}, user: null } },
    });
    atEnd(t, () => checker.close());

    const observation = await runOnce(checker);

    assert.equal(summary(observation), "inconclusive/internal");
    assert.match(detail(observation), /defined: probe/);
  }
});

test("close() ends a running command", async (t) => {
  const dir = await temporary(t);
  const checker = script(t, `echo $$ > ${dir}/pid; exec sleep 600`);
  const observation = checker.run(new AbortController().signal);
  const pid = await pidFrom(join(dir, "pid"));

  checker.close();

  assert.equal((await observation).outcome, "failed");
  await until(async () => !(await isAlive(pid)), "the process is killed");
});

/** Schedules a script. Every copy of it appends "overlap" to the log if a process of another copy still runs. */
async function scheduleScript(t: TestContext, body: string) {
  const dir = await temporary(t);
  const text = `exec 9> ${dir}/lock; flock -n 9 || { echo overlap >> ${dir}/log; exit 0; }; echo start >> ${dir}/log; ${body}`;
  const results: string[] = [];
  const schedule = createSchedule({
    clock: systemClock,
    random: seededRandom(1),
    createCheck: createHealthCheck,
    execChecks: { probe: { command: ["/bin/sh", "-c", text], cwd: dir, env: {}, user: null } },
    hostLoadSource: null,
    onReports: (reports) =>
      results.push(...reports.filter(({ isDoubt }) => !isDoubt).map((each) => summary(each.observation))),
  });
  atEnd(t, () => schedule.close());
  const configWith = (timeoutMs: number) =>
    fakeCheckConfig({ type: "exec", options: { command: "probe" }, everyMs: 50, timeoutMs });
  const nodeWith = (timeoutMs: number) => fakeNode(`unix:${dir}/node`, { checks: [configWith(timeoutMs)] });
  const log = () =>
    tryOr(() => readFileSync(join(dir, "log"), "utf8"), "")
      .split("\n")
      .slice(0, -1);
  return { dir, schedule, results, configWith, nodeWith, log };
}

for (const [kind, body] of Object.entries({
  "ignores SIGTERM": "trap '' TERM; sleep 600",
  "exits with 0 on SIGTERM": "trap 'exit 0' TERM; sleep 600 & wait",
  "has a child in another process group": "timeout 600 sleep 600; true",
  "has a child in another session": `setsid sh -c "trap '' TERM; sleep 600" & wait`,
  "has a child that changes its session while it is stopped": `sh -c "trap 'exec setsid sleep 600' TERM; sleep 600 & wait" & wait`,
}))
  longTest(`a hanging script that ${kind} never overlaps itself, and never passes`, async (t) => {
    const { schedule, results, configWith, nodeWith, log } = await scheduleScript(t, body);

    schedule.assign([nodeWith(200)]);
    schedule.probe(nodeWith(200), 60_000);
    await until(() => log().length >= 2, "the script has started twice");
    // A reload, a reassignment and two runs on request.
    schedule.assign([nodeWith(220)]);
    const requested = await Promise.all([1, 2].map(() => schedule.runOnce(nodeWith(220), configWith(220))));
    schedule.assign([{ ...nodeWith(220), epoch: 99 }]);
    await until(() => log().length >= 5, "the script has started five times");

    assert.deepEqual(new Set(log()), new Set(["start"]));
    assert.deepEqual(new Set([...results, ...requested.map(summary)]), new Set(["failed/timedOut"]));
  });

test("a run on request shares the result of the scheduled run, and another node's script does not wait", async (t) => {
  const body = "while [ ! -e go ]; do sleep 0.01; done; exit 1";
  const { dir, schedule, configWith, nodeWith, log } = await scheduleScript(t, body);
  schedule.assign([nodeWith(60_000)]);
  await until(() => log().length === 1, "the script has started");

  const requested = schedule.runOnce(nodeWith(60_000), configWith(60_000));
  const other = await runOnce(script(t, "true"));
  writeFileSync(join(dir, "go"), "");

  assert.deepEqual([summary(await requested), summary(other)], ["degraded/exitCode", "passed"]);
  assert.ok(!log().includes("overlap"));
});
