import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { encodeCommand } from "../state/codec.js";
import type { Command } from "../state/commands.js";
import { StateMachine } from "../state/machine.js";
import { realDisk } from "../log/storage/disk.js";
import { readSnapshotFile } from "../log/storage/snapshot-file.js";
import { exportSnapshot } from "./replica-snapshots.js";

test("a snapshot that leaves the tier is of one moment, holds all but the join secret, and needs no room on the disk", async (t) => {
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
  const pieces: Uint8Array[] = [];

  for await (const piece of exportSnapshot(
    replica,
    { members: () => ["c1"] },
    { memberId: "c1", clock: systemClock },
  ))
    addToken(`late-${pieces.push(piece)}`);

  const path = join(await temporaryFolder(t), "saved");
  await writeFile(path, pieces);
  const { last, data } = await readSnapshotFile(realDisk, path);
  const restored = new StateMachine();
  await restored.load(data);
  assert.deepEqual(
    [last.index, restored.view.index, [...restored.view.joinTokens.keys()]],
    [2, 2, ["early"]],
  );
  assert.deepEqual([machine.view.joinSecret, Buffer.concat(pieces).includes("hush")], ["hush", false]);
});
