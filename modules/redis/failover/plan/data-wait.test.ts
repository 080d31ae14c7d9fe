import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import {
  EMPTY,
  FROM_AOF,
  exited,
  failoverTo,
  fenced,
  fromRdb,
  planned,
  recorded,
} from "../../../../test/support/failover-plans.js";
import { NOW_MS, aServer, aView, anAgent, someEvidence } from "../../../../test/support/failover-views.js";
import { plan } from "./plan.js";

/** The coordinators lost power too, so they have not seen the primary's end. */
const UNSEEN = { evidence: someEvidence({ lastSeen: undefined }) };

const DOUBTFUL = [
  ["restarted from an RDB file of unknown age", fromRdb(500), UNSEEN],
  ["restarted with far fewer keys", { ...FROM_AOF, keys: 60 }, {}],
  ["restarted just before the primary was lost", FROM_AOF, recorded({ behindSinceMs: 1 })],
  ["has just begun a full sync", FROM_AOF, recorded({ exclusion: "syncing" })],
  ["was not attached yet", { replicationId: "old" }, { evidence: someEvidence({ replicas: {} }) }],
] as const;

for (const [what, status, changes] of DOUBTFUL)
  test(`a replica that ${what} is promoted after 30 s, or after wait_for_primary`, () => {
    const replica = fenced("b:1", { ...status, uptimeMs: 600_000 });
    const after = (lostMs, policy = {}) =>
      planned([exited(lostMs), replica], { ...changes, policy: { ...CONFIG_DEFAULTS.failover, ...policy } });

    assert.match(after(29_000), /waits for the primary until .* then promotes b:1/);
    assert.equal(after(30_000), "begin b:1");
    assert.equal(after(30_000, { busyTimeoutMs: 600_000 }), "begin b:1");
    assert.match(after(119_000, { waitForPrimaryMs: 120_000 }), /waits for the primary/);
    assert.equal(after(120_000, { waitForPrimaryMs: 120_000 }), "begin b:1");
  });

test("a host that returns after the wait gets down_after to start its server", () => {
  const after = (returnedAgoMs: number): string => {
    const liveness = { activity: "gone", silentMs: null, isProcessVisible: false };
    const agent = anAgent({ liveness, runId: "run", returnedMs: NOW_MS - returnedAgoMs });
    const replica = fenced("b:1", { ...fromRdb(500), uptimeMs: 600_000 });
    return planned([{ ...exited(60_000), agent }, replica], UNSEEN);
  };

  assert.match(after(100), /waits for the primary/);
  assert.equal(after(5_000), "begin b:1");
});

test("a replica that restarted long before the primary's loss is not taken for in sync", () => {
  const lost = { ...exited(15_000, { cutIndex: 9 }), failure: { kind: "silent", message: "no response" } };
  const after = (uptimeMs: number): string => planned([lost, fenced("b:1", { ...FROM_AOF, uptimeMs })]);

  assert.equal(after(14_000), "begin b:1");
  assert.match(after(20_000), /waits for the primary/);
});

test("the failover continues after the removal of a primary that had exited, but not of one that may run", () => {
  const replicas = [fenced("b:1", { offset: 990 }), fenced("c:1", {})];
  const closed = { evidence: someEvidence({ isClosed: true }) };

  assert.equal(planned(replicas, closed), "begin c:1");
  assert.equal(planned(replicas, { inProgress: failoverTo("c:1") }), "promote c:1");
  for (const waiting of [
    planned(replicas),
    planned(replicas, { ...closed, mayBeRestored: true }),
    planned([replicas[0], aServer("c:1", null)], closed),
    planned([fenced("b:1", { offset: 100 })], {
      evidence: { ...recorded({ exclusion: "lagging" }).evidence, isClosed: true },
    }),
  ])
    assert.match(waiting, /^wait: The primary a:1 was removed/);
});

test("the record of a promotion after the wait says what may be lost, and where it is", () => {
  const { choice } = plan(aView([exited(30_000), fenced("b:1", fromRdb(500))], UNSEEN));

  assert.match(choice.reason, /b:1 restarted, and may have lost data\. Newer writes may remain on a:1/);
});

