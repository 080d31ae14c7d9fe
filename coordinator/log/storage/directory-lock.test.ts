import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { testProgram } from "../../../test/support/test-program.js";
import { lockDirectory } from "./directory-lock.js";

test("locking a locked directory fails with the holder's pid, and succeeds after the release", async (context) => {
  const directory = await temporaryDirectory(context);
  const lock = await lockDirectory(directory);

  await assert.rejects(lockDirectory(directory), {
    code: "LOG_LOCKED",
    message: new RegExp(`locked by process ${process.pid}$`),
  });
  await lock.release();
  await (await lockDirectory(directory)).release();

  assert.deepEqual(await readdir(directory), []);
});

test("a release on a failed disk does not throw", async (context) => {
  const directory = await temporaryDirectory(context);
  const lock = await lockDirectory(directory);
  // A directory can be neither read nor unlinked, even by root.
  await rm(join(directory, "LOCK"));
  await mkdir(join(directory, "LOCK"));

  await assert.doesNotReject(lock.release());
});

test("the lock of a process that was killed is taken over", async (context) => {
  const directory = await temporaryDirectory(context);
  const child = spawn(process.execPath, [...testProgram("directory-lock-program"), directory], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  await once(child.stdout, "data");
  const whileAlive = await lockDirectory(directory).catch((thrown: unknown) => thrown);

  child.kill("SIGKILL");
  await once(child, "exit");
  const lock = await lockDirectory(directory);

  assert.match(String(whileAlive), new RegExp(`locked by process ${child.pid}$`));
  await lock.release();
});

test("a later process with the same pid does not count as the holder", async (context) => {
  const directory = await temporaryDirectory(context);
  const mine = await lockDirectory(directory);
  const holder = JSON.parse(await readFile(join(directory, "LOCK"), "utf8")) as Record<string, unknown>;
  await mine.release();
  const older = { ...holder, startedAt: "1", nonce: "00000000-0000-4000-8000-000000000000" };
  await writeFile(join(directory, "LOCK"), JSON.stringify(older));

  const lock = await lockDirectory(directory);

  await lock.release();
});

test("only one of several concurrent attempts takes over a stale lock", async (context) => {
  const directory = await temporaryDirectory(context);
  const dead = {
    pid: 1,
    startedAt: "gone",
    bootId: "another",
    nonce: "00000000-0000-4000-8000-000000000001",
  };
  for (let round = 0; round < 20; round++) {
    await writeFile(join(directory, "LOCK"), JSON.stringify(dead));

    const outcomes = await Promise.allSettled(Array.from({ length: 8 }, () => lockDirectory(directory)));

    const won = outcomes.filter((outcome) => outcome.status === "fulfilled");
    assert.equal(won.length, 1);
    await won[0]?.value.release();
  }
});

test("a partly written lock file from a crash is taken over", async (context) => {
  const directory = await temporaryDirectory(context);
  await writeFile(join(directory, "LOCK"), '{"pid":12');

  const lock = await lockDirectory(directory);

  await lock.release();
});

async function temporaryDirectory(context: { after(callback: () => Promise<void>): void }): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), "duck-lock-"));
  context.after(() => rm(directory, { recursive: true, force: true }));
  return directory;
}
