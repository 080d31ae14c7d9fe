/** Kills the built duck-coordinator with SIGKILL while a trigger's command is running. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { identifyProcess } from "../../common/process/processes.js";
import { readRunNote } from "../../common/triggers/run-notes.js";
import type { RunNote } from "../../common/triggers/run-notes.js";
import { longTest } from "../support/effort.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import type { CoordinatorProgram } from "../support/coordinator-program.js";
import { until } from "../support/until.js";

const WAIT_MS = 30_000;

/** Starts a coordinator and waits until its trigger's command is running. */
async function startRun(t: TestContext, action: string) {
  const folder = temporaryFolder(t);
  const yaml = coordinatorYaml(
    `clusters: {web: {type: tcp, pass_without_checks: true, triggers: [{name: t, on: [nodes], do: [{type: shell, cwd: ${folder}, ${action}}]}]}}`,
  );
  const started = await startCoordinatorProgram(t, yaml, folder);
  await started.control.addNode({ node: { cluster: "web", addr: "10.0.0.1:80" } });
  const begun = (): readonly string[] => linesOf(join(folder, "begun"));
  const isNoted = (): boolean => notesIn(folder).some(({ group }) => group !== null);
  await until(() => begun().length > 0 && isNoted(), "the command begins", WAIT_MS);
  return { started, begun, folder, again: () => startCoordinatorProgram(t, yaml, folder) };
}

async function endedRun({ control }: CoordinatorProgram, catchUps = 0) {
  for (;;) {
    const { runs } = await control.listRuns({ cluster: "web" });
    const run = runs.at(-1);
    if (run?.outcome === "failed" || run?.outcome === "succeeded") {
      assert.equal(runs.length, 1 + catchUps);
      const { outcome, exitCode, attempts, outputTail, error } = run;
      return { outcome, exitCode, attempts, outputTail, error };
    }
  }
}

function linesOf(path: string): readonly string[] {
  try {
    return readFileSync(path, "utf8").split("\n").slice(0, -1);
  } catch {
    return [];
  }
}

function notesIn(folder: string): readonly RunNote[] {
  const notes = join(folder, "data", "runs");
  if (!existsSync(notes)) return [];
  return readdirSync(notes).flatMap((name) => readRunNote(join(notes, name)) ?? []);
}

longTest(
  "a command's process group is killed at its timeout, even if its coordinator was killed and never restarted",
  async (t) => {
    const { started, begun } = await startRun(
      t,
      `timeout: 2s, commands: ['trap "" TERM; sh -c ''trap "" TERM; while :; do sleep 0.1; done'' & echo $$ $! > begun; wait; wait']`,
    );
    const pids = (begun()[0] ?? "").split(" ").map(Number);
    assert.equal(pids.length, 2);

    await started.program.kill();

    assert.ok(
      pids.every((pid) => identifyProcess(pid) !== null),
      "they go on until their time limit",
    );
    await until(() => pids.every((pid) => identifyProcess(pid) === null), "both end", 15_000);
  },
);

longTest("a restarted coordinator waits for the running command and records its result", async (t) => {
  const { started, begun, again, folder } = await startRun(
    t,
    `timeout: 5m, commands: ['echo x >> begun; while [ ! -e go ]; do sleep 0.05; done; echo last words; exit 3']`,
  );

  await started.program.kill();
  const next = await again();
  const before = await next.control.listRuns({ cluster: "web" });
  await next.control.removeNode({ node: { cluster: "web", addr: "10.0.0.1:80" } });
  const { runs } = await next.control.listRuns({ cluster: "web" });
  writeFileSync(join(folder, "go"), "");
  await until(() => begun().length === 2, "the next run of the same trigger", WAIT_MS);
  const after = await next.control.listRuns({ cluster: "web" });

  assert.equal(before.runs[0]?.outcome, "started");
  assert.deepEqual(
    runs.map((run) => run.outcome),
    ["pending", "started"],
  );
  const first = after.runs.at(-1);
  assert.deepEqual(
    [first?.outcome, first?.exitCode, first?.outputTail, first?.attempts],
    ["failed", 3, "last words\n", 1],
  );
});

