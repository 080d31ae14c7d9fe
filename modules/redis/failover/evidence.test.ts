import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { aStatus, someEvidence } from "../../../test/support/failover-views.js";
import type { ReplicationEvidence } from "../../../coordinator/state/failover/model.js";
import { divergedBytes } from "../safety/history.js";
import { EvidenceTracker, evidenceAfterPromotion } from "./evidence.js";

type Replica = (primaryOffset: number) => Partial<ServerStatus> | null;

const IN_SYNC: Replica = (offset) => ({ isLinkUp: true, offset });

/** A leader that observes a primary twice per second, and commits the evidence when the tracker requests it. */
function leader(committed?: ReplicationEvidence, startMs = 0) {
  const tracker = new EvidenceTracker("1", committed);
  const state = { committed, commits: 0, nowMs: startMs, offset: 1_000 };
  const watch = (
    seconds: number,
    replica: Replica,
    { bytesPerSecond = 100, keys = (): number => 100, goodReplicas = null, minReplicas } = {},
  ) => {
    for (let step = 0; step < 2 * seconds; step++) {
      state.nowMs += 500;
      state.offset += bytesPerSecond / 2;
      const { nowMs, offset } = state;
      const status = replica(offset);
      const replicas = [{ addr: "b:1", status: status === null ? null : aStatus(status) }];
      const primary = aStatus({ role: "primary", offset, keys: keys(), goodReplicas });
      tracker.observe({
        primary,
        replicas,
        minReplicas,
        policy: CONFIG_DEFAULTS.failover,
        nowMs,
        wallMs: nowMs,
        term: 1,
      });
      if (!tracker.isWorthCommitting(state.committed, nowMs)) continue;
      state.committed = tracker.evidence;
      state.commits++;
    }
    return state.committed?.replicas["b:1"]?.exclusion;
  };
  return { tracker, state, watch };
}

test("a healthy cluster commits its evidence once, also while a queue fills and empties", () => {
  const { state, watch } = leader();
  let turn = 0;

  assert.equal(watch(300, IN_SYNC, { keys: () => (turn++ % 2 === 0 ? 3 : 0) }), null);

  assert.equal(state.commits, 1);
});

test("a replica is excluded when its lag passes max_lag, and eligible again when it catches up", () => {
  const { watch } = leader();
  watch(10, IN_SYNC);

  assert.equal(
    watch(20, (offset) => IN_SYNC(offset - 400)),
    null,
  );
  assert.equal(
    watch(1, (offset) => IN_SYNC(offset - 600)),
    "lagging",
  );
  assert.equal(watch(1, IN_SYNC), null);
});

test("a replica of an idle primary is excluded after max_disconnect, even if the leader changes meanwhile", () => {
  const idle = { bytesPerSecond: 0 };
  const disconnected: Replica = (offset) => ({ offset });
  const first = leader();
  first.watch(2, IN_SYNC, idle);
  assert.equal(first.watch(6, disconnected, idle), null);

  const second = leader(first.state.committed, first.state.nowMs);

  assert.equal(second.watch(3, disconnected, idle), null);
  assert.equal(second.watch(2, disconnected, idle), "disconnected");
});

test("a replica in its first sync has no evidence, and one that was promoted by hand loses it", () => {
  const { tracker, watch } = leader();
  const syncing = { replicationId: "own", offset: 0, hasBacklog: false };
  assert.equal(
    watch(2, () => syncing),
    undefined,
  );
  tracker.recordAttach("b:1", aStatus(syncing));
  assert.equal(
    watch(2, () => syncing),
    "syncing",
  );

  const promoted = {
    ...syncing,
    role: "fenced",
    replicationId: "new",
    previous: { id: "own", endOffset: 0 },
  } as const;

  assert.equal(
    watch(1, () => promoted),
    undefined,
  );
});

