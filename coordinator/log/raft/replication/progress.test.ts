import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { PeerProgress } from "./progress.js";

const LIMITS = { maxMessages: 2, maxBytes: 1000 };

describe("a peer in the probe state", () => {
  test("gets one append at a time", () => {
    const progress = new PeerProgress(11, LIMITS);

    assert.equal(progress.shouldSendAppend(12, 10), true);
    progress.onAppendSent(12, 100, 10);

    assert.equal(progress.shouldSendAppend(12, 10), false);
    assert.equal(progress.next, 11);
  });

  test("is probed again after a heartbeat reply", () => {
    const progress = new PeerProgress(11, LIMITS);
    progress.onAppendSent(12, 100, 10);

    progress.onHeartbeatReply(1, 0, 12, 10);

    assert.equal(progress.shouldSendAppend(12, 10), true);
  });

  test("is probed at the retry index after a rejection", () => {
    const progress = new PeerProgress(11, LIMITS);
    progress.onAppendSent(12, 100, 10);

    progress.onRejected(10, 6);

    assert.deepEqual([progress.state, progress.next, progress.shouldSendAppend(12, 10)], ["probe", 6, true]);
  });

  test("is not affected by a stale rejection", () => {
    const progress = new PeerProgress(11, LIMITS);
    progress.onRejected(10, 6);
    progress.onAppendSent(12, 100, 10);

    progress.onRejected(10, 3);

    assert.deepEqual([progress.next, progress.shouldSendAppend(12, 10)], [6, false]);
  });

  test("switches to the replicate state when it accepts an append", () => {
    const progress = new PeerProgress(11, LIMITS);

    progress.onAccepted(10, 0);

    assert.deepEqual([progress.state, progress.match, progress.next], ["replicate", 10, 11]);
  });
});

describe("a peer in the replicate state", () => {
  const replicating = (): PeerProgress => {
    const progress = new PeerProgress(11, LIMITS);
    progress.onAccepted(10, 0);
    progress.onAppendSent(10, 0, 10);
    return progress;
  };

  test("gets pipelined appends up to the in-flight limit", () => {
    const progress = replicating();

    progress.onAppendSent(11, 10, 10);
    assert.equal(progress.shouldSendAppend(13, 10), true);
    progress.onAppendSent(12, 10, 10);

    assert.deepEqual(
      [progress.next, progress.canSendEntries, progress.shouldSendAppend(13, 10)],
      [13, false, false],
    );
    progress.onAccepted(11, 0);
    assert.equal(progress.shouldSendAppend(13, 10), true);
  });

  test("is sent a new commit index once", () => {
    const progress = replicating();
    assert.equal(progress.shouldSendAppend(10, 10), false);
    progress.onAppendSent(11, 10, 10);
    assert.equal(progress.shouldSendAppend(11, 11), true);

    progress.onAppendSent(11, 0, 11);

    assert.equal(progress.shouldSendAppend(11, 11), false);
  });

  test("gets an empty append after a heartbeat reply if it is behind, even at the in-flight limit", () => {
    const progress = replicating();
    progress.onAppendSent(11, 10, 10);
    progress.onAppendSent(12, 10, 10);

    progress.onHeartbeatReply(1, 10, 12, 10);

    assert.deepEqual([progress.shouldSendAppend(12, 10), progress.canSendEntries], [true, false]);
    progress.onAppendSent(12, 0, 10);
    assert.equal(progress.shouldSendAppend(12, 10), false);
  });

  test("is sent the commit index again if its own lags", () => {
    const progress = replicating();

    progress.onHeartbeatReply(1, 9, 10, 10);
    assert.equal(progress.shouldSendAppend(10, 10), true);
    progress.onAppendSent(10, 0, 10);
    progress.onHeartbeatReply(2, 10, 10, 10);

    assert.equal(progress.shouldSendAppend(10, 10), false);
  });

  test("returns to probing after a lost append", () => {
    const progress = replicating();
    progress.onAppendSent(11, 10, 10);
    progress.onAppendSent(12, 10, 10);

    progress.onRejected(12, 11);

    assert.deepEqual([progress.state, progress.next, progress.inflightMessages], ["probe", 11, 0]);
  });

  test("is never probed below its match index", () => {
    const progress = replicating();
    progress.onAppendSent(12, 10, 10);

    progress.onRejected(12, 3);

    assert.equal(progress.next, 11);
  });

  test("is flagged, and not probed in a loop, if it rejects an entry that it acknowledged", () => {
    const progress = replicating();
    progress.onAppendSent(10, 0, 10);

    progress.onRejected(10, 1);

    assert.deepEqual([progress.hasLostEntries, progress.next], [true, 11]);
    assert.equal(progress.shouldSendAppend(10, 10), false);
  });

  test("returns to probing when the transport drops in-flight messages", () => {
    const progress = replicating();
    progress.onAppendSent(12, 10, 10);

    progress.onUnreachable();

    assert.deepEqual([progress.state, progress.next], ["probe", 11]);
  });

  test("keeps its match index when a stale acknowledgement arrives", () => {
    const progress = replicating();
    progress.onAppendSent(12, 10, 10);
    progress.onAccepted(12, 0);

    progress.onAccepted(11, 0);

    assert.deepEqual([progress.match, progress.next], [12, 13]);
  });
});

describe("a peer that needs a snapshot", () => {
  const installing = (): PeerProgress => {
    const progress = new PeerProgress(11, LIMITS);
    progress.onSnapshotSent(20);
    return progress;
  };

  test("gets no appends during the transfer", () => {
    const progress = installing();
    progress.onHeartbeatReply(1, 0, 30, 30);

    assert.deepEqual([progress.state, progress.shouldSendAppend(30, 30)], ["snapshot", false]);
  });

  test("is probed after the snapshot's index once it replies to a heartbeat", () => {
    const progress = installing();

    progress.onSnapshotEnded(true);
    assert.deepEqual(
      [progress.state, progress.next, progress.shouldSendAppend(30, 30)],
      ["probe", 21, false],
    );
    progress.onHeartbeatReply(1, 0, 30, 30);

    assert.equal(progress.shouldSendAppend(30, 30), true);
  });

  test("is probed from its match index if the transfer fails", () => {
    const progress = installing();

    progress.onSnapshotEnded(false);

    assert.deepEqual([progress.state, progress.next], ["probe", 1]);
  });

  test("resumes replication if its acknowledgement arrives before the transfer is reported", () => {
    const progress = installing();

    progress.onAccepted(20, 20);

    assert.deepEqual([progress.state, progress.next], ["replicate", 21]);
    progress.onSnapshotEnded(true);
    assert.equal(progress.state, "replicate");
  });

  test("stays in the snapshot state if it acknowledges an index before the leader's base", () => {
    const progress = installing();

    progress.onAccepted(15, 18);

    assert.equal(progress.state, "snapshot");
  });
});

test("silentTicks counts from the peer's last message", () => {
  const progress = new PeerProgress(1, LIMITS);
  progress.tick();
  progress.tick();
  assert.deepEqual([progress.silentTicks, progress.hasResponded], [2, false]);

  progress.recordContact();

  assert.deepEqual([progress.silentTicks, progress.hasResponded], [0, true]);
});
