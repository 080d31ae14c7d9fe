import assert from "node:assert/strict";
import { stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { fileOwner, isManagedElsewhere } from "./file-owner.js";

test("of many that claim a file at the same moment one has it, and the others are told who", async (t) => {
  const folder = await temporaryFolder(t, "duck-owner-");
  for (let round = 0; round < 100; round++) {
    const path = join(folder, `${round}.cfg`);
    const owners = Array.from({ length: 5 }, (_, at) =>
      fileOwner(path, join(folder, String(at)), systemClock),
    );

    // Some look while others have just written.
    const answers = await Promise.all(
      owners.map(async (owner, at) => {
        for (let turns = (at * round) % 7; turns > 0; turns--) await stat(folder);
        return owner.claim();
      }),
    );

    const told = answers.filter((answer) => answer !== null);
    assert.equal(told.length, 4, `round ${round}`);
    assert.ok(told.every(isManagedElsewhere), told.join("\n"));
  }
});

test("a claim that says nothing, as a full disk leaves one, is in nobody's way", async (t) => {
  const folder = await temporaryFolder(t, "duck-owner-");
  const path = join(folder, "a.cfg");
  await writeFile(join(folder, ".a.cfg.clusterduck-owner"), "");

  assert.equal(await fileOwner(path, folder, systemClock).claim(), null);
  assert.ok(isManagedElsewhere((await fileOwner(path, "/other", systemClock).claim()) ?? ""));
});