test("the size of an AOF counts only if a power loss cannot have reduced it", () => {
  const sizeAfter = (seconds: number, syncsEveryWrite: boolean) => {
    const policy = { ...CONFIG_DEFAULTS.failover, waitReplicas: 1, waitAof: true };
    const tracker = new EvidenceTracker("1", undefined);
    for (let nowMs = 0; nowMs <= 1_000 * seconds; nowMs += 500) {
      const primary = aStatus({ role: "primary", hasAof: true, aofBytes: 5_000 + nowMs });
      tracker.observe({ primary, syncsEveryWrite, replicas: [], policy, nowMs, wallMs: nowMs, term: 1 });
    }
    tracker.setRoster({ waitReplicas: 1, members: {}, durable: { addr: "a:1", aofBytesMin: 2_048 } });
    tracker.recordPrimaryLoss(policy);
    return tracker.evidence.lastSeen.aofBytes;
  };

  assert.deepEqual([sizeAfter(1, false), sizeAfter(1, true), sizeAfter(5, false)], [undefined, 5_000, 5_000]);
});

test("a replica that has copied another dataset since the primary's loss no longer counts as in sync", () => {
  const { tracker, watch } = leader();
  watch(10, IN_SYNC);
  const isInSyncAfter = (status: Partial<ServerStatus>): boolean => {
    tracker.forgetOverwritten([{ addr: "b:1", status: aStatus(status) }]);
    return tracker.evidence?.replicas["b:1"]?.exclusion === null;
  };

  assert.ok(isInSyncAfter({ isLinkUp: false }));
  assert.ok(isInSyncAfter({ isLinkUp: true }));
  assert.ok(!isInSyncAfter({ isLinkUp: true, replicationId: "of another application" }));
});

test("a server that stays out of sync for longer than max_disconnect is outdated, also during a sync", () => {
  const { tracker, state, watch } = leader();
  const restarted = { runId: "new", replicationId: "own", offset: 0, linkDownMs: null };
  watch(10, IN_SYNC);

  watch(1, () => restarted);
  tracker.recordAttach("b:1", aStatus(restarted));
  watch(8, () => restarted);
  assert.equal(state.committed.outdated, undefined);
  watch(2, () => restarted);
  assert.deepEqual(state.committed.outdated, ["b:1"]);
  const next = leader(state.committed, state.nowMs);
  next.watch(1, () => restarted);
  assert.deepEqual(next.state.committed.outdated, ["b:1"]);

  watch(2, IN_SYNC);
  assert.equal(state.committed.outdated, undefined);
});

test("the pings of an idle primary do not make a snapshot with its last write too old", () => {
  const { tracker, state, watch } = leader();
  watch(10, IN_SYNC);
  const lastWrite = state.offset;
  watch(600, IN_SYNC, { bytesPerSecond: 28 });

  tracker.recordPrimaryLoss(CONFIG_DEFAULTS.failover);

  assert.equal(tracker.evidence.lastSeen.requiredOffset, lastWrite);
});

test("a rejection of writes starts again if the primary has accepted writes that no leader saw", () => {
  const rejecting = { bytesPerSecond: 0, goodReplicas: 0 };
  const requiredAfterGap = (writtenBytes: number, isNewLeader: boolean) => {
    const first = leader();
    first.watch(10, IN_SYNC);
    first.watch(60, () => null, rejecting);
    const next = isNewLeader ? leader(first.state.committed) : first;
    Object.assign(next.state, {
      nowMs: first.state.nowMs + 900_000,
      offset: first.state.offset + writtenBytes,
    });
    next.watch(1, () => null, rejecting);
    return next.state.committed.rejection.requiredOffset;
  };

  for (const isNewLeader of [false, true]) {
    assert.ok(requiredAfterGap(0, isNewLeader) < 2_000);
    assert.equal(requiredAfterGap(1_000_000, isNewLeader), 1_002_000);
  }
});

