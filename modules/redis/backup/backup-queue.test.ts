import assert from "node:assert/strict";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { silentLogger } from "../../../common/logging/logger.js";
import type { BackupOutcome } from "../../../common/model/redis/backup.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { aBackupOrder } from "../../../test/support/backup-order.js";
import { until } from "../../../test/support/until.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { BackupQueue } from "./backup-queue.js";

const FAILED = { phase: "failed", message: "" } as const;

async function startQueue(t: TestContext, files: readonly string[] = []) {
  const [dir, clock] = [await temporaryFolder(t), new VirtualClock()];
  const folder = join(dir, "redis-backups/cache");
  await mkdir(folder, { recursive: true });
  for (const name of files) await writeFile(join(folder, name), "");
  const runs: { signal: AbortSignal; end: (outcome: BackupOutcome) => void }[] = [];
  const phases = new Map<string, string>();
  const queue = new BackupQueue({
    dir,
    clock,
    logger: silentLogger,
    onUpdate: ({ id, state }) => phases.set(id, state.phase),
    runProcess: (_task, _onProgress, signal) => new Promise((end) => runs.push({ signal, end })),
  });
  const started = (count: number) => until(() => runs[count - 1] ?? null, `run ${count} starts`);
  return { queue, clock, folder, runs, phases, started };
}

test("a host runs two backups at a time", async (t) => {
  const { queue, clock, runs, started } = await startQueue(t);
  for (const addr of ["a:1", "b:1", "c:1", "d:1"]) queue.handleOrder(aBackupOrder(addr), []);

  (await started(2)).end(FAILED);
  await clock.settle();

  assert.equal(runs.length, 3);
});

test("a new leader takes a running backup over, and only a new attempt repeats a failed one", async (t) => {
  const { queue, clock, runs, phases, started } = await startQueue(t);
  queue.handleOrder(aBackupOrder("a:1"), []);
  const run = await started(1);

  queue.handleOrder(aBackupOrder("a:1", { id: "second" }), []);
  run.end(FAILED);
  await clock.settle();
  queue.handleOrder(aBackupOrder("a:1", { id: "second" }), []);
  await clock.settle();

  assert.deepEqual([runs.length, phases.get("second")], [1, "failed"]);
  queue.handleOrder(aBackupOrder("a:1", { id: "third" }), []);
  await started(2);
});

test("a backup stops when another dataset is ordered, or when the orders stop", async (t) => {
  const { queue, clock, phases, started } = await startQueue(t);
  queue.handleOrder(aBackupOrder("a:1"), []);
  queue.handleOrder(aBackupOrder("a:1", { id: "next", datasetId: "other" }), []);
  const [first, second] = [await started(1), await started(2)];
  first.end({ phase: "unneeded", bytes: 0 });

  await clock.advance(60_000);
  assert.deepEqual(
    [first.signal.aborted, second.signal.aborted, phases.get("next")],
    [true, false, "queued"],
  );
  await clock.advance(60_000);
  assert.equal(second.signal.aborted, true);
});

test("an order for a node of another host fails", async (t) => {
  const { queue, phases } = await startQueue(t);

  queue.handleOrder(aBackupOrder("a:1"), undefined);

  assert.equal(phases.get("a:1"), "failed");
});

test("partial files and the oldest backups of the same kind are deleted, but never the new one", async (t) => {
  const kept = ["0-precaution.rdb", "1-diverged.rdb", "3-diverged.rdb"];
  const { queue, folder, phases, started } = await startQueue(t, [...kept, "2-diverged.rdb", "x.partial"]);
  queue.handleOrder(aBackupOrder("a:1", { filesMax: 2 }), []);

  (await started(1)).end({ phase: "saved", path: join(folder, "1-diverged.rdb"), bytes: 1 });
  await until(() => phases.get("a:1") === "saved", "the backup ends");

  assert.deepEqual((await readdir(folder)).sort(), kept);
});
