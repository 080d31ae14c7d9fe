import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { endProcessesOf, processesOf, RUN_VARIABLE } from "./processes.js";

test("endProcessesOf() kills a descendant that lacks the mark", async () => {
  const run = `unmarked-${process.pid}`;
  const parent = spawn("sh", ["-c", `env -i sleep 600 & echo $!; wait`], {
    env: { PATH: process.env["PATH"], [RUN_VARIABLE]: run },
    stdio: ["ignore", "pipe", "ignore"],
  });
  const [line] = (await once(parent.stdout, "data")) as [Buffer];
  const child = Number(line.toString());
  const before = processesOf(run);

  await endProcessesOf(run);

  assert.ok(before.includes(child), "it was found as a child");
  assert.ok(hasEnded(child), "it runs on");
});

/** A zombie counts as exited, because the process that adopts an orphan may be slow to reap it. */
function hasEnded(pid: number): boolean {
  if (!existsSync(`/proc/${pid}/stat`)) return true;
  return / Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
}

test("endProcessesOf() kills a process without the mark in the run's folder, and none beside that folder", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "processes-"));
  const folders = [folder, await mkdtemp(folder)];
  const [inside, beside] = folders.map((cwd) => spawn("sleep", ["600"], { cwd }));
  t.after(() => {
    for (const each of [inside, beside]) each.kill();
    return Promise.all(folders.map((each) => rm(each, { recursive: true })));
  });
  const exits = [inside, beside].map((each) => once(each, "exit"));

  await endProcessesOf(folder, folder);
  for (const each of [inside, beside]) each.kill("SIGTERM");

  assert.deepEqual(await Promise.all(exits), [
    [null, "SIGKILL"],
    [null, "SIGTERM"],
  ]);
});
