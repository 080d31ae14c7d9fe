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
  healthy,
  planned,
  recorded,
} from "../../../../test/support/failover-plans.js";
import {
  NOW_MS,
  aServer,
  aView,
  anAgent,
  someEvidence,
  withTerms,
} from "../../../../test/support/failover-views.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";
import type { Activity } from "../../../../common/model/redis/lease.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { overwriteId } from "../datasets/overwrites.js";
import { roleChangeProblems } from "../role-changes.js";
import { plan } from "./plan.js";
import { successorOf } from "./succession.js";
import type { ClusterView, ServerView } from "../view.js";

test("the replica with the most data is promoted, then by replica-priority, then by zone", () => {
  const near = { agent: anAgent({ state: "following", zone: "z" }) };
  const primary = { ...exited(), agent: anAgent({ zone: "z" }) };

  assert.equal(
    planned([primary, aServer("b:1", { priority: 1 }), aServer("c:1", { offset: 1_001 })]),
    "begin c:1",
  );
  assert.equal(planned([primary, aServer("b:1", {}, near), aServer("c:1", { priority: 1 })]), "begin c:1");
  assert.equal(planned([primary, aServer("b:1", {}), aServer("c:1", {}, near)]), "begin c:1");
  assert.equal(planned([primary, aServer("b:1", { priority: 0 }), aServer("c:1", {})]), "begin c:1");
});

test("a poor primary that is ahead is promoted, and hands over if it is unwanted", () => {
  const absent = { agent: anAgent({ state: "unable", reportedMs: 0 }) };
  for (const [status, changes, isInterim] of [
    [{ priority: 0 }, {}, true],
    [{}, { isOutOfService: true }, true],
    [{}, absent, undefined],
    [{}, { agent: anAgent({ isStopping: true }) }, undefined],
  ]) {
    const { choice } = plan(
      aView([exited(), aServer("b:1", { ...status, offset: 1_001 }, changes), aServer("c:1", {})]),
    );

    assert.deepEqual([choice.addr, choice.isInterim], ["b:1", isInterim]);
    assert.equal(choice.hasPriorityZero === true, status.priority === 0);
  }
  const interim = { record: { ...aView([]).record, isInterim: true } };
  assert.equal(planned([healthy, aServer("b:1", { isLinkUp: true })], interim), "switchover b:1");
  assert.equal(planned([healthy, aServer("b:1", { isLinkUp: true, priority: 0 })], interim), "wait");
  assert.equal(planned([healthy, fenced("b:1", {})], interim), "attach b:1");
  assert.match(planned([exited(), aServer("b:1", { priority: 0 })]), /no replica is eligible/);
});

test("an interim primary hands over only to a replica that will stay, and needs coordinators that know it", () => {
  const interim = { record: { ...aView([]).record, isInterim: true } };
  for (const agent of [anAgent({ reportedMs: 0 }), anAgent({ isStopping: true })])
    assert.equal(planned([healthy, aServer("b:1", { isLinkUp: true }, { agent })], interim), "wait");

  const unwanted = aServer("b:1", { offset: 1_001 }, { isOutOfService: true });
  assert.equal(planned([exited(), unwanted, aServer("c:1", {})], { allowsInterim: false }), "begin c:1");
});

test("a primary that restarts from an old snapshot while it is being resumed is compared with its replicas", () => {
  const inProgress = failoverTo("a:1");
  const status = {
    ...fromRdb(400),
    role: "primary",
    replicationId: "new",
    previous: { id: "id", endOffset: 400 },
  };

  assert.equal(planned([aServer("a:1", status), aServer("b:1", {})], { inProgress }), "fence a:1");
});

test("a restarted primary with its last offset is not replaced by a replica without one", () => {
  assert.equal(planned([fenced("a:1", fromRdb(1_000)), fenced("b:1", FROM_AOF)]), "begin a:1");
});

test("a replica that is ahead and has rejected its promotion is not passed over", () => {
  const ahead = aServer("b:1", { offset: 1_001 });
  const problem = { message: "b:1 rejected REPLICAOF", hint: "Grant it" };
  const rejected = { ...ahead, attempts: { ...ahead.attempts, retryAtMs: NOW_MS + 1, problem } };

  assert.match(planned([exited(), rejected, aServer("c:1", {})]), /^wait: b:1 rejected/);
});

test("the offset of a replica that has flushed its data proves nothing", () => {
  const flushed = aServer("b:1", { keys: 0, hasBacklog: false });

  assert.match(planned([exited(), flushed]), /no replica is eligible.*b:1 is empty/);
  assert.equal(planned([fenced("a:1", fromRdb(400)), flushed]), "begin a:1");
  assert.equal(planned([exited(), flushed], { evidence: someEvidence({ keys: 0 }) }), "begin b:1");
});

test("a replica that the leader saw lagging is eligible if its position shows that it has caught up", () => {
  const lastSeen = { atMs: 0, offset: 1_000, settledOffset: 900, requiredOffset: 500 };
  const evidence = { ...recorded({ exclusion: "lagging" }).evidence, lastSeen };

  assert.equal(planned([exited(10_000), aServer("b:1", { offset: 500 })], { evidence }), "begin b:1");
  assert.match(planned([exited(10_000), aServer("b:1", { offset: 499 })], { evidence }), /max_lag/);
});

test("the predecessor replaces a primary that is lost within max_lag of its promotion", () => {
  const history = [
    { id: "id", endOffset: null },
    { id: "old", endOffset: 1_000 },
  ];
  const after = (reignMs: number): string => {
    const { record } = aView([]);
    return planned([exited(), fenced("b:1", { replicationId: "old" })], {
      record: { ...record, replaced: "b:1", end: { ...record.end, atMs: NOW_MS - reignMs } },
      evidence: someEvidence({ history, replicas: {} }),
    });
  };

  assert.equal(after(1_000), "begin b:1");
  assert.match(after(6_000), /waits for the primary/);
});

const INELIGIBLE: readonly (readonly [string, Partial<ServerStatus>, Partial<ClusterView>, RegExp])[] = [
  ["lags", { offset: 400 }, recorded({ exclusion: "lagging" }), /max_lag.*loses at least 600 bytes/],
  ["was disconnected", { linkDownMs: 15_000 }, recorded({ exclusion: "disconnected" }), /max_disconnect/],
  ["was disconnected while no leader watched", { linkDownMs: 15_000 }, {}, /max_disconnect/],
  [
    "is in its first sync",
    { ...EMPTY, runId: "run" },
    recorded({ exclusion: "syncing" }),
    /not completed a sync.*0 keys \(the primary had 100\)/,
  ],
  ["restarted empty", EMPTY, {}, /restarted, and may have lost data/],
  [
    "restarted from an RDB file that is known to be old",
    fromRdb(500),
    {
      evidence: someEvidence({
        lastSeen: { atMs: 0, offset: 1_000, settledOffset: 900, requiredOffset: 600 },
      }),
    },
    /snapshot that lacks more than 5 ?s of writes/,
  ],
  [
    "restarted and copied an unknown server",
    { ...FROM_AOF, linkDownMs: 0 },
    {},
    /copied a dataset that is not the primary's/,
  ],
  [
    "has been syncing for longer than max_disconnect",
    FROM_AOF,
    { evidence: { ...recorded({ exclusion: "syncing" }).evidence, outdated: ["b:1"] } },
    /not completed a sync/,
  ],
  ["replicates from elsewhere", { source: "x:1", replicationId: "x" }, {}, /replicates from x:1/],
];

