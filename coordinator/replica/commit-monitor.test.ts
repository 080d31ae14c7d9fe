import assert from "node:assert/strict";
import { test } from "node:test";
import { ClusterduckError } from "../../common/errors.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { CommitMonitor } from "./commit-monitor.js";

const PAYLOAD = new Uint8Array([1]);
const COMMITTED = { index: 1, term: 1 };

function setUp() {
  const clock = new VirtualClock();
  const store = {
    answer: async () => COMMITTED,
    proposals: 0,
    leaderId: "c1" as string | null,
    announce: () => undefined,
  };
  const log = {
    propose: () => (store.proposals++, store.answer()),
    leadership: () => ({ leaderId: store.leaderId, term: 1, isLeader: true }),
    onLeadership: (callback) => ((store.announce = callback), () => undefined),
  };
  return { clock, store, monitor: new CommitMonitor({ log, clock }) };
}

test("a change that stays pending is reported after three seconds, until it is committed", async () => {
  const { clock, store, monitor } = setUp();
  let commit;
  store.answer = () => new Promise((resolve) => (commit = resolve));
  const proposal = monitor.propose(PAYLOAD);

  await clock.advance(2_900);
  assert.equal(monitor.trouble, null);
  await clock.advance(200);
  assert.equal(monitor.trouble?.kind, "cannot-commit");

  commit(COMMITTED);
  await proposal;
  assert.equal(monitor.trouble, null);
});

test("a failure is reported with its cause, and the recovery is noticed without a further change", async () => {
  const { clock, store, monitor } = setUp();
  store.answer = () => Promise.reject(new ClusterduckError("UNREACHABLE", "revision of auth store is old"));
  await assert.rejects(monitor.propose(PAYLOAD));

  await clock.advance(30_000);
  assert.match(monitor.trouble?.message ?? "", /^No change has been committed since .*auth store is old$/);

  store.answer = async () => COMMITTED;
  await clock.advance(1_000);
  assert.equal(monitor.trouble, null);
  const { proposals } = store;
  await clock.advance(60_000);
  assert.equal(store.proposals, proposals, "a healthy idle coordinator writes nothing");
});

test("a busy coordinator whose changes overlap, and a rejected request, are not reported", async () => {
  const { clock, store, monitor } = setUp();
  store.answer = () => clock.sleep(2_000).then(() => COMMITTED);
  for (let second = 0; second < 10; second++) {
    void monitor.propose(PAYLOAD);
    await clock.advance(1_000);
    assert.equal(monitor.trouble, null);
  }
  await clock.advance(2_000);

  store.answer = () => Promise.reject(new ClusterduckError("INVALID_ARGUMENT", "too large"));
  await assert.rejects(monitor.propose(PAYLOAD));
  await clock.advance(10_000);

  assert.equal(monitor.trouble, null);
  assert.equal(store.proposals, 11);
});

test("the time without a leader does not count against the next leader", async () => {
  const { clock, store, monitor } = setUp();
  store.leaderId = null;
  store.answer = () => new Promise(() => undefined);
  void monitor.propose(PAYLOAD);
  await clock.advance(60_000);
  assert.equal(monitor.trouble, null);

  store.leaderId = "c2";
  store.announce();

  assert.equal(monitor.trouble, null);
  await clock.advance(3_100);
  assert.equal(monitor.trouble?.kind, "cannot-commit");
});

test("the report has the store's hint", async () => {
  const { clock, store, monitor } = setUp();
  const options = { cause: new Error("too many operations"), hint: "Raise etcd's --max-txn-ops" };
  store.answer = () => Promise.reject(new ClusterduckError("NOT_LEADER", "etcd rejects changes", options));
  await assert.rejects(monitor.propose(PAYLOAD));

  await clock.advance(4_000);

  assert.equal(monitor.trouble?.hint, options.hint);
});
