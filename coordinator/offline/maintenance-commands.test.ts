import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { foundingEntry } from "../log/raft/membership/membership.js";
import { realDisk } from "../log/storage/disk.js";
import { LogStorage } from "../log/storage/log-storage.js";
import { newTierFile, writeTierFile } from "../members/tier-file.js";
import { readTierSummary } from "./maintenance-commands.js";

test("a restore names the other members by their IDs, and does not count a rejoined coordinator among them", async (t) => {
  const directory = await temporaryFolder(t);
  const environment = { disk: realDisk, clock: systemClock, logger: silentLogger };
  const storage = await LogStorage.open({ ...environment, directory, memberId: "c1", clusterId: "k1" });
  const members = ["c1~7", "c2~40"].map((id) => ({ id, role: "voter" as const, address: "" }));
  await storage.append({ entries: [foundingEntry(members)], hardState: { term: 1, vote: null, commit: 1 } });
  await storage.close();
  await writeTierFile(directory, { ...newTierFile("c1"), clusterId: "k1", rejoinIndex: 7 });

  assert.deepEqual(await readTierSummary(directory), { clusterId: "k1", others: ["c2"] });
});