for (const [why, status, changes, message] of INELIGIBLE)
  test(`a replica that ${why} is not promoted, and the message says what promoting it would lose`, () => {
    const after = (lostMs: number, policy = {}): string => {
      const link = status.linkDownMs ? { linkDownMs: status.linkDownMs + lostMs } : {};
      return planned([exited(lostMs), aServer("b:1", { ...status, ...link })], {
        ...changes,
        policy: { ...CONFIG_DEFAULTS.failover, ...policy },
      });
    };
    const action = after(900_000);

    assert.match(action, /^wait: .*no replica is eligible.*duckctl nodes promote cache ADDR$/);
    assert.match(action, message);
    assert.match(after(9_000, { acceptDataLoss: true }), /waits for the primary until/);
    assert.equal(after(10_000, { acceptDataLoss: true }), "begin b:1");
  });

test("an eligible replica that may lack writes is promoted only after the primary had time to return", () => {
  for (const [status, waitMs] of [
    [{ offset: 800 }, 10_000],
    [FROM_AOF, 30_000],
    [fromRdb(1_000), 30_000],
  ]) {
    assert.match(
      planned([exited(waitMs - 1_000), aServer("b:1", status)]),
      /^wait: .*waits for the primary until/,
    );
    assert.equal(planned([exited(waitMs), aServer("b:1", status)]), "begin b:1");
  }
});

test("a promotion records the loss of writes that the leader saw just before the primary exited", () => {
  const lastSeen = { atMs: NOW_MS, offset: 1_053, settledOffset: 1_000 };
  const inProgress = failoverTo("b:1");
  const view = aView([exited(0), aServer("b:1", { role: "fenced" })], {
    inProgress,
    evidence: someEvidence({ lastSeen }),
  });

  assert.deepEqual([plan(view).kind, plan(view).lostBytes], ["promote", 53]);
});

test("a replica that has restarted does not prolong the wait for the primary if another one has the same data", () => {
  const [running, restarted] = [{ offset: 800 }, fromRdb(800)];
  for (const [b, c] of [
    [running, restarted],
    [restarted, running],
  ]) {
    const replicas = [aServer("b:1", b), aServer("c:1", c)];

    assert.match(planned([exited(9_000), ...replicas]), /^wait: .*waits for the primary until/);
    assert.match(planned([exited(10_000), ...replicas]), /^begin/);
  }
});

test("all servers that can be attached are attached in one step", () => {
  assert.equal(planned([healthy, fenced("b:1", {}), fenced("c:1", EMPTY)]), "attach b:1,c:1");
});

const RESTARTS: readonly (readonly [string, Partial<ServerStatus>, Partial<ServerStatus> | null, RegExp])[] =
  [
    ["an AOF with as many keys as a running replica", FROM_AOF, {}, /^begin b:1/],
    ["an AOF with more keys than a running replica", { ...FROM_AOF, keys: 105 }, {}, /^begin b:1/],
    ["an AOF, and a running replica that lacks writes", FROM_AOF, { offset: 800 }, /^begin a:1/],
    ["an AOF with fewer keys than a running replica", { ...FROM_AOF, keys: 99 }, {}, /^begin b:1/],
    ["no persistence, even after it has accepted many new writes", { ...EMPTY, keys: 500 }, {}, /^begin b:1/],
    ["an AOF and more keys than the restarted replica", FROM_AOF, { ...FROM_AOF, keys: 10 }, /^begin a:1/],
    ["a wiped disk, and a replica with its AOF", { ...EMPTY, hasAof: true }, FROM_AOF, /^begin b:1/],
    [
      "an RDB file that is newer than the replica's",
      fromRdb(1_000),
      { ...fromRdb(500), keys: 200 },
      /^begin a:1/,
    ],
    [
      "an RDB file that is older than the replica's",
      fromRdb(400),
      { ...fromRdb(500), keys: 10 },
      /^begin b:1/,
    ],
    ["nothing, like the replica", EMPTY, EMPTY, /^begin a:1/],
    ["its AOF, while the replica is down", FROM_AOF, null, /^begin a:1/],
    ["a current RDB file, while the replica is down", fromRdb(1_000), null, /^begin a:1/],
    ["an old RDB file, while the replica is down", fromRdb(400), null, /^wait: .*waits for b:1 until/],
    ["nothing, while the replica is down", EMPTY, null, /^wait: .*b:1 still holds/],
    ["nothing, and the replica has the snapshot of its first sync", EMPTY, fromRdb(14), /^begin b:1/],
    ["nothing, and that snapshot is empty", EMPTY, { ...fromRdb(0), keys: 0 }, /^begin b:1/],
    ["nothing, and the replica has old data", EMPTY, { ...FROM_AOF, keys: 10 }, /^begin b:1/],
  ];

for (const [what, primary, replica, expected] of RESTARTS)
  test(`the newest data wins when the primary restarts with ${what}`, () => {
    const other = replica === null ? aServer("b:1", null) : fenced("b:1", replica);

    assert.match(planned([fenced("a:1", { ...primary, uptimeMs: 1_000 }), other]), expected);
  });

test("a primary that crashed on a running host stays if its AOF has more keys than the replica", () => {
  const after = (keys: number, formerRunId?: string): string =>
    planned([
      { ...fenced("a:1", { ...FROM_AOF, keys }), agent: anAgent({ state: "fenced", formerRunId }) },
      fenced("b:1", {}),
    ]);

  assert.deepEqual(
    [after(101, "run"), after(100, "run"), after(101)],
    ["begin a:1", "begin b:1", "begin b:1"],
  );
});

test("a replica whose link is still reported up wins against a primary that restarted fenced from an old RDB file", () => {
  assert.equal(planned([fenced("a:1", fromRdb(400)), aServer("b:1", { isLinkUp: true })]), "begin b:1");
});

