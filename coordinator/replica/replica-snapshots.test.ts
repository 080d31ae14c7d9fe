import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { recordingLogger } from "../../test/support/recording-logger.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { encodeCommand } from "../state/codec.js";
import type { Command } from "../state/commands.js";
import { StateMachine } from "../state/machine.js";
import { realDisk } from "../log/storage/disk.js";
import { readSnapshotFile } from "../log/storage/snapshot-file.js";
import { exportSnapshot, Snapshotter } from "./replica-snapshots.js";

test("an exported snapshot is consistent, omits only the join secret, and needs no disk space", async (t) => {
  const machine = new StateMachine();
  const apply = (command: Command): unknown =>
    machine.apply({
      index: machine.view.index + 1,
      term: 1,
      payload: encodeCommand({ atMs: 1, by: "leader", command }),
    });
  const addToken = (id: string): unknown =>
    apply({ type: "addJoinToken", token: { id, coordinatorId: "c2", expiresAtMs: 9 } });
  apply({ type: "setJoinSecret", secret: "hush" });
  addToken("early");
  const replica = {
    state: machine.view,
    saveSnapshot: () => Promise.reject(new ClusterduckError("DISK_FULL", "full")),
  };
  const chunks: Uint8Array[] = [];

  for await (const chunk of exportSnapshot(
    replica,
    { members: () => ["c1"] },
    { memberId: "c1", clock: systemClock },
  ))
    addToken(`late-${chunks.push(chunk)}`);

  const path = join(await temporaryFolder(t), "saved");
  await writeFile(path, chunks);
  const { last, data } = await readSnapshotFile(realDisk, path);
  const restored = new StateMachine();
  await restored.load(data);
  assert.deepEqual(
    [last.index, restored.view.index, [...restored.view.joinTokens.keys()]],
    [2, 2, ["early"]],
  );
  assert.deepEqual([machine.view.joinSecret, Buffer.concat(chunks).includes("hush")], ["hush", false]);
});

test("a failed snapshot is logged, and retried when the next one is due", async () => {
  const clock = new VirtualClock();
  const { logger, linesOf } = recordingLogger();
  const log = {
    status: () => ({ firstIndex: 0 }),
    saveSnapshot: () => Promise.reject(new ClusterduckError("DISK_FULL", "full")),
  };
  const snapshotter = new Snapshotter(log as unknown as ReplicatedLog, new StateMachine(), {
    clock,
    logger,
    snapshotEntries: 2,
  });

  for (const failures of [0, 1, 1, 2]) {
    snapshotter.onApplied(1);
    await clock.settle();
    assert.equal(linesOf("replica.snapshot_failed").length, failures);
  }
});
