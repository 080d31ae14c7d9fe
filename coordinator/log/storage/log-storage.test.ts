import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { longTest } from "../../../test/support/effort.js";
import { SimulatedDisk } from "../../../test/support/simulated-disk.js";
import { concatPieces } from "../../../test/support/snapshots.js";
import { until } from "../../../test/support/until.js";
import type { RaftEntry, HardState } from "../raft/entry.js";
import type { LogSnapshot } from "../replicated-log.js";
import { createAtomically } from "./disk.js";
import { encodeFrame } from "./frame.js";
import { encodeRecord } from "./record.js";
import { LogStorage } from "./log-storage.js";
import type { LogStorageOptions } from "./log-storage.js";
import { encodeSnapshot } from "./snapshot-file.js";
import { restoreSnapshot } from "./restore-snapshot.js";
import { verifyLog } from "./verify.js";

const MEMBERS = [{ id: "c1", role: "voter", address: "" }] as const;

test("a log of another tier, of a newer format, or with only its snapshot left does not open", async () => {
  const disk = newDisk();
  const storage = await openOn(disk, { clusterId: "one" });
  await storage.append({ entries: [entry(1)] });
  await storage.saveSnapshot(snapshot(1), MEMBERS);
  await assert.rejects(storage.saveSnapshot(snapshot(1), MEMBERS), { code: "CONFLICT" });
  await storage.close();
  const header = { version: 99, memberId: "c1", clusterId: "one", sequence: 1, firstIndex: 1 };
  const { bytes } = encodeFrame([encodeRecord({ kind: "header", header })], 0);

  await assert.rejects(openOn(disk, { clusterId: "two" }), /belongs to coordinator tier one, not to two/);
  await createAtomically(disk.attach(), firstSegment(disk), (file) => file.write(bytes, 0));
  await assert.rejects(openOn(disk), { code: "VERSION_UNSUPPORTED", message: /has format 99/ });
  await disk.attach().remove(firstSegment(disk));
  await assert.rejects(openOn(disk), { code: "LOG_CORRUPT", message: /a snapshot, but no log segment/ });
});

test("a snapshot is streamed to disk, and a failing source leaves no file and a usable log", async () => {
  const disk = new SimulatedDisk({ random: seededRandom(1) });
  const storage = await openOn(disk);
  await storage.append({ entries: [entry(1)] });
  const before = disk.usedBytes();
  function* data(): Generator<Uint8Array> {
    yield new Uint8Array(5_000);
    throw new Error(disk.usedBytes() - before > 5_000 ? "the sender is gone" : "it is held in memory");
  }

  await assert.rejects(storage.saveSnapshot({ ...snapshot(1), data: data() }, MEMBERS), /the sender is gone/);

  assert.equal(disk.usedBytes(), before);
  await storage.saveSnapshot(snapshot(1), MEMBERS);
});

test("appended entries survive reopening", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);

  await storage.append({ entries: [entry(1), entry(2)], hardState: { term: 1, vote: "c1", commit: 0 } });
  await storage.append({ truncateAfter: 1, entries: [entry(2, 2), entry(3, 2)] });
  await storage.close();
  const again = await openOn(disk);

  assert.deepEqual(indexesAndTerms(again), ["1/1", "2/2", "3/2"]);
  assert.deepEqual(again.hardState, { term: 1, vote: "c1", commit: 0 });
  assert.deepEqual(again.entry(3)?.payload, entry(3, 2).payload);
  assert.equal(again.termAt(0), 0);
  assert.equal(again.termAt(4), null);
});

test("the hard state survives the deletion of the segment it was written to", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  await storage.append({ entries: [], hardState: { term: 7, vote: "c2", commit: 3 } });
  for (let index = 1; index <= 60; index++) await storage.append({ entries: [entry(index)] });
  await storage.saveSnapshot(snapshot(40), MEMBERS);
  await storage.saveSnapshot(snapshot(55), MEMBERS);
  await storage.close();

  const again = await openOn(disk);

  assert.ok(!segments(disk).includes("0000000001-0000000000000001.wal"), "the first segment is gone");
  assert.deepEqual(again.hardState, { term: 7, vote: "c2", commit: 3 });
  assert.deepEqual(again.base, { index: 55, term: 1 });
  assert.equal(again.last.index, 60);
});