test("a primary with too few good replicas counts as rejecting writes while its offset agrees", () => {
  const rejectingForMs = (goodReplicas: number, bytesPerSecond: number) => {
    const { state, watch } = leader();
    watch(20, () => null, { goodReplicas, bytesPerSecond, minReplicas: { count: 2, maxLagMs: 1_000 } });
    return state.nowMs - (state.committed?.rejection?.sinceMs ?? state.nowMs);
  };

  assert.deepEqual([rejectingForMs(1, 0), rejectingForMs(2, 0), rejectingForMs(1, 100)], [19_500, 0, 0]);
});

test("a replica is not measured against an offset from before a gap in the observations", () => {
  const { tracker, state, watch } = leader();
  watch(10, IN_SYNC);
  state.nowMs += 3_000;
  state.offset += 300;
  watch(0.5, () => null);

  tracker.recordPrimaryLoss(CONFIG_DEFAULTS.failover);

  assert.equal(tracker.evidence.lastSeen.settledOffset, state.offset);
});

test("a replica that had flushed its data does not claim the old writes after its promotion", () => {
  const surplusOfFormerPrimary = (data: Partial<ServerStatus>): number | null => {
    const candidate = aStatus({ role: "fenced", ...data });
    const previous = { id: "id", endOffset: 1_000 };
    const primary = aStatus({ ...data, role: "primary", runId: "b", replicationId: "next", previous });
    const others = { recent: [], attached: [] };
    const after = evidenceAfterPromotion({ candidate, primary }, someEvidence(), others, {
      term: 1,
      wallMs: 0,
    });
    return divergedBytes(after, aStatus({ role: "fenced", offset: 500 }));
  };

  assert.equal(surplusOfFormerPrimary({}), 0);
  assert.equal(surplusOfFormerPrimary({ keys: 0, hasBacklog: false }), null);
});

test("the committed evidence proves a missed write, however short the burst and however long the idle time before it", () => {
  const { state, watch } = leader();
  watch(10, IN_SYNC);
  const { offset } = state;

  assert.equal(
    watch(60, () => null, { bytesPerSecond: 0 }),
    "disconnected",
  );
  assert.equal(state.committed.outdated, undefined);
  assert.ok(state.committed.overdueOffset <= offset);

  watch(1, () => null);
  watch(10, () => null, { bytesPerSecond: 0 });
  assert.deepEqual(state.committed.outdated, ["b:1"]);
  assert.ok(state.committed.overdueOffset > offset);
});

test("a replica that keeps lagging is recorded as slow, without further commits", () => {
  const { state, watch } = leader();
  const halfSpeed = (offset) => ({ isLinkUp: true, offset: 1_000 + offset / 2 });
  watch(10, IN_SYNC);
  watch(60, halfSpeed);
  const { commits } = state;

  watch(600, halfSpeed);

  assert.equal(state.committed.replicas["b:1"].isSlow, true);
  assert.equal(state.commits, commits);
});

test("the time in which the primary was stalled does not make a replica outdated", () => {
  const { state, watch } = leader();
  watch(10, IN_SYNC);
  const { offset } = state;

  state.nowMs += 20_000;
  watch(2, () => ({ offset }));
  assert.equal(state.committed.outdated, undefined);

  watch(10, () => ({ offset }));
  assert.deepEqual(state.committed.outdated, ["b:1"]);
});

test("the pings of an idle primary do not make a missing replica lag", () => {
  const { watch } = leader();
  const pings = { bytesPerSecond: 28 };
  watch(10, IN_SYNC, pings);

  assert.equal(
    watch(9, () => null, pings),
    null,
  );
});

test("the last writes before a primary rejects all others do not become overdue", () => {
  const { state, watch } = leader();
  watch(10, IN_SYNC);
  const { offset } = state;
  watch(1, () => null);

  watch(60, () => null, { bytesPerSecond: 0, goodReplicas: 0 });

  assert.ok(state.committed.overdueOffset <= offset);
});
