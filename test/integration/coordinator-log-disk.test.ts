/** Tests the log on the real file system, for what the simulated disk cannot show. */
import assert from "node:assert/strict";
import { open, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { ReplicatedLog } from "../../coordinator/log/replicated-log.js";
import { openSingleMemberLog } from "../../coordinator/log/embedded/open-raft-log.js";
import { encodeSnapshot } from "../../coordinator/log/storage/snapshot-file.js";
import { inspectSnapshot, restoreSnapshot } from "../../coordinator/log/storage/restore-snapshot.js";
import { verifyLog } from "../../coordinator/log/storage/verify.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import type { Command } from "../../coordinator/state/commands.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { concatPieces } from "../support/snapshots.js";

test("entries, snapshots and rolled segments survive a restart on the real disk", async (context) => {
  const dir = join(await temporaryFolder(context), "deeper", "data");
  const log = await openIn(dir);
  for (let at = 0; at < 40; at++) await log.propose(new Uint8Array(4096).fill(65 + (at % 26)));
  await log.saveSnapshot({ last: { index: 30, term: 2 }, data: [new Uint8Array(3_000_000).fill(7)] });
  await log.close();

  const again = await openIn(dir);
  const report = await verifyLog(dir);

  assert.equal(again.status().commitIndex, 43);
  assert.equal((await concatPieces((await again.loadSnapshot())?.data)).length, 3_000_000);
  assert.ok(report.segments.length > 1);
  assert.deepEqual(report.damages, []);
  assert.deepEqual(report.last, { index: 43, term: 3 });
  await again.close();
});

test("a second log on the same directory is refused", async (context) => {
  const dir = await temporaryFolder(context);
  const log = await openIn(dir);

  await assert.rejects(openIn(dir), { code: "LOG_LOCKED", message: /is locked by process \d+/ });
  await log.close();
});

longTest(
  "a damaged file is refused with the offset of the damage, which verifyLog also finds",
  async (context) => {
    const dir = await temporaryFolder(context);
    const log = await openIn(dir);
    for (let at = 0; at < 5; at++) await log.propose(new Uint8Array(600).fill(65 + at));
    await log.close();
    const [file = ""] = (await readdir(dir)).filter((name) => name.endsWith(".wal"));
    const handle = await open(join(dir, file), "r+");
    await handle.write(new Uint8Array([255]), 0, 1, 1500);
    await handle.close();

    const report = await verifyLog(dir);

    assert.equal(report.damages.length, 1);
    await assert.rejects(openIn(dir), {
      code: "LOG_CORRUPT",
      message: new RegExp(`at offset ${report.damages[0]?.offset}`),
    });
  },
);

longTest("an entry that cannot be applied prevents startup until an operator skips it", async (context) => {
  const folder = await temporaryFolder(context);
  const file = join(folder, "clusterduck.yaml");
  await writeFile(
    file,
    'clusters: {web: {type: http}}\ncoordinator: {id: c1, data_dir: data, listen: "127.0.0.1:0", http: null}\n',
  );
  const run = (...args: readonly string[]): RunningProgram => {
    const program = runProgram("duck-coordinator", [...args, "-c", file]);
    atEnd(context, () => program.kill());
    return program;
  };
  const log = await openIn(join(folder, "data"));
  const command = { type: "cut" } as unknown as Command;
  const { index } = await log.propose(encodeCommand({ atMs: 1, by: "a bug", command }));
  const other = await log.propose(new TextEncoder().encode("no command at all"));
  await log.close();

  for (const bad of [index, other.index]) {
    const refused = run();
    assert.notEqual(await refused.ended, 0);
    assert.match(refused.text(), new RegExp(`Cannot apply log entry ${bad}: .*log skip ${bad}`, "s"));
    const skipped = run("log", "skip", String(bad), "--yes");
    assert.equal(await skipped.ended, 0, skipped.text());
  }

  await run().event(({ event }) => event === "coordinator.started");
});

test("a snapshot file can be restored into a new data directory", async (context) => {
  const parent = await temporaryFolder(context);
  const path = join(parent, "backup.snap");
  const snapshot = { last: { index: 12, term: 3 }, data: new TextEncoder().encode("the state") };
  const origin = { memberId: "c1", clusterId: "01A", members: ["c1"], createdAtMs: 1 };
  await writeFile(path, encodeSnapshot({ ...origin, last: snapshot.last }, [snapshot.data]));

  const header = await inspectSnapshot(path);
  const dir = join(parent, "restored");
  await restoreSnapshot({ directory: dir, snapshotPath: path, memberId: "c1", clock: systemClock });
  const log = await openIn(dir);

  assert.deepEqual(header.last, snapshot.last);
  assert.deepEqual(await concatPieces((await log.loadSnapshot())?.data), snapshot.data);
  assert.deepEqual([log.status().commitIndex, log.leadership().term], [13, 3 + 2 ** 20 + 1]);
  await log.close();
});

function openIn(dir: string): Promise<ReplicatedLog> {
  const options = { memberId: "c1", clock: systemClock, logger: silentLogger, segmentBytes: 64 * 1024 };
  return openSingleMemberLog({ dir, ...options });
}