test("recovery discards a torn write, and appends continue after the last complete frame", async () => {
  for (let seed = 1; seed <= 50; seed++) {
    const disk = newDisk(seed);
    const storage = await openOn(disk);
    await storage.append({ entries: [entry(1)] });
    disk.holdSyncs();
    void storage.append({ entries: [entry(2, 1, 3000)] });
    await until(() => disk.heldSyncCount() === 1, "a write is held");

    disk.crash();
    disk.releaseSyncs();
    const again = await openOn(disk);

    assert.ok([1, 2].includes(again.last.index), `seed ${seed}: ends with ${again.last.index}`);
    await again.append({ entries: [entry(again.last.index + 1)] });
    const lastIndex = again.last.index;
    await again.close();
    assert.equal((await openOn(disk)).last.index, lastIndex, `seed ${seed}`);
  }
});

longTest("a flipped bit in synced data is reported as corruption, with file and offset", async () => {
  const reference = newDisk();
  const storage = await openOn(reference);
  for (let index = 1; index <= 3; index++) await storage.append({ entries: [entry(index, 1, 600)] });
  await storage.close();
  const used = (await verifyLog("/log", reference.attach())).segments[0]?.usedBytes ?? 0;
  assert.ok(used > 1800);

  for (let offset = 0; offset < used; offset += 3) {
    const disk = newDisk();
    const copy = await openOn(disk);
    for (let index = 1; index <= 3; index++) await copy.append({ entries: [entry(index, 1, 600)] });
    await copy.close();
    disk.flipBit(firstSegment(disk), offset, 1 << (offset % 8));

    const error = await failureOf(openOn(disk));

    assert.equal(error.code, "LOG_CORRUPT", `offset ${offset}: ${error.message}`);
    assert.match(error.message, /at offset \d+ of ".*0000000001-.*\.wal": found ./);
    assert.match(error.hint ?? "", /snapshot restore/);
  }
});

test("a zeroed sector in synced data is corruption, not a torn write", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  for (let index = 1; index <= 5; index++) await storage.append({ entries: [entry(index, 1, 1200)] });
  await storage.close();
  disk.overwrite(firstSegment(disk), 1536, new Uint8Array(512));

  const error = await failureOf(openOn(disk));
  const report = await verifyLog("/log", disk.attach());

  assert.equal(error.code, "LOG_CORRUPT");
  assert.match(error.message, /followed by another record/);
  assert.equal(report.damages.length, 1);
});

test("a missing segment is reported as corruption", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  for (let index = 1; index <= 60; index++) await storage.append({ entries: [entry(index)] });
  await storage.close();
  const all = segments(disk);
  assert.ok(all.length >= 3);

  disk.removeFile(`/log/${all[1] ?? ""}`);
  const error = await failureOf(openOn(disk));

  assert.equal(error.code, "LOG_CORRUPT");
  assert.match(error.message, /missing/);
});

test("after a failed sync all writes fail, and acknowledged entries survive a restart", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  await storage.append({ entries: [entry(1)] });
  disk.failNext("sync", "DISK_FAILED");

  const first = await failureOf(storage.append({ entries: [entry(2)] }));
  const second = await failureOf(storage.append({ entries: [entry(2)] }));

  assert.equal(first.code, "DISK_FAILED");
  assert.equal(second.code, "DISK_FAILED");
  assert.match(second.message, /after an earlier failure/);
  disk.crash();
  const again = await openOn(disk);
  assert.ok(again.last.index >= 1);
});

