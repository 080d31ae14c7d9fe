import assert from "node:assert/strict";
import fsPromises, { readFile, readdir, rm, writeFile } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { joinTexts, splitTexts } from "../../../../common/model/file-texts.js";
import { atEnd, temporaryFolder } from "../../../../test/support/at-end.js";
import { longTest } from "../../../../test/support/effort.js";
import { proxyTarget } from "../../../../test/support/haproxy-views.js";
import { SmallDisk } from "../../../../test/support/small-disk.js";
import { pathMismatchOf } from "./managed-files.js";
import { severalFiles } from "./several-files.js";

async function open(t: TestContext, folder?: string) {
  const place = folder ?? (await temporaryFolder(t));
  const paths = { a: join(place, "a"), b: join(place, "b"), c: join(place, "c") };
  const files = severalFiles(paths, join(place, "state", "app"));
  return {
    folder: place,
    files,
    texts: async () => splitTexts((await files.read([])) ?? "{}"),
    left: async () =>
      (await readdir(place, { recursive: true })).filter((name) => name.includes("clusterduck")),
  };
}

test("several files are staged by name in one folder for validation, and then replaced together", async (t) => {
  const { folder, files, texts, left } = await open(t);
  await writeFile(join(folder, "a"), "same");
  await writeFile(join(folder, "b"), "old");

  const staged = await files.stage(joinTexts({ a: "same", b: "new", c: "more" }), 0o644);
  const stagedTexts = await Promise.all(
    ["a", "b", "c"].map((name) => readFile(join(staged.temporaryPath, name), "utf8")),
  );
  assert.deepEqual(stagedTexts, ["same", "new", "more"]);
  assert.deepEqual(await texts(), { a: "same", b: "old", c: null });
  await staged.commit();

  assert.deepEqual(await texts(), { a: "same", b: "new", c: "more" });
  assert.deepEqual(await left(), []);
});

test("restoring the previous state also deletes new files, and leaves unrelated files alone", async (t) => {
  const { folder, files, texts } = await open(t);
  await writeFile(join(folder, "a"), "old");
  const before = await files.read(["a", "b"]);
  assert.ok(before);
  await (await files.stage(joinTexts({ a: "new", b: "new" }), 0o644)).commit();
  await writeFile(join(folder, "c"), "a person's");

  await (await files.stage(before, 0o644)).commit();

  assert.deepEqual(await texts(), { a: "old", b: null, c: "a person's" });
});

test("if one file cannot be replaced, the files replaced before it are restored", async (t) => {
  const { folder, files, texts, left } = await open(t);
  await writeFile(join(folder, "a"), "old");
  await writeFile(join(folder, "b"), "old");
  const staged = await files.stage(joinTexts({ a: "new", b: "new", c: "new" }), 0o644);
  await rm(join(folder, ".b.clusterduck-new"));

  await assert.rejects(staged.commit(), { code: "DISK_FAILED", message: /Cannot write ".*b"/ });

  assert.deepEqual(await texts(), { a: "old", b: "old", c: null });
  assert.deepEqual(await left(), []);
});

test("a full disk at any step leaves the old files in place", async (t) => {
  if (process.getuid?.() !== 0) {
    t.skip("to mount a file system needs root");
    return;
  }
  const disk = new SmallDisk(await temporaryFolder(t), 1);
  disk.mount();
  atEnd(t, () => disk.unmount());
  const { folder, files, texts } = await open(t, disk.path);
  await (await files.stage(joinTexts({ a: "old", b: "old", c: "old" }), 0o644)).commit();
  const wanted = joinTexts({ a: "new", b: "n".repeat(9_000), c: "n".repeat(9_000) });
  let refusals = 0;

  // Each round frees one more page, so the failure moves from the first file to the journal.
  for (let pages = 0; ; pages++) {
    await writeFile(join(folder, "room"), "x".repeat(4_096 * pages));
    disk.fill();
    await rm(join(folder, "room"));
    const outcome = await files
      .stage(wanted, 0o644)
      .then((staged) => staged.commit())
      .then(
        () => null,
        (thrown: unknown) => String(thrown),
      );
    disk.free();
    if (outcome === null) break;
    refusals++;
    assert.match(outcome, /ENOSPC.*free up disk space/);
    assert.deepEqual(await texts(), { a: "old", b: "old", c: "old" });
  }

  assert.ok(refusals >= 5, `${refusals}`);
  assert.equal(await files.read([]), wanted);
});