test("a restarted primary is fenced until the decision is made, and its replicas are detached before it resumes", () => {
  assert.equal(planned([aServer("a:1", { ...EMPTY, role: "primary" }), aServer("b:1", null)]), "fence a:1");
  assert.equal(planned([fenced("a:1", FROM_AOF), aServer("b:1", { offset: 800 })]), "detach b:1");
});

test("a replica that may still receive writes from before the primary's restart from an RDB file is detached first", () => {
  assert.equal(
    planned([fenced("a:1", fromRdb(1000)), aServer("b:1", { offset: 800, isLinkUp: true })]),
    "detach b:1",
  );
});

test("an empty replica that may still receive data from the primary's previous process is detached first", () => {
  const evidence = someEvidence({ replicas: {} });
  const withReplica = (status: object) =>
    planned([fenced("a:1", EMPTY), aServer("b:1", { ...EMPTY, replicationId: "old", ...status })], {
      evidence,
    });

  assert.equal(withReplica({}), "begin a:1");
  assert.equal(withReplica({ isSyncing: true }), "detach b:1");
  assert.equal(withReplica({ isLinkUp: true }), "detach b:1");
});

test("a new leader waits a limited time for the agent of a fenced primary before it resumes writes", () => {
  const withAgent = (changes: Parameters<typeof anAgent>[0]): string =>
    planned([
      { ...fenced("a:1", {}), agent: anAgent({ leaseUntilMs: NOW_MS, ...changes }) },
      aServer("b:1", {}),
    ]);

  assert.equal(withAgent({ reportedMs: -Infinity }), "wait");
  assert.equal(withAgent({ reportedMs: -Infinity, leaseUntilMs: NOW_MS - 10_000 }), "begin a:1");
  assert.equal(withAgent({ state: "fenced" }), "begin a:1");
});

test("a primary whose agent keeps fencing it is replaced only by a replica that has every write", () => {
  const { attempts } = aServer("a:1", {});
  const refenced = aServer(
    "a:1",
    { role: "fenced" },
    {
      agent: anAgent({ state: "fenced", reportedMs: NOW_MS - 60_000 }),
      attempts: { ...attempts, roleChanges: { primary: "a:1", count: 1, atMs: NOW_MS - 5_000 } },
    },
  );
  const withReplica = (status: Partial<ServerStatus>): string =>
    planned([
      refenced,
      aServer("b:1", { isLinkUp: true, ...status }, { agent: anAgent({ state: "following" }) }),
    ]);

  // The silent agent might still lift the fence, so the replacement starts with the end of its lease.
  assert.match(withReplica({}), /^expireLeases detach=b:1/);
  assert.equal(withReplica({ offset: 999 }), "begin a:1");
  assert.equal(withReplica({ keys: 0, hasBacklog: false }), "begin a:1");
});

test("a busy primary gets busy_timeout, and a stopped, stuck or vanished one gets down_after", () => {
  const after = (activity: Activity, silentMs: number): string => {
    const agent = anAgent({ liveness: { activity, silentMs, isProcessVisible: true } });
    return planned([aServer("a:1", null, { agent, respondedMs: NOW_MS - silentMs }), aServer("b:1", {})]);
  };
  const timeouts = { busy: 30_500, unknown: 30_000, stopped: 5_000, stuck: 5_000, gone: 5_000 } as const;

  for (const [activity, timeoutMs] of Object.entries(timeouts)) {
    assert.equal(after(activity as Activity, timeoutMs - 1), "wait", activity);
    assert.equal(after(activity as Activity, timeoutMs), "expireLeases detach=b:1 revoke=a:1", activity);
  }
  assert.equal(after("responsive", 60_000), "wait", "only the leader cannot reach it");
});

test("a lost host is replaced when its lease and its failsafe have both expired", () => {
  const after = (leaseAgoMs: number, detachedAgoMs: number): string => {
    const agent = anAgent({ reportedMs: NOW_MS - 10_000, leaseUntilMs: NOW_MS - leaseAgoMs });
    const detached = aServer("b:1", { role: "fenced" }, { detachedSinceMs: NOW_MS - detachedAgoMs });
    return planned([aServer("a:1", null, { agent }), detached], { withheldSinceMs: 0 });
  };

  assert.equal(after(299, 5_000), "expireLeases detach= revoke=");
  assert.equal(after(5_000, 1_299), "expireLeases detach= revoke=");
  assert.equal(after(300, 1_300), "begin b:1");
});

test("failover does not wait for the lease once the agent reports the primary fenced, unless the agent may resume it", () => {
  const liveness = { activity: "stopped", silentMs: 5_000, isProcessVisible: true } as const;
  const withAgent = (isResumable: boolean): string => {
    const agent = anAgent({ state: "fenced", isResumable, liveness });
    return planned([aServer("a:1", null, { agent }), aServer("b:1", {})], { withheldSinceMs: NOW_MS - 5 });
  };

  assert.equal(withAgent(false), "begin b:1");
  assert.match(withAgent(true), /^expireLeases/);
});

test("a silent primary without a working agent is replaced only by force", () => {
  for (const agent of [null, anAgent({ state: "unable", reportedMs: 0 })]) {
    const servers = [aServer("a:1", null, { agent }), aServer("b:1", {})];
    const request = (isForced: boolean) => ({ request: { kind: "promote", addr: "b:1", isForced } as const });

    assert.match(
      planned(servers),
      /^wait: a:1 may still accept writes.*\| Restore the connection to a:1 .* Or give up the writes .*stop Redis on a:1 .*Only then .*--force$/,
    );
    assert.match(planned(servers, request(false)), /^refuse: a:1 may still accept writes/);
    assert.equal(planned(servers, request(true)), "begin b:1");
  }
});

test("automatic failover respects the mode, an operator's override and a rejected promotion", () => {
  const replica = aServer("b:1", {});
  const problem = { message: "b:1 rejected REPLICAOF", hint: "Grant it" };
  const rejected = { ...replica, attempts: { ...replica.attempts, retryAtMs: NOW_MS + 1, problem } };
  const overlay = { kind: "maintenance", reason: "", untilMs: null };

  assert.equal(planned([exited(), replica], { mode: "manual" }), "wait");
  assert.equal(planned([exited(), replica], { mode: "off" }), "wait");
  assert.equal(planned([exited(100, { overlay }), replica]), "wait");
  assert.equal(planned([exited(), rejected]), "wait: b:1 rejected REPLICAOF | Grant it");
  assert.equal(planned([exited(), rejected, aServer("c:1", {})]), "begin c:1");
});

test("the cooldown delays no failover for a stall, an exit, a lost host or a fence", () => {
  const during = (primary: ServerView) =>
    planned([primary, aServer("b:1", {})], { cooldownUntilMs: NOW_MS + 1 });
  const liveness = { activity: "stuck", silentMs: 10_000, isProcessVisible: true } as const;

  assert.match(during(aServer("a:1", null, { agent: anAgent({ liveness }) })), /^expireLeases/);
  assert.equal(during(exited()), "begin b:1");
  assert.match(during(aServer("a:1", null, { agent: anAgent({ reportedMs: 0 }) })), /^expireLeases/);
  assert.equal(during(fenced("a:1", {})), "begin a:1");
});