test("on a full disk, appends that need a new segment fail until space is freed", async () => {
  const disk = newDisk();
  const storage = await openOn(disk, { reserveBytes: 10_000 });
  disk.capacityBytes = disk.usedBytes() + SEGMENT_BYTES;
  let index = 0;
  let error: ClusterduckError | null = null;
  while (error === null) {
    error = await storage.append({ entries: [entry(index + 1)] }).then(
      () => {
        index++;
        return null;
      },
      (thrown: unknown) => thrown as ClusterduckError,
    );
  }

  assert.equal(error.code, "DISK_FULL");
  assert.match(error.message, /free, [\d.]+ \w+ needed/);
  assert.equal((await failureOf(storage.append({ entries: [entry(index + 1)] }))).code, "DISK_FULL");
  disk.capacityBytes += 20_000;
  await storage.append({ entries: [entry(index + 1)] });
  await storage.close();
  assert.equal((await openOn(disk)).last.index, index + 1);
});

test("whenever the disk fills up, the log still has room for a small entry", async () => {
  for (let count = 1; count <= 60; count++) {
    const disk = newDisk();
    const storage = await openOn(disk);
    for (let index = 1; index <= count; index++) await storage.append({ entries: [entry(index)] });

    disk.capacityBytes = disk.usedBytes();

    await assert.doesNotReject(storage.append({ entries: [entry(count + 1)] }));
  }
});

test("the log can be reopened after the disk fills up during a write", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  await storage.append({ entries: [entry(1)] });
  disk.failNext("write", "DISK_FULL");

  assert.equal((await failureOf(storage.append({ entries: [entry(2)] }))).code, "DISK_FULL");
  await storage.append({ entries: [entry(2, 1, 10)] });
  await storage.close();

  assert.equal((await openOn(disk)).last.index, 2);
});

test("a snapshot that fails on a full disk leaves the log unchanged", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  await storage.append({ entries: [entry(1), entry(2)] });
  disk.capacityBytes = disk.usedBytes() + 100;

  const error = await failureOf(storage.saveSnapshot(snapshot(2, 5000), MEMBERS));
  disk.capacityBytes = Number.POSITIVE_INFINITY;
  await storage.append({ entries: [entry(3)] });

  assert.equal(error.code, "DISK_FULL");
  assert.deepEqual(
    disk.paths().filter((path) => path.endsWith(".tmp")),
    [],
  );
  assert.equal(storage.base.index, 0);
});

test("two snapshots are kept, with the log after the older one", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  for (let index = 1; index <= 90; index++) {
    await storage.append({ entries: [entry(index)] });
    if (index % 30 === 0) await storage.saveSnapshot(snapshot(index), MEMBERS);
  }
  await storage.close();

  const report = await verifyLog("/log", disk.attach());

  assert.deepEqual(
    report.snapshots.map((each) => each.last.index),
    [60, 90],
  );
  assert.ok((report.segments[0]?.firstIndex ?? 0) <= 61);
  assert.deepEqual(report.damages, []);
});

test("a damaged latest snapshot prevents opening, and removing it loses no data", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  for (let index = 1; index <= 110; index++) {
    await storage.append({ entries: [entry(index)] });
    if (index % 50 === 0) await storage.saveSnapshot(snapshot(index), MEMBERS);
  }
  await storage.close();
  const newest = "/log/snapshot-0000000000000100-1.snap";
  disk.flipBit(newest, disk.bytesOf(newest).length - 30);

  const error = await failureOf(openOn(disk));
  disk.removeFile(newest);
  const again = await openOn(disk);

  assert.equal(error.code, "LOG_CORRUPT");
  assert.match(error.message, /snapshot-0000000000000100-1\.snap" is damaged at offset \d+/);
  assert.match(error.hint ?? "", /Nothing is lost: the snapshot at entry 50 /);
  assert.equal(again.base.index, 50);
  assert.equal(again.last.index, 110);
});

test("a snapshot beyond the end of the log replaces the log", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  await storage.append({ entries: [entry(1), entry(2)] });

  await storage.saveSnapshot({ last: { index: 100, term: 4 }, data: [new Uint8Array([1, 2, 3])] }, MEMBERS);
  await storage.append({ entries: [entry(101, 4)] });
  await storage.close();
  const again = await openOn(disk);

  assert.deepEqual(again.base, { index: 100, term: 4 });
  assert.equal(again.last.index, 101);
  assert.deepEqual(await concatPieces((await again.loadSnapshot())?.data), new Uint8Array([1, 2, 3]));
});

