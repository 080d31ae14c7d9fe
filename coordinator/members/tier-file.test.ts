import assert from "node:assert/strict";
import { readdir, readFile, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { openSingleMemberLog } from "../log/embedded/open-raft-log.js";
import { foundingEntry } from "../log/raft/membership/membership.js";
import { realDisk } from "../log/storage/disk.js";
import { LogStorage } from "../log/storage/log-storage.js";
import { forceNewTier } from "../offline/recover-quorum.js";
import {
  assertTierFileNotLost,
  beginIncarnation,
  newTierFile,
  readTierFile,
  writeTierFile,
} from "./tier-file.js";

test("a file without an incarnation belongs to the first incarnation", async (t) => {
  const directory = await temporaryFolder(t, "duck-tier-");
  const file = { ...newTierFile("c1"), clusterId: "k1", hasLog: true };
  await writeTierFile(directory, file);
  const path = join(directory, "tier.json");
  const text = await readFile(path, "utf8");

  await writeFile(path, text.replace(/ *"incarnation": "",\n/, ""));

  assert.doesNotMatch(await readFile(path, "utf8"), /incarnation/);
  assert.deepEqual(await readTierFile(directory), file);
});

test("beginIncarnation changes only the incarnation, and does not create a missing file", async (t) => {
  const directory = await temporaryFolder(t, "duck-tier-");
  await beginIncarnation(directory);
  assert.equal(await readTierFile(directory), null);
  const file = { ...newTierFile("c1"), clusterId: "k1", hasLog: true };
  await writeTierFile(directory, file);

  await beginIncarnation(directory);

  const { incarnation, ...rest } = (await readTierFile(directory)) ?? file;
  assert.match(incarnation, /^[0-9a-f]{16}$/);
  assert.deepEqual({ ...rest, incarnation: "" }, file);
});

const environment = { clock: systemClock, logger: silentLogger };

/** A directory with c1's log, which lists these members. With none, c1 is waiting for the member list. */
async function withLog(
  t: TestContext,
  ids: readonly string[],
  change: { readonly hasSnapshot?: true; readonly clusterId?: string } = {},
): Promise<string> {
  const { hasSnapshot, clusterId = "k1" } = change;
  const directory = await temporaryFolder(t, "duck-lost-");
  const storage = await LogStorage.open({
    directory,
    memberId: "c1",
    clusterId,
    disk: realDisk,
    ...environment,
  });
  if (ids.length > 0) {
    const members = ids.map((id) => ({ id, role: "voter" as const, address: `${id}:1` }));
    const entry = foundingEntry(members);
    const { index, term } = entry;
    await storage.append({ entries: [entry], hardState: { term, vote: null, commit: index } });
    if (hasSnapshot === true) {
      await storage.saveSnapshot({ last: { index, term }, data: [new Uint8Array(8)] }, members);
    }
  }
  await storage.close();
  return directory;
}

test("a member whose tier.json is missing is refused, and the error names the file, the other members and the remedies", async (t) => {
  const directory = await withLog(t, ["c1", "c2", "c3"]);

  await assert.rejects(assertTierFileNotLost("c1", directory), ({ code, message, hint }: Failure) => {
    assert.equal(code, "LOG_CORRUPT");
    assert.ok(message.includes(`"${join(directory, "tier.json")}" is missing`), message);
    assert.match(message, /is a member of coordinator tier k1 with "c2", "c3"$/);
    assert.match(hint, /from a backup.*coordinators remove c1.*coordinators add NEW_ID.*recover-quorum/);
    return true;
  });
});

test("a member without tier.json is also refused if its log is compacted or has no member list yet", async (t) => {
  const compacted = await withLog(t, ["c1", "c2"], { hasSnapshot: true });
  const waiting = await withLog(t, []);

  await assert.rejects(assertTierFileNotLost("c1", compacted), { message: /is a member of .* with "c2"$/ });
  await assert.rejects(assertTierFileNotLost("c1", waiting), {
    message: /the log shows that it is a member of coordinator tier \w+$/,
  });
});

test("after recover-quorum the only member may start without tier.json", async (t) => {
  const directory = await withLog(t, ["c1", "c2"]);

  await forceNewTier({ directory, coordinatorId: "c1", clusterId: "" }, { address: "c1:1", ...environment });

  assert.equal(await assertTierFileNotLost("c1", directory), true);
});

test("an empty directory and a standalone coordinator's log need no tier.json", async (t) => {
  const empty = await temporaryFolder(t, "duck-empty-");
  const alone = await temporaryFolder(t, "duck-alone-");
  const log = await openSingleMemberLog({ dir: alone, memberId: "c1", ...environment });
  await log.close();

  assert.equal(await assertTierFileNotLost("c1", empty), true);
  assert.equal(await assertTierFileNotLost("c1", join(empty, "none")), true);
  assert.equal(await assertTierFileNotLost("c1", alone), true);
});

test("a damaged log or another coordinator's log is reported as unusable without an error", async (t) => {
  const damaged = await withLog(t, ["c1", "c2"]);
  const [segment = ""] = (await readdir(damaged)).filter((name) => name.endsWith(".wal"));
  await truncate(join(damaged, segment), 3);
  const others = await withLog(t, ["c1", "c2"]);

  assert.equal(await assertTierFileNotLost("c1", damaged), false);
  assert.equal(await assertTierFileNotLost("c9", others), false);
});

type Failure = { readonly code: string; readonly message: string; readonly hint: string };
