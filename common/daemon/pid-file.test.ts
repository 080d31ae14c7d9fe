import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import fs, {
  chownSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { longTest } from "../../test/support/effort.js";
import { testProgram } from "../../test/support/test-program.js";
import { claimPidFile, readPidFile } from "./pid-file.js";
import { identifyProcess, isRunning } from "../process/processes.js";
import { stopDaemon } from "./stop.js";

function temporaryPidFile(context: TestContext): { readonly directory: string; readonly path: string } {
  const directory = mkdtempSync(join(tmpdir(), "duck-pid-"));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  return { directory, path: join(directory, "duck.pid") };
}

function deadPid(): number {
  return spawnSync("true").pid;
}

test("a pid file identifies its process by pid, start time and boot id, and removing it is idempotent", (context) => {
  const { path, directory } = temporaryPidFile(context);

  const file = claimPidFile(path, "duck-test");

  assert.deepEqual(readPidFile(path), identifyProcess(process.pid));
  assert.match(readFileSync(path, "utf8"), new RegExp(`^${process.pid} \\d+ [0-9a-f-]{36}\\n$`));
  file.remove();
  file.remove();
  assert.deepEqual(readdirSync(directory), []);
});

test("a running process keeps its pid file", (context) => {
  const { path } = temporaryPidFile(context);
  const other = spawn("sleep", ["60"]);
  context.after(() => other.kill());
  claimPidFile(path, "duck-test", other.pid);

  assert.throws(() => claimPidFile(path, "duck-test"), {
    code: "ALREADY_RUNNING",
    hint: "Stop it first: duck-test stop",
  });
  assert.equal(readPidFile(path)?.pid, other.pid);
});

test("a pid file with a dead pid, a reused pid or invalid content is replaced", (context) => {
  const { path, directory } = temporaryPidFile(context);
  const own = identifyProcess(process.pid);
  for (const stale of [
    `${deadPid()} 1 x\n`,
    `${process.ppid} 1 ${own?.boot}\n`,
    "",
    "nonsense\n",
    `${deadPid()}\n`,
  ]) {
    writeFileSync(path, stale);

    const file = claimPidFile(path, "duck-test");

    assert.deepEqual(readPidFile(path), own, JSON.stringify(stale));
    file.remove();
  }
  assert.deepEqual(readdirSync(directory), []);
});

longTest("only one of many concurrent processes claims a stale pid file", async (context) => {
  const { path } = temporaryPidFile(context);
  writeFileSync(path, `${deadPid()} 1 a\n`);
  // A lock left by a process that was killed while it replaced the file.
  writeFileSync(`${path}.lock`, `${deadPid()} 1 a\n`);
  const starters = Array.from({ length: 6 }, () => {
    const child = spawn(process.execPath, [...testProgram("pid-file-program"), path]);
    context.after(() => child.kill("SIGKILL"));
    const output = { text: "" };
    child.stdout.on("data", (chunk: Buffer) => (output.text += chunk.toString()));
    const waitForOutput = (pattern: RegExp) =>
      new Promise<string>((resolve, reject) => {
        const check = () => pattern.test(output.text) && resolve(output.text);
        child.stdout.on("data", check);
        child.on("exit", () =>
          pattern.test(output.text) ? resolve(output.text) : reject(new Error(output.text)),
        );
        check();
      });
    return { child, heard: waitForOutput };
  });
  await Promise.all(starters.map(({ heard: waitForOutput }) => waitForOutput(/ready/)));

  for (const { child } of starters) child.stdin.write("go\n");
  const results = await Promise.all(
    starters.map(({ heard: waitForOutput }) => waitForOutput(/won|ALREADY_RUNNING/)),
  );

  assert.equal(results.filter((text) => text.includes("won")).length, 1, results.join("|"));
});

test("only one process wins when others try just before and just after a stale file is replaced", (context) => {
  const { path } = temporaryPidFile(context);
  writeFileSync(path, `${deadPid()} 1 a\n`);
  const alive = spawn("sleep", ["60"]);
  context.after(() => alive.kill());
  const args = [...testProgram("pid-file-program"), path, String(alive.pid)];
  const outcomes: string[] = [];
  const claimInSubprocess = (): void => {
    const { stdout } = spawnSync(process.execPath, args, { input: "go" });
    outcomes.push(stdout.toString().replace("ready ", ""));
  };
  const { renameSync } = fs;
  const rename = context.mock.method(fs, "renameSync", (from: string, to: string) => {
    claimInSubprocess();
    renameSync(from, to);
    claimInSubprocess();
  });
  syncBuiltinESMExports();
  context.after(() => {
    rename.mock.restore();
    syncBuiltinESMExports();
  });

  try {
    claimPidFile(path, "duck-test");
    outcomes.push("won");
  } catch (thrown) {
    outcomes.push(String(thrown));
  }

  assert.equal(outcomes.filter((outcome) => outcome === "won").length, 1, outcomes.join("|"));
  assert.equal(outcomes.length, 3, outcomes.join("|"));
});

test("stop removes a stale pid file and sends no signal", async (context) => {
  const { path } = temporaryPidFile(context);
  const bystander = spawn("sleep", ["60"]);
  context.after(() => bystander.kill());
  const identity = identifyProcess(bystander.pid ?? 0);
  assert.ok(identity !== null);
  // The pid has been reused by a process with a different start time.
  writeFileSync(path, `${identity.pid} ${Number(identity.start) - 1} ${identity.boot}\n`);

  const outcome = await stopDaemon({ program: "duck-test", pidFile: path, timeoutMs: 1_000 });

  assert.deepEqual(outcome, { kind: "notRunning", wasStale: true });
  assert.equal(existsSync(path), false);
  assert.equal(isRunning(identity), true);
  assert.deepEqual(await stopDaemon({ program: "duck-test", pidFile: path, timeoutMs: 1_000 }), {
    kind: "notRunning",
    wasStale: false,
  });
});

test("stop sends no signal if the pid file and the process belong to different users", async (context) => {
  if (process.getuid?.() !== 0) return context.skip("only root can give a file away");
  const { path } = temporaryPidFile(context);
  const victim = spawn("sleep", ["60"]);
  context.after(() => victim.kill());
  claimPidFile(path, "duck-test", victim.pid);
  chownSync(path, 65_534, 65_534);
  const request = { program: "duck-test", pidFile: path, timeoutMs: 1_000 };

  await assert.rejects(stopDaemon(request), {
    message: /belongs to user 65534, but process \d+ belongs to user 0/,
  });
  // A file in another format is ignored.
  writeFileSync(path, `${victim.pid}\n`);
  assert.deepEqual(await stopDaemon(request), { kind: "notRunning", wasStale: false });

  assert.ok(identifyProcess(victim.pid ?? 0) !== null);
});

test("a directory that cannot be created fails with DISK_FAILED", (context) => {
  const { path } = temporaryPidFile(context);
  writeFileSync(path, "a file, where a directory would have to be");

  assert.throws(() => claimPidFile(join(path, "run", "duck.pid"), "duck-test"), { code: "DISK_FAILED" });
});