test("after a long power cut, the first host to return waits for the others", () => {
  const after = (uptimeMs) =>
    planned([exited(3_600_000), fenced("b:1", { ...fromRdb(500), uptimeMs })], UNSEEN);

  assert.match(after(5_000), /waits for the primary/);
  assert.equal(after(30_000), "begin b:1");
});

test("a primary with an old snapshot waits 30 s for a replica that was in sync, and not for an outdated one", () => {
  // The leader is new, so only the uptime shows how long the replica has had to return.
  const after = (uptimeMs, changes = {}) =>
    planned(
      [{ ...fenced("a:1", { ...fromRdb(400), uptimeMs }), watchedMs: NOW_MS }, aServer("b:1", null)],
      changes,
    );

  assert.match(after(29_000), /waits for b:1 until/);
  assert.equal(after(30_000), "begin a:1");
  assert.equal(after(0, { evidence: someEvidence({ outdated: ["b:1"] }) }), "begin a:1");
});

test("a primary that loads for long is replaced by a replica that lacks its last writes", () => {
  const after = (lostMs) =>
    planned([
      { ...fenced("a:1", { ...FROM_AOF, isLoading: true, uptimeMs: 1_000 }), writableMs: NOW_MS - lostMs },
      fenced("b:1", { offset: 800 }),
    ]);

  assert.match(after(9_000), /waits for the primary until/);
  assert.equal(after(30_000), "begin b:1");
});

test("an AOF whose keys were deleted is no loss, even if none is left", () => {
  for (const status of [{ keys: 10 }, { keys: 0, aofBytes: 100_000 }])
    assert.equal(
      planned([fenced("a:1", { ...FROM_AOF, ...status }), aServer("b:1", null)], UNSEEN),
      "begin a:1",
    );
});

test("an empty primary waits for an operator while a replica is missing, unless the cluster is a cache", () => {
  const servers = [{ ...fenced("a:1", EMPTY), watchedMs: 0 }, aServer("b:1", null)];

  assert.match(planned(servers), /b:1 still holds/);
  assert.equal(
    planned(servers, { policy: { ...CONFIG_DEFAULTS.failover, acceptDataLoss: true } }),
    "begin a:1",
  );
});

test("a server that restarts from an empty snapshot waits for an operator, like any empty one", () => {
  const empty = { ...fromRdb(0), keys: 0, uptimeMs: 600_000 };

  assert.match(planned([exited(600_000), fenced("b:1", empty)], UNSEEN), /no replica is eligible/);
  assert.match(
    planned([{ ...fenced("a:1", empty), watchedMs: 0 }, aServer("b:1", null)], UNSEEN),
    /b:1 still holds/,
  );
});

test("an empty snapshot whose offset is recent is an emptied queue, so the wait for a replica ends", () => {
  const lastSeen = { ...someEvidence().lastSeen, requiredOffset: 500 };
  const primary = fenced("a:1", { ...fromRdb(600), hasBacklog: true, keys: 0, uptimeMs: 30_000 });

  assert.equal(
    planned([primary, aServer("b:1", null)], { evidence: someEvidence({ lastSeen }) }),
    "begin a:1",
  );
});

test("the target of a failover has to wait for data again if it restarts", () => {
  const inProgress = { ...failoverTo("b:1"), beganAtMs: NOW_MS - 10_000 };
  const after = (uptimeMs) =>
    planned([exited(20_000), fenced("b:1", { ...fromRdb(500), uptimeMs })], { ...UNSEEN, inProgress });

  assert.deepEqual([after(15_000), after(9_000), after(2_000)], ["promote b:1", "abort", "abort"]);
});

test("replica-priority 0 holds for a cache too", () => {
  const policy = { ...CONFIG_DEFAULTS.failover, acceptDataLoss: true };

  assert.match(
    planned([exited(3_600_000), fenced("b:1", { priority: 0 })], { policy }),
    /no replica is eligible/,
  );
});