test("a directory can be opened by only one process, and only with its own member ID", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);

  const second = await failureOf(openOn(disk));
  await storage.close();
  const stranger = await failureOf(openOn(disk, { memberId: "c9" }));
  const again = await openOn(disk);

  assert.equal(second.code, "LOG_LOCKED");
  assert.equal(stranger.code, "CONFIG_INVALID");
  assert.match(stranger.hint ?? "", /coordinator\.id to "c1"/);
  assert.equal(again.last.index, 0);
});

test("a restore starts a new log from the snapshot and moves the old files aside", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  for (let index = 1; index <= 9; index++) await storage.append({ entries: [entry(index, 2)] });
  await storage.saveSnapshot({ last: { index: 8, term: 2 }, data: [new Uint8Array([8])] }, MEMBERS);
  await storage.close();

  const restored = await restoreSnapshot({
    directory: "/log",
    snapshotPath: "/log/snapshot-0000000000000008-2.snap",
    memberId: "c1",
    clock: systemClock,
    disk: disk.attach(),
  });
  const again = await openOn(disk);

  assert.deepEqual(restored.last, { index: 8, term: 2 });
  assert.deepEqual(again.last, { index: 8, term: 2 });
  assert.ok(again.hardState.term >= 2);
  assert.deepEqual(await concatPieces((await again.loadSnapshot())?.data), new Uint8Array([8]));
  assert.ok(disk.paths().some((path) => path.startsWith(restored.movedTo ?? "?") && path.endsWith(".wal")));
});

test("each restore starts at a term far above those of the snapshot and the replaced log", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  await storage.append({ entries: [entry(1, 2)], hardState: { term: 7, vote: "c1", commit: 1 } });
  await storage.saveSnapshot({ last: { index: 1, term: 2 }, data: [new Uint8Array([1])] }, MEMBERS);
  await storage.close();
  const path = "/log/snapshot-0000000000000001-2.snap";

  const first = await restoreOn(disk, path);
  const terms = [(await hardStateOn(disk)).term];
  await restoreOn(disk, `${first.movedTo ?? ""}/snapshot-0000000000000001-2.snap`);
  terms.push((await hardStateOn(disk)).term);

  assert.deepEqual(terms, [7 + 2 ** 20, 7 + 2 ** 21]);
});

test("after a restore the local coordinator is the only member, even if the snapshot lists others", async () => {
  const disk = newDisk();
  const storage = await openOn(disk);
  const members = ["c1", "c2", "c3"].map((id) => ({ id, role: "voter" as const, address: `${id}:9910` }));
  await storage.append({ entries: [entry(1)], hardState: { term: 1, vote: "c1", commit: 1 } });
  await storage.saveSnapshot(snapshot(1), members);
  await storage.close();

  await restoreOn(disk, "/log/snapshot-0000000000000001-1.snap");

  const again = await openOn(disk);
  assert.deepEqual(again.membership, [{ id: "c1", role: "voter", address: "c1:9910" }]);
});

