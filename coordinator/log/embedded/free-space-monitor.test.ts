import assert from "node:assert/strict";
import { test } from "node:test";
import { describeShortage } from "./free-space-monitor.js";

const disk = (totalMb, freeMb, inodes = { files: 1e6, ffree: 1e5 }) =>
  describeShortage({ bsize: 1e6, blocks: totalMb, bavail: freeMb, ...inodes });

test("free space is low below a tenth of the disk, but the limit is between 100 MB and 1 GB", () => {
  for (const [totalMb, limitMb] of [
    [200, 100],
    [5_000, 500],
    [1_000_000, 1_000],
  ]) {
    assert.equal(disk(totalMb, limitMb), null);
    assert.match(disk(totalMb, limitMb - 1) ?? "", /free, and the log needs 41\.9 MB to grow$/);
  }
});

test("a shortage of inodes is reported where the file system has a limit", () => {
  assert.equal(disk(5_000, 4_000, { files: 1e6, ffree: 3 }), "3 inodes free");
  assert.equal(disk(5_000, 4_000, { files: 0, ffree: 0 }), null);
});
