import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../../common/errors.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { DiskMonitor } from "./log-writer.js";
import type { MemberTrouble } from "../replicated-log.js";

const diskFullError = (free: number): ClusterduckError =>
  new ClusterduckError("DISK_FULL", `Cannot extend the log in "/data": ${free} bytes are free`, {
    hint: "Free space",
  });

/** Reads the getter through a function, so that TypeScript does not narrow its type between reads. */
function troubleOf(disk: DiskMonitor): MemberTrouble | null {
  return disk.trouble;
}

test("a full disk is reported as one fault, from the first failed write to the next successful one", async () => {
  const clock = new VirtualClock();
  const disk = new DiskMonitor({ directory: "/data", slowAfterMs: 2_000, clock });

  disk.onWriteStart();
  disk.markFull(diskFullError(7));
  const first = troubleOf(disk);
  await clock.advance(60_000);
  disk.onWriteStart();
  disk.markFull(diskFullError(9));
  const later = troubleOf(disk);

  assert.equal(first?.kind, "disk-full");
  assert.equal(later?.sinceMs, first.sinceMs);
  assert.match(
    later.message,
    /^Disk full since .* UTC: Cannot extend the log in "\/data": 9 bytes are free$/,
  );
  assert.equal(later.hint, "Free space");
  disk.onWriteStart();
  disk.onWriteEnd();
  assert.equal(troubleOf(disk), null);
});

test("a stalled write is reported as one fault until it ends, even if the wall clock jumps", async () => {
  const clock = new VirtualClock();
  let wallOffsetMs = 0;
  const host = {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs() + wallOffsetMs,
    after: clock.after.bind(clock),
    sleep: clock.sleep.bind(clock),
    deadline: clock.deadline.bind(clock),
  };
  const disk = new DiskMonitor({ directory: "/data", slowAfterMs: 2_000, clock: host });

  disk.onWriteStart();
  await clock.advance(1_900);
  assert.equal(troubleOf(disk), null);
  await clock.advance(1_100);
  const hanging = troubleOf(disk);
  wallOffsetMs = 3_600_000;
  const later = troubleOf(disk);

  assert.equal(hanging?.kind, "disk-slow");
  assert.match(hanging.message, /a write to the log in "\/data" has been pending for 3 s$/);
  assert.equal(later?.sinceMs, hanging.sinceMs);
  disk.onWriteEnd();
  assert.equal(troubleOf(disk), null);
});