test("a replica whose link to the leader keeps flapping delays a failover by at most 30 s", () => {
  const flapping = aServer("b:1", null, { probedMs: NOW_MS - 100, respondedMs: NOW_MS - 100 });

  assert.equal(planned([exited(29_000), flapping, aServer("c:1", {})]), "probeAgain");
  assert.equal(planned([exited(30_000), flapping, aServer("c:1", {})]), "begin c:1");
});

test("a new leader waits for a replica whose reports had not reached it before its election", () => {
  const unheard = aServer("b:1", null, { probedMs: NOW_MS - 100, respondedMs: NOW_MS - 60_000 });

  assert.equal(planned([exited(2_000), unheard, aServer("c:1", {})]), "probeAgain");
});

test("a damaged replica loses to an intact one, but not to one that is too old", () => {
  const damaged = aServer("b:1", { hasFailedWrites: true, offset: 1_050, priority: 1 });
  const request = { kind: "promote", addr: "c:1", isForced: false };

  assert.equal(planned([exited(), damaged, aServer("c:1", {})]), "begin c:1");
  assert.equal(planned([exited(), damaged, aServer("c:1", {})], { request }), "begin c:1");
  assert.equal(planned([exited(), damaged, aServer("c:1", EMPTY)]), "begin b:1");
});

test("a former primary is backed up before it copies a damaged successor, although their offsets are equal", () => {
  const beside = (hasFailedWrites) =>
    planned([aServer("a:1", { role: "primary", hasFailedWrites }), fenced("x:1", {})]);

  assert.deepEqual([beside(false), beside(true)], ["attach x:1", "backUp x:1"]);
});

test("wait_replicas accepts no proof for a replica on which writes have failed", () => {
  const roster = { waitReplicas: 1, members: { "a:1": { runId: "run" }, "b:1": { runId: "b" } } };
  const after = (hasFailedWrites) =>
    planned([exited(), fenced("b:1", { runId: "b", hasFailedWrites })], {
      policy: { ...CONFIG_DEFAULTS.failover, waitReplicas: 1 },
      evidence: someEvidence({
        roster,
        replicas: { "b:1": { runId: "b", behindSinceMs: null, exclusion: null } },
      }),
    });

  assert.equal(after(false), "begin b:1");
  assert.match(after(true), /may hold confirmed writes that b:1 lacks/);
});

test("the time in which a primary rejects writes does not count against its replicas", () => {
  const after = (lostMs, status, rejection, changes = {}) => {
    const { evidence } = recorded({ behindSinceMs: 1_000, exclusion: "disconnected" });
    const replica = fenced("b:1", { offset: 400, linkDownMs: 600_000, uptimeMs: 900_000, ...status });
    return planned([exited(lostMs), replica], { evidence: { ...evidence, rejection, ...changes } });
  };
  const [soon, late] = [
    { sinceMs: 4_000, requiredOffset: 400 },
    { sinceMs: 20_000, requiredOffset: 900 },
  ];

  assert.equal(after(10_000, {}, soon), "begin b:1");
  assert.match(after(29_000, {}, soon, { lastSeen: undefined }), /waits for the primary until/);
  for (const status of [FROM_AOF, fromRdb(400)]) {
    assert.match(after(29_000, status, soon), /waits for the primary until/);
    assert.equal(after(30_000, status, soon), "begin b:1");
    assert.match(after(600_000, status, late), /no replica is eligible/);
  }
  for (const status of [EMPTY, fromRdb(100), { replicationId: "foreign" }])
    assert.match(after(600_000, status, soon), /no replica is eligible/);
  assert.match(after(600_000, {}, late), /no replica is eligible/);
});

test("an excluded replica makes the failover wait for an operator only if its offset shows the loss", () => {
  for (const exclusion of ["lagging", "disconnected"]) {
    const evidence = {
      ...recorded({ behindSinceMs: 1, exclusion }).evidence,
      lastSeen: undefined,
      overdueOffset: 500,
      outdated: ["b:1"],
    };
    const after = (lostMs, offset) => planned([exited(lostMs), fenced("b:1", { offset })], { evidence });

    assert.match(after(29_000, 500), /waits for the primary until/);
    assert.equal(after(30_000, 500), "begin b:1");
    assert.match(after(600_000, 499), /no replica is eligible/);
  }
});