longTest("after a crash at any step, all files belong to the same generation", async (t) => {
  const { folder, files, texts } = await open(t);
  const [old, wanted] = [joinTexts({ a: "old", b: "old" }), joinTexts({ a: "new", b: "new", c: "new" })];
  const seen = { old: 0, mixed: 0, new: 0 };

  for (let step = 1; seen.new === 0; step++) {
    await rm(join(folder, "c"), { force: true });
    await (await files.stage(old, 0o644)).commit();
    const crash = crashAtStep(t, step);
    const replacing = files.stage(wanted, 0o644).then((staged) => staged.commit());
    const hasCrashed = await Promise.race([crash.ended, replacing.then(() => false)]);
    crash.restore();
    const onDisk = await Promise.all(["a", "b"].map((name) => readFile(join(folder, name), "utf8")));
    if (new Set(onDisk).size > 1) seen.mixed++;

    const after = await texts();
    if (hasCrashed && after["a"] === "old")
      assert.deepEqual(after, { a: "old", b: "old", c: null }, `step ${step}`);
    else assert.deepEqual(after, { a: "new", b: "new", c: "new" }, `step ${step}`);
    if (hasCrashed) seen.old++;
    else seen.new++;
  }

  assert.ok(seen.old > 20 && seen.mixed > 1, JSON.stringify(seen));
});

/** Simulates `kill -9` before the nth disk operation: that operation and all later ones never run. */
function crashAtStep(
  t: TestContext,
  last: number,
): { readonly ended: Promise<true>; readonly restore: () => void } {
  let step = 0;
  let resolve: (value: true) => void = () => undefined;
  const ended = new Promise<true>((settle) => (resolve = settle));
  for (const name of ["link", "mkdir", "open", "rename", "rm", "symlink", "unlink"] as const) {
    const original = fsPromises[name] as (...args: unknown[]) => Promise<unknown>;
    t.mock.method(fsPromises, name, (...args: unknown[]) => {
      if (++step < last) return original(...args);
      resolve(true);
      return new Promise(() => undefined);
    });
  }
  syncBuiltinESMExports();
  const restore = (): void => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  };
  return { ended, restore };
}

test("without hard links, a failed replacement is restored from synced copies with the same owner and mode", async (t) => {
  const { folder, files, texts, left } = await open(t);
  await writeFile(join(folder, "a"), "old", { mode: 0o600 });
  const original = await fsPromises.open(join(folder, "a"));
  atEnd(t, () => original.close());
  if (process.getuid?.() === 0) await original.chown(1234, 1234);
  const { uid, gid, mode } = await original.stat();
  const synced = new Set<number>();
  t.mock.method(Object.getPrototypeOf(original) as FileHandle, "sync", async function (this: FileHandle) {
    synced.add((await this.stat()).ino);
  });
  const staged = await files.stage(joinTexts({ a: "new", b: "new" }), 0o644);
  await rm(join(folder, ".b.clusterduck-new"));

  // The copy may reuse the inode of the deleted file.
  synced.clear();
  await whileFailing(t, "link", join(folder, "a"), () =>
    assert.rejects(staged.commit(), { code: "DISK_FAILED", message: /Cannot write ".*b"/ }),
  );

  assert.deepEqual(await texts(), { a: "old", b: null, c: null });
  const copy = await fsPromises.stat(join(folder, "a"));
  assert.deepEqual([copy.uid, copy.gid, copy.mode, synced.has(copy.ino)], [uid, gid, mode, true]);
  assert.deepEqual(await left(), []);
});

test("a failed rollback is reported, and the next read completes it", async (t) => {
  const { folder, files, texts, left } = await open(t);
  await writeFile(join(folder, "a"), "old");
  const staged = await files.stage(joinTexts({ a: "new", b: "new" }), 0o644);
  await rm(join(folder, ".b.clusterduck-new"));

  await whileFailing(t, "rename", join(folder, ".a.clusterduck-old"), () =>
    assert.rejects(staged.commit(), { code: "DISK_FAILED", message: /also failed and will be retried/ }),
  );

  assert.equal(await readFile(join(folder, "a"), "utf8"), "new");
  assert.deepEqual(await texts(), { a: "old", b: null, c: null });
  assert.deepEqual(await left(), []);
});

test("rendered files that do not match the configured paths are named", () => {
  const target = proxyTarget({ path: "/a", files: { a: "/a", b: "/b" } });
  const named = (...names: readonly string[]) => names.map((name) => ({ name, text: "" }));

  assert.equal(pathMismatchOf(named("a", "b"), target), null);
  assert.equal(pathMismatchOf(named("a", "c", "d"), target), '"path" has no entry for "c", "d"');
  assert.match(pathMismatchOf([{ text: "" }], target) ?? "", /one unnamed file, but "path" lists "a", "b"$/);
});

/** Runs `action` while `method` fails for the source `path`. */
async function whileFailing(
  t: TestContext,
  method: "link" | "rename",
  path: string,
  action: () => Promise<void>,
): Promise<void> {
  const original = fsPromises[method];
  const failing: typeof original = (from, to) =>
    from === path ? Promise.reject(new Error("I/O error")) : original(from, to);
  const { mock } = t.mock.method(fsPromises, method, failing);
  syncBuiltinESMExports();
  try {
    await action();
  } finally {
    mock.restore();
    syncBuiltinESMExports();
  }
}
