import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { chmod, lstat, readFile, readdir, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd, temporaryFolder } from "../../../../test/support/at-end.js";
import { needProgram } from "../../../../test/support/needs.js";
import { decodeFile } from "./file-bytes.js";
import { readOrNull, stageFile } from "./replace-file.js";

test("the old file stays until the commit, and its mode stays after it", async (t) => {
  const dir = await temporaryFolder(t);
  const path = join(dir, "x.cfg");
  await writeFile(path, "old");
  await chmod(path, 0o604);

  const staged = await stageFile(path, "new", 0o640);
  assert.equal(await readFile(path, "utf8"), "old");
  assert.equal(await readFile(staged.temporaryPath, "utf8"), "new");
  await staged.commit();

  assert.equal(await readFile(path, "utf8"), "new");
  assert.equal((await stat(path)).mode & 0o7777, 0o604);
  assert.deepEqual(await readdir(dir), ["x.cfg"]);
});

const aclOf = (path: string): string => execFileSync("getfacl", ["-cnp", path], { encoding: "utf8" });

test("a replaced file keeps its ACL and extended attributes, and gets nothing from its directory's default ACL", async (t) => {
  needProgram("acl");
  needProgram("attr");
  const dir = await temporaryFolder(t);
  const [shared, plain] = [join(dir, "shared.cfg"), join(dir, "plain.cfg")];
  for (const path of [shared, plain]) await writeFile(path, "old", { mode: 0o640 });
  if (spawnSync("setfattr", ["-n", "user.origin", "-v", "ansible", shared]).status !== 0) {
    t.skip("the temporary directory does not support extended attributes");
    return;
  }
  const [uid, gid] = [process.getuid?.(), process.getgid?.()];
  // An ordinary user's namespace maps only that user's IDs.
  const [user, group, defaultUser] = uid === 0 ? [4711, 4712, 4713] : [uid, gid, uid];
  execFileSync("setfacl", ["-m", `u::r,u:${user}:rw,g::-,g:${group}:r`, shared]);
  execFileSync("setfacl", ["-d", "-m", `u:${defaultUser}:rw`, dir]);
  const before = [shared, plain].map(aclOf);

  for (const path of [shared, plain]) {
    const staged = await stageFile(path, "new", 0o600);
    await staged.commit();
    assert.deepEqual(staged.warnings, []);
  }

  assert.deepEqual([shared, plain].map(aclOf), before);
  assert.equal(
    execFileSync("getfattr", ["--absolute-names", "--only-values", "-n", "user.origin", shared]).toString(),
    "ansible",
  );
  assert.equal(await readFile(shared, "utf8"), "new");
});

test("discarding a staged file leaves no temporary file, including one left by a crash", async (t) => {
  const dir = await temporaryFolder(t);
  const path = join(dir, "x.cfg");

  await stageFile(path, "crashed", 0o640);
  const staged = await stageFile(path, "again", 0o640);
  await staged.discard();

  assert.deepEqual(await readdir(dir), []);
});

test("a symbolic link at the temporary path is not followed", async (t) => {
  const dir = await temporaryFolder(t);
  const other = join(dir, "other");
  await writeFile(other, "kept");
  await symlink(other, join(dir, ".x.cfg.clusterduck-new"));

  await (await stageFile(join(dir, "x.cfg"), "new", 0o640)).discard();

  assert.equal(await readFile(other, "utf8"), "kept");
  assert.deepEqual(await readdir(dir), ["other"]);
});

test("a symbolic link stays and its target is replaced", async (t) => {
  const dir = await temporaryFolder(t);
  await writeFile(join(dir, "real.cfg"), "old");
  await symlink("real.cfg", join(dir, "link.cfg"));

  await (await stageFile(join(dir, "link.cfg"), "new", 0o640)).commit();

  assert.equal((await lstat(join(dir, "link.cfg"))).isSymbolicLink(), true);
  assert.equal(await readFile(join(dir, "real.cfg"), "utf8"), "new");
});

test("a dangling symbolic link is kept, and its target is created", async (t) => {
  const dir = await temporaryFolder(t);
  await symlink("real.cfg", join(dir, "link.cfg"));

  await (await stageFile(join(dir, "link.cfg"), "new", 0o640)).commit();

  assert.equal((await lstat(join(dir, "link.cfg"))).isSymbolicLink(), true);
  assert.equal(await readFile(join(dir, "real.cfg"), "utf8"), "new");
});

test("a pipe is refused instead of being read forever, and a symbolic link loop is reported", async (t) => {
  const dir = await temporaryFolder(t);
  execFileSync("mkfifo", [join(dir, "pipe")]);
  await symlink("loop", join(dir, "loop"));

  await assert.rejects(readOrNull(join(dir, "pipe")), /pipe": it is not a regular file; remove it/);
  await assert.rejects(readOrNull(join(dir, "loop")), /the symbolic link forms a loop/);
});

test("read and write errors name the path and suggest a fix", async (t) => {
  const dir = await temporaryFolder(t);

  await assert.rejects(stageFile(join(dir, "missing", "x.cfg"), "new", 0o640), {
    code: "DISK_FAILED",
    message: /Cannot write ".*x\.cfg": ENOENT.*; create the directory ".*missing", or change the path/,
  });
  await assert.rejects(readOrNull(dir), {
    code: "DISK_FAILED",
    message: /Cannot read ".*": EISDIR.*; the path is a directory, give the path of a file/,
  });
});

test("a bind-mounted file is written in place", async (t) => {
  if (process.getuid?.() !== 0) {
    t.skip("to mount a file needs root");
    return;
  }
  const dir = await temporaryFolder(t);
  const [path, mounted] = [join(dir, "x.cfg"), join(dir, "from-outside.cfg")];
  await writeFile(path, "");
  await writeFile(mounted, "a longer old text");
  execFileSync("mount", ["--bind", mounted, path]);
  atEnd(t, () => execFileSync("umount", [path]));

  await (await stageFile(path, decodeFile(Buffer.from("né", "latin1")), 0o640)).commit();

  assert.deepEqual([await readFile(path, "latin1"), await readFile(mounted, "latin1")], ["né", "né"]);
  assert.deepEqual((await readdir(dir)).sort(), ["from-outside.cfg", "x.cfg"]);
});