longTest(
  "a crash during a restore leaves the old log, the new log, or a log that is refused until the restore is repeated",
  async () => {
    const outcomes = new Set<string>();
    for (let operations = 0; operations < 60; operations++) {
      const disk = newDisk(operations + 1);
      const storage = await openOn(disk);
      await storage.append({ entries: [], hardState: { term: 9, vote: "c1", commit: 0 } });
      // Several segments and no snapshot, so that the log would look intact without its last segments.
      for (const first of [1, 11, 21, 31]) {
        await storage.append({ entries: Array.from({ length: 10 }, (_, at) => entry(first + at)) });
      }
      await storage.close();
      const backup = await concatPieces(encodeSnapshot(BACKUP, [new Uint8Array([30])]));
      await createAtomically(disk.attach(), "/backup.snap", (file) => file.write(backup, 0));
      const crashed = new Promise<string>((resolve) => disk.crashAfter(operations, () => resolve("crashed")));

      const first = await Promise.race([crashed, restoreOn(disk, "/backup.snap").then(() => "done")]);
      disk.crash();
      const found = await openOn(disk).catch((thrown: unknown) => thrown as ClusterduckError);

      const about = `after ${operations} operations`;
      if (found instanceof LogStorage) {
        const { last } = found;
        outcomes.add(last.index === 40 ? "old" : "new");
        assert.ok(
          last.index === 40 || (last.index === 30 && found.base.index === 30),
          `${last.index} ${about}`,
        );
        assert.ok(first !== "done" || last.index === 30, about);
        await found.close();
      } else {
        outcomes.add("refused");
        assert.equal(found.code, "LOG_CORRUPT", about);
        assert.match(found.message, /a snapshot restore was interrupted/, about);
        assert.match(found.hint ?? "", /Repeat the restore: .*snapshot restore FILE.*replaced-/, about);
        const { damages } = await verifyLog("/log", disk.attach());
        assert.ok(
          damages.some((damage) => damage.found.includes("interrupted restore")),
          about,
        );
      }
      await restoreOn(disk, "/backup.snap");
      const again = await openOn(disk);
      assert.equal(again.last.index, 30, about);
      assert.ok(again.hardState.term >= 9 + 2 ** 20, `term ${again.hardState.term} ${about}`);
    }
    assert.deepEqual([...outcomes].sort(), ["new", "old", "refused"]);
  },
);

let wallMs = 0;

const BACKUP = {
  memberId: "c1",
  clusterId: "",
  last: { index: 30, term: 1 },
  members: ["c1"],
  createdAtMs: 1,
};

function restoreOn(disk: SimulatedDisk, path: string): ReturnType<typeof restoreSnapshot> {
  const where = { directory: "/log", snapshotPath: path, memberId: "c1" };
  // Two restores in the same millisecond would move the old log to the same directory.
  const clock = { ...systemClock, wallMs: () => ++wallMs };
  return restoreSnapshot({ ...where, clock, disk: disk.attach(), segmentBytes: SEGMENT_BYTES });
}

async function hardStateOn(disk: SimulatedDisk): Promise<HardState> {
  const storage = await openOn(disk);
  await storage.close();
  return storage.hardState;
}

const SEGMENT_BYTES = 8192;

function newDisk(seed = 1): SimulatedDisk {
  return new SimulatedDisk({ random: seededRandom(seed) });
}

function openOn(disk: SimulatedDisk, changes: Partial<LogStorageOptions> = {}): Promise<LogStorage> {
  return LogStorage.open({
    directory: "/log",
    memberId: "c1",
    clusterId: "",
    disk: disk.attach(),
    clock: systemClock,
    logger: silentLogger,
    segmentBytes: SEGMENT_BYTES,
    reserveBytes: 0,
    ...changes,
  });
}

function entry(index: number, term = 1, bytes = 300): RaftEntry {
  return { index, term, kind: "command", payload: new Uint8Array(bytes).fill(65 + (index % 26)) };
}

function snapshot(index: number, bytes = 100): LogSnapshot {
  return { last: { index, term: 1 }, data: [new Uint8Array(bytes).fill(index)] };
}

function segments(disk: SimulatedDisk): readonly string[] {
  return disk
    .paths()
    .filter((path) => path.endsWith(".wal"))
    .map((path) => path.slice("/log/".length));
}

function firstSegment(disk: SimulatedDisk): string {
  return `/log/${segments(disk)[0] ?? ""}`;
}

function indexesAndTerms(storage: LogStorage): readonly string[] {
  const seen: string[] = [];
  for (let index = storage.base.index + 1; index <= storage.last.index; index++) {
    seen.push(`${index}/${storage.termAt(index)}`);
  }
  return seen;
}

async function failureOf(work: Promise<unknown>): Promise<ClusterduckError> {
  try {
    await work;
  } catch (thrown) {
    assert.ok(thrown instanceof ClusterduckError, String(thrown));
    return thrown;
  }
  throw new Error("It should have failed");
}
