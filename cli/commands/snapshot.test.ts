import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { lstatSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { formatAddress } from "../../common/model/address.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { runDuckctl } from "../../test/support/duckctl.js";
import { startFakeControl } from "../../test/support/fake-control.js";
import { listenForTest } from "../../test/support/listening.js";
import { runProgram } from "../../test/support/program.js";

test("snapshot save refuses to replace anything but a regular file, before contacting a coordinator", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "duck-snapshot-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const [pipe, link] = [join(folder, "pipe"), join(folder, "link")];
  execFileSync("mkfifo", [pipe]);
  symlinkSync("/nowhere/else", link);
  const save = (file: string) => runDuckctl(["-s", "127.0.0.1:1", "snapshot", "save", file]);

  for (const [file, what] of [
    [pipe, "a named pipe"],
    [link, 'a symbolic link to "/nowhere/else"'],
    ["/dev/null", "a device"],
  ] as const) {
    const { code, err } = await save(file);
    assert.equal(code, 2);
    assert.ok(err.includes(`Cannot write "${file}": it is ${what}, which a snapshot would replace`), err);
    assert.ok(!lstatSync(file).isFile());
  }
  assert.equal((await save(join(folder, "new"))).code, 4);
});

test("an interrupted snapshot save leaves no temporary file", async (t) => {
  const folder = await temporaryFolder(t);
  const silent = createServer((socket) => socket.resume());
  const address = formatAddress((await listenForTest(t, silent)).address);
  const save = runProgram("duckctl", ["-s", address, "snapshot", "save", join(folder, "saved")]);
  await once(silent, "connection");
  assert.equal(readdirSync(folder).length, 1);

  save.signal("SIGTERM");

  assert.deepEqual([await save.ended, readdirSync(folder)], [null, []]);
});

test("a write error names the snapshot's file, not the temporary one", async (t) => {
  // The name is valid, but too long for the suffix of the temporary file.
  const folder = await temporaryFolder(t);
  const file = join(folder, "x".repeat(250));

  const { code, err } = await runDuckctl(["-s", await startFakeControl(t, {}), "snapshot", "save", file]);

  assert.equal(code, 1);
  assert.ok(err.includes(`Cannot write "${file}": `) && !err.includes(".tmp"), err);
  assert.deepEqual(readdirSync(folder), []);
});
