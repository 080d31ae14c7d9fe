import assert from "node:assert/strict";
import { stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../../../common/async/clock.js";
import { temporaryFolder } from "../../../../test/support/at-end.js";
import { longTest } from "../../../../test/support/effort.js";
import { fileOwner, isManagedElsewhere } from "./file-owner.js";

longTest(
  "exactly one of several concurrent claims succeeds, and the others get a conflict error",
  async (t) => {
    const folder = await temporaryFolder(t, "duck-owner-");
    for (let round = 0; round < 100; round++) {
      const path = join(folder, `${round}.cfg`);
      const owners = Array.from({ length: 5 }, (_, at) =>
        fileOwner(path, join(folder, String(at)), systemClock),
      );

      // Stagger the claims so that reads and writes interleave.
      const answers = await Promise.all(
        owners.map(async (owner, at) => {
          for (let turns = (at * round) % 7; turns > 0; turns--) await stat(folder);
          return owner.claim();
        }),
      );

      const conflicts = answers.filter((answer) => answer !== null);
      assert.equal(conflicts.length, 4, `round ${round}`);
      assert.ok(conflicts.every(isManagedElsewhere), conflicts.join("\n"));
    }
  },
);

test("an empty claim file, as left by a full disk, does not block a new claim", async (t) => {
  const folder = await temporaryFolder(t, "duck-owner-");
  const path = join(folder, "a.cfg");
  await writeFile(join(folder, ".a.cfg.clusterduck-owner"), "");

  assert.equal(await fileOwner(path, folder, systemClock).claim(), null);
  assert.ok(isManagedElsewhere((await fileOwner(path, "/other", systemClock).claim()) ?? ""));
});