test("the cooldown delays the switchover from a primary that cannot save", () => {
  const servers = [{ ...healthy, isRejectingWrites: true }, aServer("b:1", { isLinkUp: true })];

  assert.equal(planned(servers, { cooldownUntilMs: NOW_MS + 1 }), "wait");
  assert.equal(planned(servers, { cooldownUntilMs: NOW_MS }), "switchover b:1");
});

test("an operator's request does not wait for a primary that only the leader on its own host reaches", () => {
  const isolation = { sinceMs: NOW_MS - 6_000, untilMs: NOW_MS, symptom: "was isolated" };
  const primary = aServer("a:1", null, {
    isolation,
    probedMs: NOW_MS,
    respondedMs: NOW_MS,
    agent: anAgent(),
  });
  const after = (request) => planned([primary, aServer("b:1", {})], { request });

  assert.match(after({ kind: "promote", addr: "b:1", isForced: false }), /^expireLeases .*revoke=a:1/);
  assert.match(after({ kind: "promote", addr: "a:1", isForced: false }), /^refuse: a:1 does not respond/);
  assert.match(
    after({ kind: "switchOverFrom", addr: "a:1", requestedMs: NOW_MS }),
    /^refuse: a:1 does not respond/,
  );
});

const lostHost = aServer("a:1", null, { agent: anAgent({ runId: "run", reportedMs: NOW_MS - 10_000 }) });

test("a lost host is replaced one lease after its agent last queried the detached replica", () => {
  const after = (queriedAgoMs: number, failsafeQueries: number | null): string => {
    const times = { detachedSinceMs: NOW_MS, queriedMs: NOW_MS - queriedAgoMs };
    const detached = aServer("b:1", { role: "fenced", failsafeQueries }, times);
    return planned([lostHost, detached], { ...withTerms(), withheldSinceMs: 0 });
  };

  assert.equal(after(5_299, 1), "expireLeases detach= revoke=");
  assert.equal(after(5_300, 1), "begin b:1");
  assert.equal(after(5_300, null), "expireLeases detach= revoke=");
});

test("a silent primary is replaced only with the help of a promotable replica, and an exited one without", () => {
  const replicas = [aServer("b:1", { role: "fenced" }, { detachedSinceMs: 0 }), aServer("c:1", {})];
  const among = (primary: ServerView, promotable: string[]) =>
    planned([primary, ...replicas], { ...withTerms({ promotable }), withheldSinceMs: 0 });

  assert.equal(among(lostHost, ["c:1"]), "expireLeases detach=c:1 revoke=");
  assert.match(among(lostHost, []), /^wait: a:1 may still accept writes.*--force$/);
  assert.equal(among(exited(), []), "begin b:1");
});

test("a replica that is ahead but not promotable replaces a silent primary once a promotable one follows it", () => {
  const detached = (addr: string, offset: number) =>
    aServer(addr, { role: "fenced", offset }, { detachedSinceMs: 0 });
  const inProgress = failoverTo("b:1");
  const changes = { ...withTerms({ promotable: ["c:1"] }), withheldSinceMs: 0, inProgress };

  const { replicationId: id } = detached("b:1", 0).status;
  const restarted = { replicationId: "own", previous: { id, endOffset: 1_001 } };
  const drainedQueue = { keys: 0 };

  for (const more of [{}, restarted, drainedQueue]) {
    const ahead = detached("b:1", 1_001);
    const servers = [lostHost, { ...ahead, status: { ...ahead.status, ...more } }, detached("c:1", 1_000)];

    const { clearance } = plan(aView(servers, changes));

    assert.deepEqual([clearance?.target, clearance?.followers], ["b:1", ["c:1"]]);
  }
});

test("among replicas with the same data, being promotable counts only while the primary may still run", () => {
  const replicas = [aServer("b:1", { priority: 1 }), aServer("c:1", {})];
  const successor = (primary: ServerView) =>
    successorOf(aView([primary, ...replicas], withTerms({ promotable: ["c:1"] })))?.addr;

  assert.deepEqual([successor(lostHost), successor(exited())], ["c:1", "b:1"]);
});

test("a new leader waits for a missing replica whatever its record says, because it may have caught up since", () => {
  const missing = aServer("b:1", null, { probedMs: NOW_MS, respondedMs: NOW_MS });

  for (const exclusion of ["syncing", "restarted", "lagging", "disconnected", undefined]) {
    const entry = exclusion && { "b:1": { runId: "run", behindSinceMs: 1, exclusion } };
    const evidence = someEvidence({ replicas: { "c:1": someEvidence().replicas["c:1"], ...entry } });

    assert.equal(planned([exited(), aServer("c:1", {}), missing], { evidence }), "probeAgain", exclusion);
  }
});

test("a fenced node is adopted, and a switchover begins, only after every other primary is fenced", () => {
  const rival = aServer("c:1", { role: "primary" });
  const leaving = { request: { kind: "switchOverFrom", addr: "a:1" } as const };
  const root = fenced("b:1", { replicationId: "later", offset: 5_000 });

  assert.equal(planned([healthy, aServer("b:1", { isLinkUp: true }), rival], leaving), "fence c:1");
  assert.equal(
    planned([healthy, root, aServer("c:1", { source: "b:1", isLinkUp: true })], { mayBeRestored: true }),
    "fence a:1",
  );
});

test("the agent's report decides whether a primary that refuses connections has exited", () => {
  const liveness = { activity: "gone", silentMs: 0, isProcessVisible: true } as const;
  const withAgent = (server: ServerView, changes) =>
    planned([{ ...server, agent: anAgent({ runId: "run", ...changes }) }, aServer("b:1", {})]);
  const stopped = { liveness, state: "unable", reportedMs: 0 };

  assert.equal(withAgent(exited(), {}), "wait");
  assert.equal(withAgent(aServer("a:1", null), stopped), "begin b:1");
  assert.match(withAgent(aServer("a:1", null), { ...stopped, runId: "earlier" }), /may still accept writes/);
});