test("a replica that lacks writes from before the leader's first sample is of unknown age", () => {
  const evidence = someEvidence({
    lastSeen: { atMs: 0, offset: 1_000, settledOffset: 900, firstOffset: 700 },
  });
  const after = (lostMs, offset) => planned([exited(lostMs), fenced("b:1", { offset })], { evidence });

  assert.equal(after(10_000, 700), "begin b:1");
  assert.match(after(29_000, 699), /b:1 lacks writes of unknown age/);
  assert.equal(after(30_000, 699), "begin b:1");
});

test("the pings of an idle primary are not taken for missing writes", () => {
  const PING = "*1\r\n$4\r\nping\r\n".length;
  const lastSeen = { atMs: 0, offset: 1_000, settledOffset: 1_000 };
  const after = (lostMs, status, evidence) =>
    planned([exited(lostMs), fenced("b:1", { ...status, uptimeMs: 600_000 })], {
      evidence: someEvidence(evidence),
    });

  for (const offset of [1_000 - PING, 1_000 - 3 * PING]) {
    assert.equal(after(10_000, { offset }, { lastSeen: { ...lastSeen, firstOffset: 1_000 } }), "begin b:1");
    assert.equal(
      after(30_000, fromRdb(offset), { lastSeen: { ...lastSeen, requiredOffset: 1_000 } }),
      "begin b:1",
    );
    assert.equal(after(30_000, fromRdb(offset), { lastSeen: undefined, overdueOffset: 1_000 }), "begin b:1");
  }
  assert.match(
    after(600_000, fromRdb(970), { lastSeen: undefined, overdueOffset: 1_000 }),
    /no replica is eligible/,
  );
});

test("a replica that was recorded as outdated is not excused by a first missed write as small as pings", () => {
  const { evidence } = recorded({ behindSinceMs: 1, exclusion: "disconnected" });
  const changes = { evidence: { ...evidence, lastSeen: undefined, overdueOffset: 1_042, outdated: ["b:1"] } };

  for (const status of [fromRdb(1_000), { offset: 1_000, linkDownMs: 600_000 }])
    assert.match(
      planned([exited(600_000), fenced("b:1", { ...status, uptimeMs: 900_000 })], changes),
      /no replica is eligible/,
    );
});

test("a leader that saw the primary for a moment takes a replica for too old only if it was behind", () => {
  const lastSeen = { atMs: 0, offset: 1_000, settledOffset: 0, firstOffset: 1_000 };
  const after = (lostMs, behindSinceMs) =>
    planned([exited(lostMs), fenced("b:1", { offset: 900, linkDownMs: lostMs + 2_000 })], {
      evidence: { ...recorded({ behindSinceMs }).evidence, lastSeen },
    });

  assert.equal(after(100, null), "begin b:1");
  assert.match(after(29_000, 1), /b:1 lacks writes of unknown age/);
  assert.equal(after(30_000, 1), "begin b:1");
});

test("progress does not excuse a replica that was seen to be slow, or whose link has ended", () => {
  const after = (entry, status) =>
    planned([exited(600_000), fenced("b:1", { offset: 900, ...status })], {
      evidence: {
        ...recorded({ behindSinceMs: 1, exclusion: "lagging", ...entry }).evidence,
        lastSeen: undefined,
        overdueOffset: 500,
      },
    });

  assert.equal(after({}, { linkDownMs: 600_000 }), "begin b:1");
  assert.match(after({ isSlow: true }, { linkDownMs: 600_000 }), /no replica is eligible/);
  assert.match(after({}, { linkDownMs: 700_000 }), /no replica is eligible/);
  // A restart forgets the link, which proves nothing.
  assert.equal(after({}, { ...fromRdb(900), uptimeMs: 60_000 }), "begin b:1");
  assert.match(after({}, { ...fromRdb(400), uptimeMs: 60_000 }), /no replica is eligible/);
});

