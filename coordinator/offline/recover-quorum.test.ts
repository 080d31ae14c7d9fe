import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import { silentLogger } from "../../common/logging/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { encodeMembership, foundingEntry } from "../log/raft/membership/membership.js";
import { realDisk } from "../log/storage/disk.js";
import { LogStorage } from "../log/storage/log-storage.js";
import { readNewestMembers } from "../log/storage/read-directory.js";
import { newTierFile, readTierFile, writeTierFile } from "../members/tier-file.js";
import {
  assertQuorumLost,
  assertOneTier,
  forceNewTier,
  bestSurvivor,
  recoverIfRequested,
  requestRecovery,
} from "./recover-quorum.js";
import type { MemberProbe, Survivor } from "./recover-quorum.js";

const survivor = (
  coordinatorId: string,
  term: number,
  index: number,
  changes: Partial<Survivor> = {},
): Survivor => ({
  directory: `/data/${coordinatorId}`,
  coordinatorId,
  clusterId: "k1",
  term: 9,
  last: { index, term },
  problem: null,
  ...changes,
});

test("the best survivor has the highest last term, then the longest log, and the first one wins a tie", () => {
  const long = survivor("c1", 3, 900);
  const late = survivor("c2", 4, 100);
  const later = survivor("c3", 4, 101);

  assert.equal(bestSurvivor([long, late])?.coordinatorId, "c2");
  assert.equal(bestSurvivor([late, later, long])?.coordinatorId, "c3");
  assert.equal(bestSurvivor([late, { ...late, coordinatorId: "c9" }])?.coordinatorId, "c2");
});

test("a requested recovery is discarded if the log has grown since", async (t) => {
  const directory = await temporaryFolder(t, "duck-recover-");
  const options = { clock: systemClock, logger: silentLogger };
  const members = ["c1", "c2", "c3"].map((id) => ({ id, role: "voter" as const, address: `${id}:1` }));
  const storage = await LogStorage.open({
    ...options,
    directory,
    memberId: "c1",
    clusterId: "k1",
    disk: realDisk,
  });
  await storage.append({
    entries: [foundingEntry(members), { index: 2, term: 2, kind: "noop", payload: new Uint8Array() }],
    hardState: { term: 2, vote: null, commit: 1 },
  });
  await storage.close();
  await writeTierFile(directory, { ...newTierFile("c1"), clusterId: "k1", hasLog: true });
  const config = {
    dataDir: directory,
    raft: { address: { port: 1 }, advertise: "c1:1" },
  } as CoordinatorConfig;

  await requestRecovery(survivor("c1", 1, 1, { directory }));
  await recoverIfRequested(config, options);
  assert.deepEqual(await readNewestMembers(directory), members);

  await requestRecovery(survivor("c1", 2, 2, { directory }));
  await recoverIfRequested(config, options);
  assert.deepEqual(await readNewestMembers(directory), members.slice(0, 1));
});

test("a damaged log is never chosen", () => {
  const damaged = survivor("c1", 9, 900, { problem: "damaged" });

  assert.equal(bestSurvivor([damaged, survivor("c2", 1, 1)])?.coordinatorId, "c2");
  assert.equal(bestSurvivor([damaged]), null);
});

test("recovery leaves one member, in a new incarnation and a much higher term, and lists the lost members", async (t) => {
  const directory = await temporaryFolder(t, "duck-recover-");
  const named = { directory, coordinatorId: "c1", clusterId: "k1" };
  const members = ["c1", "c2", "c3"].map((id) => ({ id, role: "voter" as const, address: `${id}:1` }));
  const storage = await LogStorage.open({
    directory,
    memberId: "c1",
    clusterId: "k1",
    disk: realDisk,
    clock: systemClock,
    logger: silentLogger,
  });
  await storage.append({
    entries: [
      foundingEntry(members.slice(0, 2)),
      { index: 2, term: 3, kind: "members", payload: encodeMembership(members) },
    ],
    hardState: { term: 8, vote: null, commit: 1 },
  });
  await storage.close();
  await writeTierFile(directory, { ...newTierFile("c1"), clusterId: "k1", hasLog: true });

  const options = { address: "c1:1", clock: systemClock, logger: silentLogger };
  const { last, lost } = await forceNewTier(named, options);
  const first = await readTierFile(directory);
  await forceNewTier(named, options);
  const second = await readTierFile(directory);

  assert.deepEqual([last, lost], [{ index: 3, term: 8 + 2 ** 20 }, ["c2", "c3"]]);
  assert.deepEqual(await readNewestMembers(directory), members.slice(0, 1));
  const incarnations = ["", first?.incarnation, second?.incarnation];
  assert.equal(new Set(incarnations).size, 3);
  assert.deepEqual([second?.clusterId, second?.diskId], ["k1", first?.diskId]);
});

test("directories of different tiers are not compared", () => {
  const other = survivor("c2", 1, 1, { clusterId: "k2" });

  assert.throws(() => assertOneTier([survivor("c1", 1, 1), other]), {
    message: /2 different coordinator tiers: k1, k2/,
  });
  assert.doesNotThrow(() => assertOneTier([survivor("c1", 1, 1), { ...other, clusterId: "" }]));
});

const MEMBERS = ["c1", "c2", "c3", "c4", "c5"].map((id) => ({
  id,
  role: "voter" as const,
  address: `${id}:1`,
}));

/** The results of c1 probing c2 to c5. */
const probesOf = (...states: readonly MemberProbe["state"][]): readonly MemberProbe[] =>
  MEMBERS.slice(1).map((member, at) => ({ ...member, state: states[at] ?? "unreachable" }));

test("recovery is allowed if the local member and the reachable ones are a minority", () => {
  assert.doesNotThrow(() => assertQuorumLost("c1", MEMBERS, probesOf()));
  assert.doesNotThrow(() => assertQuorumLost("c1", MEMBERS, probesOf("reachable")));
  assert.doesNotThrow(() => assertQuorumLost("c1", MEMBERS.slice(0, 1), []));
});

test("recovery is refused, naming the reachable members, if starting the local member would restore the quorum", () => {
  assert.throws(() => assertQuorumLost("c1", MEMBERS, probesOf("reachable", "reachable")), {
    code: "CONFLICT",
    message:
      /c2 \(c2:1\) and c3 \(c3:1\) are reachable, so the 5 voting coordinators can still form a quorum/,
    hint: /start "c1" again/,
  });
});

test("neither reachable learners nor a local non-voter count toward the quorum", () => {
  const learners = probesOf("reachable", "reachable", "reachable").map((each) => ({
    ...each,
    role: "learner" as const,
  }));

  assert.doesNotThrow(() => assertQuorumLost("c1", MEMBERS, learners));
  assert.doesNotThrow(() => assertQuorumLost("c9", MEMBERS, probesOf("reachable", "reachable")));
});

test("recovery is refused if any member reports that the local one was removed", () => {
  assert.throws(() => assertQuorumLost("c1", MEMBERS, probesOf("unreachable", "removed")), {
    code: "CONFLICT",
    message: /c3 \(c3:1\) reports that it was removed/,
    hint: /a new coordinator\.id/,
  });
});