test("a primary is presumed dead only if it, its agent and its links vanished together, 10 s ago", () => {
  const after = (agentAgoMs: number, serverAgoMs: number, linkDownMs: number, policy = {}): string => {
    const endedMs = NOW_MS - agentAgoMs;
    const agent = anAgent({ runId: "run", state: "unable", reportedMs: endedMs, endedMs });
    const primary = aServer("a:1", null, { agent, respondedMs: NOW_MS - serverAgoMs });
    const replica = aServer("b:1", { role: "fenced", linkDownMs }, { detachedSinceMs: 0 });
    return planned([primary, replica], {
      withheldSinceMs: 0,
      policy: { ...CONFIG_DEFAULTS.failover, ...policy },
    });
  };
  const needsOperator = /two primaries \| Restore the connection/;

  assert.match(after(9_000, 9_000, 9_000), /presumed dead at/);
  assert.equal(after(10_000, 10_000, 10_000), "begin b:1");
  assert.match(after(60_000, 58_000, 58_000), needsOperator);
  assert.match(after(60_000, 60_000, 55_000), needsOperator);
  assert.match(after(60_000, 60_000, 60_000, { presumeDeadAfterMs: "off" }), needsOperator);
});

test("a leader that started after the primary vanished takes the time of its last response from the log", () => {
  const agent = anAgent({ state: "unable", reportedMs: -Infinity, endedMs: NOW_MS - 60_000 });
  const servers = [
    aServer("a:1", null, { agent, respondedMs: NOW_MS - 30_000 }),
    aServer("b:1", { role: "fenced", linkDownMs: 60_000 }, { detachedSinceMs: 0 }),
  ];
  const lastSeen = (agoMs: number) => {
    const evidence = someEvidence({ lastSeen: { atMs: NOW_MS - agoMs, offset: 1_000, settledOffset: 900 } });
    return plan(aView(servers, { evidence, withheldSinceMs: 0 }));
  };

  assert.match(lastSeen(60_000).choice.reason, /presumed dead/);
  assert.equal(lastSeen(58_000).kind, "wait");
});

test("refused connections prove no exit while a replica is still connected", () => {
  const linked = aServer("b:1", { isLinkUp: true });
  const gone = (isProcessVisible: boolean) => ({
    ...exited(),
    agent: anAgent({ runId: "run", liveness: { activity: "gone", silentMs: 0, isProcessVisible } }),
  });

  assert.deepEqual(
    [exited(), gone(false), gone(true)].map((primary) => planned([primary, linked])),
    ["wait", "wait", "begin b:1"],
  );
});

test("a replica that is connected under a replication ID that only its agent knows disproves an exit too", () => {
  const linkedWith = (runId: string, replicationIds: readonly string[]) => {
    const agent = anAgent({ state: "following", followed: { runId, replicationIds } });
    const status = { isLinkUp: true, replicationId: "other" };
    return planned([exited(), aServer("b:1", status, { agent }), aServer("c:1", {})]);
  };

  assert.equal(linkedWith("run", ["other", "id"]), "wait");
  assert.equal(linkedWith("restarted", ["other", "id"]), "begin c:1");
  assert.equal(linkedWith("run", ["id", "other"]), "begin c:1");
});

test("a server whose agent does not report is the last choice, and is replaced if that agent fences it again", () => {
  const agent = anAgent({ state: "unable", reportedMs: 0 });
  const primary = { ...fenced("a:1", {}), agent, detachedSinceMs: NOW_MS };
  const attempts = { ...primary.attempts, roleChanges: { primary: "a:1", count: 1, atMs: NOW_MS - 500 } };

  assert.equal(planned([exited(), aServer("b:1", {}, { agent }), aServer("c:1", {})]), "begin c:1");
  assert.equal(planned([exited(), aServer("b:1", {}, { agent })]), "begin b:1");
  assert.equal(planned([primary, aServer("b:1", {})]), "begin a:1");
  assert.equal(planned([{ ...primary, attempts }, aServer("b:1", {}, { agent })]), "begin a:1");
  assert.equal(planned([{ ...primary, attempts }, aServer("b:1", { offset: 999 })]), "begin a:1");
  assert.match(planned([{ ...primary, attempts }, aServer("b:1", {})]), /^expireLeases detach=b:1/);
});

test("a detached replica returns to a primary that only the leader cannot reach, if it is the same process", () => {
  const replica = { ...fenced("b:1", {}), detachedSinceMs: 0 };
  const seenAs = (runId: string) =>
    planned([aServer("a:1", null, { agent: anAgent({ runId }), respondedMs: NOW_MS }), replica]);

  assert.deepEqual([seenAs("run"), seenAs("new")], ["attach b:1", "wait"]);
});

test("with automatic failover paused, a fenced primary is reported with the command that resumes it", () => {
  assert.match(
    planned([fenced("a:1", {}), aServer("b:1", {})], { mode: "manual" }),
    /nodes promote cache a:1$/,
  );
});

test("a replica that is about to stop is the last choice for a switchover", () => {
  const [first, second] = ["b:1", "c:1"].map((addr) => aServer(addr, { isLinkUp: true }));
  const stopping = { ...first, attempts: { ...first.attempts, stopAnnouncedMs: NOW_MS } };
  const request = { kind: "switchOverFrom", addr: "a:1" } as const;

  assert.equal(planned([healthy, stopping, second], { request }), "switchover c:1");
  assert.equal(planned([healthy, stopping], { request }), "switchover b:1");
});

test("a former primary that stays away does not block the current one", () => {
  const node = nodeRecord("cache", "c:1", { role: "primary", hasJoined: true });

  assert.equal(planned([fenced("a:1", {}), aServer("b:1", {}), aServer("c:1", null, { node })]), "begin a:1");
});

test("a role that is undone again and again is corrected with a delay and reported, but a writer is fenced immediately", () => {
  const flapping = (server: ServerView, count: number, agoMs: number): ServerView => ({
    ...server,
    attempts: { ...server.attempts, roleChanges: { primary: "a:1", count, atMs: NOW_MS - agoMs } },
  });
  const replica = fenced("b:1", {});

  assert.equal(planned([healthy, flapping(replica, 4, 0)]), "attach b:1");
  assert.equal(planned([healthy, flapping(replica, 7, 3_999)]), "wait");
  assert.equal(planned([healthy, flapping(replica, 7, 4_000)]), "attach b:1");
  assert.equal(planned([{ ...healthy, isRecovering: true }, flapping(replica, 7, 0)]), "attach b:1");
  assert.equal(planned([healthy, flapping(aServer("b:1", { role: "primary" }), 7, 0)]), "fence b:1");
  assert.equal(planned([flapping(fenced("a:1", {}), 7, 0), replica]), "wait");
  assert.match(
    roleChangeProblems(aView([healthy, flapping(replica, 7, 0)]))[0].message,
    /b:1 keeps changing/,
  );
  assert.deepEqual(roleChangeProblems(aView([healthy, flapping(replica, 7, 60_000)])), []);
});