test("the wait after a power cut counts from the first return, not from a server that stayed up or a later restart", () => {
  const best = (uptimeMs) => fenced("b:1", { ...fromRdb(500), uptimeMs });
  const other = (data, uptimeMs) => fenced("c:1", { ...data, uptimeMs });

  assert.match(
    planned([exited(300_000), best(1_000), other(EMPTY, 900_000)], UNSEEN),
    /waits for the primary until/,
  );
  assert.equal(planned([exited(300_000), best(1_000), other(fromRdb(400), 30_000)], UNSEEN), "begin b:1");
});

test("a primary that refuses a new leader is presumed dead only if it lost its agent just before", () => {
  const after = (agentLostAgoMs) => {
    const watchedMs = NOW_MS - 20_000;
    const endedMs = watchedMs - agentLostAgoMs;
    const agent =
      agentLostAgoMs === null
        ? null
        : anAgent({ runId: "run", state: "unable", reportedMs: endedMs, endedMs });
    const primary = aServer("a:1", null, { agent, watchedMs, respondedMs: watchedMs, wasRefused: true });
    return planned([primary, { ...fenced("b:1", { linkDownMs: 20_000 }), detachedSinceMs: 0 }], {
      ...UNSEEN,
      withheldSinceMs: 0,
    });
  };

  assert.equal(after(5_000), "begin b:1");
  assert.match(after(60_000), /may still accept writes/);
  assert.match(after(null), /may still accept writes/);
});

test("after a power cut that no leader saw, a snapshot that lacks overdue writes is left to the operator", () => {
  const evidence = someEvidence({ lastSeen: undefined, overdueOffset: 900 });
  const after = (offset) =>
    planned([exited(600_000), fenced("b:1", { ...fromRdb(offset), uptimeMs: 60_000 })], { evidence });

  assert.equal(after(900), "begin b:1");
  assert.match(after(100), /no replica is eligible/);
});

test("a server that is known to be too old does not block another that nothing tells apart from it", () => {
  const servers = [exited(30_000), fenced("b:1", FROM_AOF), fenced("c:1", FROM_AOF)];

  assert.equal(
    planned(servers, { evidence: someEvidence({ replicas: {}, outdated: ["b:1"] }) }),
    "begin c:1",
  );
});

test("a server is not preferred to one that is known to be too old if their offsets are equal", () => {
  const stale = { offset: 100, linkDownMs: 900_000 };
  const servers = [exited(600_000), fenced("b:1", stale), fenced("c:1", stale)];
  const evidence = someEvidence({ replicas: {}, outdated: ["b:1"] });

  assert.match(planned(servers, { evidence }), /no replica is eligible/);
});

test("a replica under the primary's last ID wins against an equal offset from before its promotion", () => {
  const history = [
    { id: "next", endOffset: null },
    { id: "id", endOffset: 1_000 },
  ];
  const synced = fenced("c:1", { replicationId: "next" });
  const changes = { evidence: someEvidence({ history }) };

  assert.equal(planned([fenced("a:1", fromRdb(1_000)), synced], changes), "begin c:1");
  assert.equal(planned([exited(), fenced("b:1", {}), synced], changes), "begin c:1");
});

test("a primary that restarts unfenced from a current snapshot stays, although it has taken a new ID", () => {
  const restarted = { ...fromRdb(1_000), replicationId: "next", previous: { id: "id", endOffset: 1_000 } };

  assert.equal(planned([fenced("a:1", restarted), fenced("b:1", {})]), "begin a:1");
});

test("a wait for data announces no promotion that needs an operator", () => {
  const agent = anAgent({ runId: "run", state: "unable", reportedMs: 0 });
  const replica = { ...fenced("b:1", { ...fromRdb(500), uptimeMs: 10_000 }), detachedSinceMs: 0 };
  const when = (changes) =>
    planned([aServer("a:1", null, { agent }), replica], {
      evidence: someEvidence({ lastSeen: undefined, ...changes }),
      withheldSinceMs: 0,
    });

  assert.match(when({}), /^wait: a:1 may still accept writes.* b:1 may lack writes .* --force$/);
  assert.doesNotMatch(when({}), /then promotes/);
  assert.match(when({ isClosed: true }), /^wait: [^|]* then promotes b:1/);
});