longTest(
  "a command that finished while the coordinator was down is recorded after the restart, and its note is removed",
  async (t) => {
    const { started, begun, again, folder } = await startRun(
      t,
      `commands: ['echo x >> begun; sleep 0.5; echo done']`,
    );
    const [note] = notesIn(folder);

    await started.program.kill();
    await until(
      () => identifyProcess(note?.keeper.pid ?? 0) === null,
      "the keeper has nothing left to do",
      WAIT_MS,
    );
    const run = await endedRun(await again());

    assert.deepEqual(run, {
      outcome: "succeeded",
      exitCode: 0,
      attempts: 1,
      outputTail: "done\n",
      error: "",
    });
    assert.equal(begun().length, 1);
    await until(() => notesIn(folder).length === 0, "its note is removed", WAIT_MS);
  },
);

longTest(
  "an interrupted run is retried only after its first command has exited, never concurrently",
  async (t) => {
    const { started, begun, again, folder } = await startRun(
      t,
      `retries: 1, commands: ['mkdir lock || echo overlap >> begun; echo x >> begun; test "$(wc -l < begun)" -ge 2 || { sleep 2; rmdir lock; exit 1; }']`,
    );

    await started.program.kill();
    const run = await endedRun(await again());

    assert.deepEqual(run, { outcome: "succeeded", exitCode: 0, attempts: 2, outputTail: "", error: "" });
    assert.deepEqual(begun(), ["x", "x"]);
    assert.ok(!linesOf(join(folder, "begun")).includes("overlap"));
  },
);

for (const retries of [0, 1]) {
  const title =
    retries === 0 ? "is failed and followed by a new run" : "is repeated once, as retries allow it";
  longTest(
    `a run whose coordinator and keeper were both killed ${title}, and its command is stopped`,
    async (t) => {
      const { started, begun, again, folder } = await startRun(
        t,
        `retries: ${retries}, commands: ['echo $$ >> begun; test "$(wc -l < begun)" -ge 2 || sleep 600']`,
      );
      const shell = Number(begun()[0]);
      const [note] = notesIn(folder);

      await started.program.kill();
      process.kill(note?.keeper.pid ?? 0, "SIGKILL");
      await until(() => identifyProcess(note?.keeper.pid ?? 0) === null, "the keeper is gone", WAIT_MS);
      assert.ok(identifyProcess(shell) !== null, "the command is still running");
      const run = await endedRun(await again(), 1 - retries);

      await until(() => identifyProcess(shell) === null, "the command has ended", WAIT_MS);
      assert.equal(run.attempts, retries + 1);
      assert.equal(run.outcome, retries === 0 ? "failed" : "succeeded");
      await until(() => begun().length === 2, "the retry or the catch-up run", WAIT_MS);
      if (retries === 0) assert.match(run.error, /was killed, so the command was stopped too/);
    },
  );
}

longTest("a run whose note is lost fails with an explanation", async (t) => {
  const { started, begun, again, folder } = await startRun(
    t,
    `commands: ['echo $$ >> begun; test "$(wc -l < begun)" -ge 2 || sleep 600']`,
  );
  const shell = Number(begun()[0]);
  t.after(() => identifyProcess(shell) !== null && process.kill(-shell, "SIGKILL"));

  await started.program.kill();
  rmSync(join(folder, "data", "runs"), { recursive: true });
  const run = await endedRun(await again(), 1);

  assert.equal(run.outcome, "failed");
  assert.match(run.error, /stopped before it could record the result/);
});

longTest("killing only the keeper fails the run and stops the command, and the next run works", async (t) => {
  const { started, begun, folder } = await startRun(
    t,
    `commands: ['echo $$ >> begun; test "$(wc -l < begun)" -ge 2 || sleep 600']`,
  );
  const shell = Number(begun()[0]);
  await until(() => (notesIn(folder)[0]?.group ?? null) !== null, "the command is noted", WAIT_MS);
  const [note] = notesIn(folder);

  process.kill(note?.keeper.pid ?? 0, "SIGKILL");
  const run = await endedRun(started, 1);
  await started.control.addNode({ node: { cluster: "web", addr: "10.0.0.2:80" } });
  await until(() => begun().length >= 2, "the next run", WAIT_MS);

  assert.equal(run.outcome, "failed");
  assert.match(run.error, /was killed, so the command was stopped too/);
  await until(() => identifyProcess(shell) === null, "the command is ended", WAIT_MS);
});