test("a failover waits down_after for a replica that may have confirmed the last writes", () => {
  const refused = { failure: { kind: "refused", message: "" } };
  const beside = (agoMs: number, changes = {}, view = {}): string => {
    const times = { probedMs: NOW_MS - agoMs, respondedMs: NOW_MS - agoMs };
    return planned([exited(), aServer("c:1", {}), aServer("b:1", null, { ...times, ...changes })], view);
  };

  assert.deepEqual([beside(4_999), beside(5_000)], ["probeAgain", "begin c:1"]);
  assert.equal(beside(100, refused), "probeAgain");
  assert.equal(
    beside(2_000, refused, {
      evidence: someEvidence({
        replicas: { ...someEvidence().replicas, "b:1": { runId: "run", behindSinceMs: 1, exclusion: null } },
      }),
    }),
    "begin c:1",
  );
  assert.equal(planned([exited(), aServer("c:1", {}), aServer("b:1", { isLoading: true })]), "probeAgain");
});

test("a failover waits for the former primary, unless the leader knows that nobody has attached it", () => {
  const history = [
    { id: "id", endOffset: null },
    { id: "old", endOffset: 1_000 },
  ];
  const inSync = someEvidence().replicas["c:1"];
  const former = aServer("b:1", null, { probedMs: NOW_MS, respondedMs: NOW_MS });
  const plannedWith = (attempts: object): string =>
    planned([exited(), aServer("c:1", {}), { ...former, attempts: { ...former.attempts, ...attempts } }], {
      evidence: someEvidence({ history, replicas: { "c:1": inSync } }),
    });

  assert.equal(plannedWith({}), "probeAgain");
  assert.equal(plannedWith({ isLeftBehind: true }), "begin c:1");
});

test("the operator needs --force to promote a replica that has less than another", () => {
  const promote = (behind: Partial<ServerStatus>, isForced: boolean): string =>
    planned([exited(), aServer("b:1", behind), aServer("c:1", {})], {
      request: { kind: "promote", addr: "b:1", isForced },
    });

  assert.match(promote({ offset: 990 }, false), /^refuse: c:1 has 10 bytes of writes that b:1 lacks/);
  assert.match(promote(EMPTY, false), /^refuse: c:1 has 100 keys, and b:1 has 0/);
  assert.equal(promote(EMPTY, true), "begin b:1");
});

test("a switchover needs one primary and a replica that is in sync", () => {
  const request = { kind: "promote", addr: "b:1", isForced: false } as const;
  const promote = (status: Partial<ServerStatus>, ...more: readonly ServerView[]): string =>
    planned([healthy, aServer("b:1", status), ...more], { request });

  assert.equal(promote({ isLinkUp: true }), "switchover b:1");
  assert.match(promote({}), /^refuse: b:1 is not in sync/);
  assert.match(promote({ role: "other" }), /^refuse: b:1 is not a standalone/);
  assert.match(
    promote({ isLinkUp: true }, aServer("c:1", { role: "primary" })),
    /^refuse: a:1 and c:1 are each a primary/,
  );
  assert.equal(planned([healthy], { request: { ...request, addr: "a:1" } }), "wait");
  assert.match(planned([healthy, aServer("b:1", null)], { request }), /^refuse: b:1 does not respond/);
});

test("a server is resynchronised only when it holds nothing else, is within max_discard, or has been backed up", () => {
  const history = [
    { id: "id", endOffset: null },
    { id: "old", endOffset: 500 },
  ];
  const repair = (status: Partial<ServerStatus>, policy = {}): string =>
    planned([healthy, fenced("x:1", status)], {
      evidence: someEvidence({ history }),
      policy: { ...CONFIG_DEFAULTS.failover, ...policy },
    });
  const diverged = { replicationId: "old", offset: 600 };

  assert.equal(repair({ replicationId: "old", offset: 500 }), "attach x:1");
  assert.equal(repair(EMPTY), "attach x:1");
  assert.equal(repair(diverged, { maxDiscardBytes: 100 }), "attach x:1");
  assert.equal(repair(diverged, { maxDiscardBytes: 99 }), "backUp x:1");
  assert.equal(repair(FROM_AOF, { maxDiscardBytes: 1e9 }), "backUp x:1");
  assert.equal(repair({ ...diverged, role: "primary" }), "fence x:1");
  assert.equal(repair({ ...diverged, role: "replica", source: "a:1" }), "detach x:1");
  assert.match(
    repair(diverged, { backups: 0 }),
    /^wait: x:1 stays fenced because it holds 100 bytes.*duckctl nodes resync cache x:1$/,
  );
  assert.equal(
    planned([healthy, fenced("b:1", FROM_AOF)]),
    "attach b:1",
    "a replica of this primary that restarted",
  );
});

test("an empty primary overwrites no dataset without a backup, unless that server has replicated from it", () => {
  const empty = aServer("a:1", { role: "primary", keys: 0 });

  assert.equal(planned([empty, fenced("x:1", { offset: 500 })]), "backUp x:1");
  assert.equal(planned([empty, fenced("b:1", { offset: 500 })]), "attach b:1");
});

test("permission to overwrite a dataset does not pass to the next primary", () => {
  const server = fenced("x:1", { replicationId: "old", offset: 600 });
  const first = { evidence: someEvidence({ history: [{ id: "id", endOffset: null }] }) };
  const next = { evidence: someEvidence({ history: [{ id: "next", endOffset: null }] }) };
  const allowedOverwrite = overwriteId(aView([healthy, server], first), server.status as ServerStatus);
  const servers = [healthy, { ...server, attempts: { ...server.attempts, allowedOverwrite } }];

  assert.equal(planned(servers, first), "attach x:1");
  assert.equal(planned(servers, next), "backUp x:1");
});

test("the operator is not advised to discard the only data, when an empty server was chosen first", () => {
  const foreign = aServer("x:1", { role: "primary" }, { isForeign: true });

  assert.match(planned([healthy, foreign]), /To discard the keys: duckctl nodes resync cache x:1/);
  assert.match(
    planned([aServer("a:1", { role: "primary", keys: 0 }), foreign]),
    /a:1 has no keys.*nodes remove cache a:1/,
  );
});

test("after a restore the node that the replicas replicate from is adopted, even if the backup names another", () => {
  const live = { replicationId: "later", offset: 5_000 };
  const restored = (old: ServerView, root: Partial<ServerStatus> | null): string =>
    planned([old, aServer("b:1", root), aServer("c:1", { ...live, source: "b:1", isLinkUp: true })], {
      mayBeRestored: true,
    });

  assert.equal(
    restored(aServer("a:1", { ...live, source: "b:1" }), { ...live, role: "primary" }),
    "begin b:1",
  );
  assert.equal(restored(fenced("a:1", FROM_AOF), { ...live, role: "fenced" }), "begin b:1");
  assert.equal(restored(fenced("a:1", {}), null), "begin b:1");
  assert.match(
    planned([fenced("a:1", {}), fenced("b:1", live)], { mayBeRestored: true }),
    /^wait: .*restored from a backup/,
  );
  assert.equal(planned([healthy, aServer("b:1", { isLinkUp: true })], { mayBeRestored: true }), "wait");
});

