/**
 * Storage bugs of other Raft implementations (durability, write order, corruption), replayed against our real storage
 * on a simulated disk that can lose power.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../../common/async/clock.js";
import { ClusterduckError } from "../../../../common/errors.js";
import { silentLogger } from "../../../../common/logging/logger.js";
import { seededRandom } from "../../../support/seeded-random.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import { Snapshotter } from "../../../../coordinator/replica/replica-snapshots.js";
import { StateMachine } from "../../../../coordinator/state/machine.js";
import { SimulatedDisk } from "../../../support/simulated-disk.js";
import { concatPieces } from "../../../support/snapshots.js";
import { commandEntry, openStorage } from "./helpers.js";

const MEMBERS = [{ id: "c1", role: "voter", address: "" }] as const;
const SEEDS = Array.from({ length: 30 }, (_, at) => at + 1);

test("robustmq-2039: an acknowledged vote and acknowledged entries survive a power loss", async () => {
  for (const seed of SEEDS) {
    const disk = new SimulatedDisk({ random: seededRandom(seed) });
    const storage = await openStorage(disk);
    await storage.append({ entries: [commandEntry(1, 4)], hardState: { term: 4, vote: "c2", commit: 0 } });

    disk.crash();
    const reopened = await openStorage(disk);

    assert.deepEqual(reopened.hardState, { term: 4, vote: "c2", commit: 0 }, `seed ${seed}`);
    assert.deepEqual(reopened.last, commandEntry(1, 4), `seed ${seed}`);
  }
});

test("rostam-94: a failed sync is not retried, and all later writes fail", async () => {
  const disk = new SimulatedDisk({ random: seededRandom(1) });
  const storage = await openStorage(disk);
  await storage.append({ entries: [commandEntry(1, 1)] });
  disk.failNext("sync", "DISK_FAILED");

  const outcomes = await Promise.allSettled([
    storage.append({ entries: [commandEntry(2, 1)] }),
    storage.append({ entries: [commandEntry(3, 1)] }),
  ]);
  const late = await Promise.allSettled([storage.append({ entries: [commandEntry(2, 1)] })]);

  assert.deepEqual(
    [...outcomes, ...late].map(({ status }) => status),
    ["rejected", "rejected", "rejected"],
  );
});

test("canonical-raft-320: the index and term of a failed write are not reused for another entry", async () => {
  const disk = new SimulatedDisk({ random: seededRandom(1) });
  const storage = await openStorage(disk);
  disk.failNext("write", "DISK_FAILED");
  await assert.rejects(storage.append({ entries: [commandEntry(1, 1, "first")] }), { code: "DISK_FAILED" });

  await assert.rejects(storage.append({ entries: [commandEntry(1, 1, "second")] }), { code: "DISK_FAILED" });

  disk.crash();
  const reopened = await openStorage(disk);
  assert.ok(reopened.last.index === 0 || new TextDecoder().decode(reopened.entry(1)?.payload) === "first");
});

test("etcd-13766: a snapshot's index and data become durable atomically", async () => {
  for (const seed of SEEDS) {
    const disk = new SimulatedDisk({ random: seededRandom(seed) });
    const storage = await openStorage(disk);
    for (let index = 1; index <= 20; index++) await storage.append({ entries: [commandEntry(index, 1)] });
    const crashed = new Promise<void>((resolve) => disk.crashAfter(seed, resolve));
    const saving = (async () => {
      for (const index of [5, 10, 15, 20]) {
        const data = new TextEncoder().encode(`as of ${index}`);
        await storage.saveSnapshot({ last: { index, term: 1 }, data: [data] }, MEMBERS);
      }
    })();
    await Promise.race([crashed, saving]);
    disk.crash();

    const reopened = await openStorage(disk);
    const snapshot = await reopened.loadSnapshot();

    const text = new TextDecoder().decode(await concatPieces(snapshot?.data));
    assert.equal(text, snapshot === null ? "" : `as of ${snapshot.last.index}`, `seed ${seed}`);
    assert.equal(reopened.last.index, 20, `seed ${seed}`);
    for (let index = reopened.base.index + 1; index <= 20; index++)
      assert.equal(reopened.termAt(index), 1, `seed ${seed}, entry ${index}`);
  }
});

test("fast18-alagappan: corruption of acknowledged data is reported as LOG_CORRUPT, never truncated or ignored", async () => {
  for (const seed of SEEDS) {
    const random = seededRandom(seed);
    const disk = new SimulatedDisk({ random });
    const storage = await openStorage(disk);
    let used = 0;
    for (let index = 1; index <= 10; index++) {
      await storage.append({ entries: [commandEntry(index, 1)] });
      used = storage.bytes;
    }
    await storage.close();
    const path = disk.paths().find((each) => each.endsWith(".wal")) ?? "";
    disk.flipBit(path, Math.floor(random() * used), 1 << Math.floor(random() * 8));

    const outcome = await openStorage(disk).then(
      (opened) => `opened up to ${opened.last.index}`,
      (thrown: unknown) => (thrown instanceof ClusterduckError ? thrown.code : String(thrown)),
    );

    assert.equal(outcome, "LOG_CORRUPT", `seed ${seed}`);
  }
});

test("camunda-10202: a leader's snapshot replaces a shorter log, which then continues after the snapshot", async () => {
  const disk = new SimulatedDisk({ random: seededRandom(1) });
  const storage = await openStorage(disk);
  await storage.append({ entries: [commandEntry(1, 1), commandEntry(2, 1)] });

  const data = new TextEncoder().encode("as of 9");
  await storage.installSnapshot(
    await storage.stageSnapshot({ last: { index: 9, term: 3 }, data: [data] }, MEMBERS),
  );
  await storage.append({ entries: [commandEntry(10, 3)] });
  disk.crash();
  const reopened = await openStorage(disk);

  assert.deepEqual(reopened.base, { index: 9, term: 3 });
  assert.equal(reopened.last.index, 10);
  assert.equal(reopened.termAt(2), null);
});

test("arcadedb-5345: a few large entries trigger a snapshot, and snapshots free disk space", async () => {
  const saved: number[] = [];
  const log = {
    status: () => ({ commitIndex: 1, lastIndex: 1, firstIndex: 0, bytes: 0 }),
    saveSnapshot: async ({ last }: { readonly last: { readonly index: number } }) =>
      void saved.push(last.index),
  } as unknown as ReplicatedLog;
  const snapshotter = new Snapshotter(log, new StateMachine(), {
    clock: systemClock,
    logger: silentLogger,
    snapshotEntries: 1_000_000,
  });
  for (let count = 0; count < 40; count++) snapshotter.onApplied(1024 * 1024);
  await snapshotter.settled();
  assert.equal(saved.length, 1);

  const disk = new SimulatedDisk({ random: seededRandom(1) });
  const storage = await openStorage(disk);
  let peakBytes = 0;
  for (let index = 1; index <= 200; index++) {
    await storage.append({ entries: [commandEntry(index, 1, "x".repeat(1000))] });
    if (index % 20 !== 0) continue;
    await storage.saveSnapshot({ last: { index, term: 1 }, data: [new Uint8Array(100)] }, MEMBERS);
    peakBytes = Math.max(peakBytes, disk.usedBytes());
  }
  assert.ok(peakBytes < 100_000, `${peakBytes} bytes for 200 entries of 1000`);
});