test("an empty first primary is not chosen over a disconnected replica with data", () => {
  const fresh = { primary: undefined, record: undefined, evidence: undefined };

  assert.match(
    planned([fenced("a:1", EMPTY), aServer("b:1", {})], fresh),
    /^wait: .*a:1 has 0 keys .* b:1 has 100/,
  );
});

test("after the primary is removed from the cluster, the operator chooses among its replicas", () => {
  const action = planned([aServer("b:1", {}), fenced("c:1", { offset: 10, keys: 10 })]);

  assert.match(action, /^wait: The primary a:1 was removed.*nodes promote cache ADDR$/);
});

test("a record without evidence neither deposes a working primary nor resumes an empty one", () => {
  const older = { evidence: undefined };
  const restartedLongAgo = aServer("a:1", { role: "primary", runId: "new" });

  assert.equal(planned([restartedLongAgo, aServer("b:1", { isLinkUp: true })], older), "wait");
  assert.match(
    planned([fenced("a:1", { ...EMPTY, hasAof: true }), aServer("b:1", null)], older),
    /^wait: .*b:1 still holds/,
  );
});

test("a failed switchover does not delay a failover, and a replica in service is preferred", () => {
  const replica = aServer("b:1", {});
  const tried = { ...replica, attempts: { ...replica.attempts, switchoverAtMs: NOW_MS + 60_000 } };

  assert.equal(planned([exited(), tried]), "begin b:1");
  assert.equal(planned([exited(), { ...replica, isOutOfService: true }, aServer("c:1", {})]), "begin c:1");
});

test("forcing the promotion of a replica that was promoted by hand records it", () => {
  const request = { kind: "promote", addr: "b:1", isForced: true } as const;

  assert.equal(
    planned([aServer("a:1", null), aServer("b:1", { role: "primary" })], { request }),
    "begin b:1",
  );
});

test("a drain waits for a primary that is fenced, but not for a dead node that was replaced", () => {
  const leaving = (addr: string) => ({ request: { kind: "switchOverFrom", addr } as const });

  assert.match(
    planned([fenced("a:1", {}), aServer("b:1", {})], leaving("a:1")),
    /^refuse: a:1 is the primary/,
  );
  assert.equal(planned([healthy, aServer("b:1", null)], leaving("b:1")), "wait");
});

test("a coordinator that has just started lets the primary's agent reconnect before it fails over", () => {
  const agent = anAgent({ reportedMs: Number.NEGATIVE_INFINITY });
  const after = (silentMs: number): string =>
    planned([aServer("a:1", null, { agent, respondedMs: NOW_MS - silentMs }), aServer("b:1", {})]);

  assert.equal(after(9_999), "wait");
  assert.match(after(10_000), /^expireLeases/);
});

test("a link to the primary's previous process neither makes a replica eligible nor exempts it from a backup", () => {
  const evidence = someEvidence({ history: [{ id: "", endOffset: null }], replicas: {} });
  const stale = aServer("b:1", { isLinkUp: true, replicationId: "old" });

  assert.match(planned([exited(), stale], { evidence }), /^wait: .*b:1 has not completed a sync/);
  assert.equal(planned([healthy, stale], { evidence }), "detach b:1");
});

test("a primary that returns with its AOF stays, although a replica that missed its deletions has more keys", () => {
  const primary = { ...fenced("a:1", FROM_AOF), writableMs: NOW_MS - 1_000 };

  assert.equal(planned([primary, fenced("b:1", { offset: 800, keys: 120 })]), "begin a:1");
  assert.equal(
    planned([primary, fenced("b:1", { linkDownMs: 4_000, keys: 120 })], recorded({ behindSinceMs: 1 })),
    "begin a:1",
  );
});

test("a replica that was disconnected from an idle primary is not promoted before the primary had time to return", () => {
  assert.match(
    planned([exited(), aServer("b:1", { linkDownMs: 4_000 })], recorded({ behindSinceMs: 1 })),
    /waits for the primary/,
  );
});

test("when the primary is silent, the leader plans again as soon as the agent's last report is stale", () => {
  const agent = anAgent({ reportedMs: NOW_MS - 600 });

  const action = plan(
    aView([aServer("a:1", null, { agent, respondedMs: NOW_MS - 800 }), aServer("b:1", {})]),
  );

  assert.deepEqual(action, {
    kind: "wait",
    reason: "primaryMayRespond",
    problems: [],
    untilMs: NOW_MS + 100,
  });
});

test("one action checks masterauth on all replicas that are due, and on no other", () => {
  const linked = (addr: string, authenticatedMs: number): ServerView => {
    const server = aServer(addr, { isLinkUp: true });
    return { ...server, attempts: { ...server.attempts, authenticatedMs } };
  };
  const replicas = [linked("b:1", -Infinity), linked("c:1", NOW_MS), linked("d:1", -Infinity)];

  assert.equal(planned([healthy, ...replicas]), "authenticate b:1,d:1");
});

test("a wait names its reason", () => {
  const reasonOf = (servers: readonly ServerView[], changes: Partial<ClusterView> = {}) => {
    const action = plan(aView(servers, changes));
    return action.kind === "wait" ? action.reason : action.kind;
  };
  const linked = aServer("b:1", { isLinkUp: true });

  assert.equal(reasonOf([healthy, linked]), "settled");
  assert.equal(reasonOf([healthy, linked, aServer("c:1", { isLoading: true })]), "loading");
  assert.equal(reasonOf([exited()]), "blocked");
  assert.equal(reasonOf([exited()], { mode: "manual" }), "notManaged");
});

test("the time for an agent to find a restarted coordinator does not begin again when that coordinator becomes the leader", () => {
  const afterRunningFor = (runningMs: number): string => {
    const agent = anAgent({ reportedMs: -Infinity, awaitedSinceMs: NOW_MS - runningMs });
    return planned([aServer("a:1", null, { agent, respondedMs: NOW_MS - 5_000 }), aServer("b:1", {})]);
  };

  assert.equal(afterRunningFor(6_000), "wait");
  assert.match(afterRunningFor(12_000), /^expireLeases/);
});

test("each host may save as many backups of one failover as it keeps", () => {
  const saved = (agent) => ["x", "y", "z"].map((addr) => ({ addr, agent: agent ?? addr }));
  const diverged = { ...fenced("b:1", { offset: 1_100 }), agent: anAgent({ agentId: "b", state: "fenced" }) };
  const evidence = someEvidence({
    history: [
      { id: "new", endOffset: null },
      { id: "id", endOffset: 1_000 },
    ],
    replicas: {},
  });
  const after = (backups) =>
    planned([healthy, diverged], { evidence, record: { ...aView([]).record, backups } });

  assert.equal(after(saved()), "backUp b:1");
  assert.match(after(saved("b")), /this failover has reached that limit/);
});

test("a vanished primary whose host refuses connections is presumed dead although its replicas have restarted", () => {
  const endedMs = NOW_MS - 60_000;
  const agent = anAgent({ runId: "run", state: "unable", reportedMs: endedMs, endedMs });
  const replica = { ...fenced("b:1", fromRdb(1_000)), detachedSinceMs: 0 };
  const when = (kind) =>
    planned(
      [aServer("a:1", null, { agent, respondedMs: endedMs, failure: { kind, message: "" } }), replica],
      { withheldSinceMs: 0 },
    );

  assert.equal(when("refused"), "begin b:1");
  assert.match(when("silent"), /may still accept writes/);
});

test("a primary that the leader lost with its agent is presumed dead, whenever its replicas noticed", () => {
  const endedMs = NOW_MS - 60_000;
  const agent = anAgent({ runId: "run", state: "unable", reportedMs: endedMs, endedMs });
  const replica = { ...fenced("b:1", { linkDownMs: 50_000 }), detachedSinceMs: 0 };
  const when = (kind, probedMs) => {
    const failure = { kind, message: "" };
    const primary = aServer("a:1", null, {
      agent,
      lastRunId: "run",
      respondedMs: endedMs,
      probedMs,
      failure,
    });
    return planned([primary, replica], { withheldSinceMs: 0 });
  };

  assert.equal(when("refused", endedMs), "begin b:1");
  assert.match(when("silent", endedMs), /may still accept writes/);
  assert.match(when("refused", endedMs - 10_000), /may still accept writes/);
});

test("the recorded end of a primary does not count after a restore", () => {
  const agent = anAgent({ runId: "run", state: "unable", reportedMs: 0 });
  const replica = { ...fenced("b:1", {}), detachedSinceMs: 0 };
  const when = (mayBeRestored) =>
    planned([aServer("a:1", null, { agent }), replica], {
      evidence: someEvidence({ isClosed: true }),
      mayBeRestored,
      withheldSinceMs: 0,
    });

  assert.equal(when(false), "begin b:1");
  assert.match(when(true), /may still accept writes/);
});

test("min-replicas-to-write stands in for an agent, once too few replicas can remain on the primary's side", () => {
  const primary = aServer("a:1", null, { agent: anAgent({ state: "unable", reportedMs: 0 }) });
  const detached = (addr, agoMs) => ({ ...fenced(addr, {}), detachedSinceMs: NOW_MS - agoMs });
  const beside = (third, count = 1) =>
    planned([primary, detached("b:1", 60_000), third], {
      evidence: someEvidence({ minReplicas: { count, maxLagMs: 10_000 } }),
      withheldSinceMs: 0,
    });

  assert.equal(beside(aServer("c:1", {})), "expireLeases detach=c:1 revoke=");
  assert.equal(beside(detached("c:1", 11_999)), "expireLeases detach= revoke=");
  assert.equal(beside(detached("c:1", 12_000)), "begin b:1");
  assert.match(beside(aServer("c:1", null)), /may still accept writes/);
  assert.equal(beside(aServer("c:1", null), 2), "begin b:1");
});

test("a primary that is drained is replaced when it exits", () => {
  const overlay = { kind: "drain", reason: "", untilMs: null };

  assert.equal(planned([exited(100, { overlay }), aServer("b:1", {})]), "begin b:1");
});

test("a fenced server with data is not the first primary while the view may be incomplete", () => {
  const fresh = { primary: undefined, record: undefined, evidence: undefined };
  const node = nodeRecord("cache", "b:1", { declaredBy: "agent" });
  const declared = (agoMs) => ({ ...fenced("b:1", FROM_AOF), node, watchedMs: NOW_MS - agoMs });
  const outsider = { addr: "a:1", cluster: "old" };

  assert.match(planned([declared(29_000)], fresh), /only if no other node registers/);
  assert.equal(planned([declared(30_000)], fresh), "begin b:1");
  assert.match(planned([declared(60_000), aServer("a:1", null)], fresh), /data may be on a:1/);
  assert.match(
    planned([declared(60_000), aServer("c:1", { isLinkUp: true })], fresh),
    /they replicate from a:1/,
  );
  for (const server of [declared(60_000), fenced("b:1", EMPTY)])
    assert.match(
      planned([server], { ...fresh, outsider }),
      /a:1 was the primary of these servers in cluster old/,
    );
  const managed = { ...fresh, outsider: { ...outsider, isManaged: true } };
  const empty = (agoMs) => ({ ...fenced("b:1", EMPTY), watchedMs: NOW_MS - agoMs });
  assert.match(planned([declared(60_000)], managed), /a:1 was the primary/);
  assert.match(planned([empty(29_000)], managed), /a:1 was the primary/);
  assert.equal(planned([empty(30_000)], managed), "begin b:1");
});

test("a later leader replaces a primary that an earlier one saw close its connections, even by an unwatched replica", () => {
  const primary = aServer("a:1", null, { agent: anAgent({ runId: "run", state: "unable", reportedMs: 0 }) });
  const after = (isClosed) =>
    planned([primary, fenced("b:1", {})], {
      ...withTerms({ promotable: [] }),
      evidence: someEvidence({ isClosed }),
    });

  assert.equal(after(true), "begin b:1");
  assert.match(after(undefined), /may still accept writes/);
});

test("a server that keeps loading delays the first replica of a new primary only briefly", () => {
  const { record } = aView([]);
  const saved = { ...fenced("b:1", {}), attempts: { ...healthy.attempts, savedDataset: "run/id/1000" } };
  const after = (reignMs) =>
    planned([healthy, saved, aServer("c:1", { isLoading: true })], {
      record: { ...record, end: { ...record.end, atMs: NOW_MS - reignMs } },
    });

  assert.deepEqual([after(1_000), after(10_000)], ["wait", "attach b:1"]);
});

test("a primary that restarted fenced counts as stopped, unless it may have been promoted since", () => {
  const agent = anAgent({ runId: "run", state: "unable", reportedMs: 0 });
  const lastStatus = { runId: "new", role: "fenced" };
  const after = (changes: object): string =>
    planned(
      [
        aServer("a:1", null, { agent, lastStatus, respondedMs: 0, ...changes }),
        aServer("b:1", { role: "fenced" }, { detachedSinceMs: 0 }),
      ],
      { withheldSinceMs: 0 },
    );

  assert.equal(after({}), "begin b:1");
  assert.match(after({ abortedId: 9 }), /may still accept writes/);
});
