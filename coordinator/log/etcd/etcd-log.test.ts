/** Tests against a real single-member etcd (Debian: etcd-server). Faults are in test/long/etcd-store.test.ts. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { atEnd } from "../../../test/support/at-end.js";
import { createAuthority } from "../../../test/support/certificates.js";
import { temporaryFolder } from "../../../test/support/coordinator-program.js";
import { longTest } from "../../../test/support/effort.js";
import { openClient, openLog, readEntries } from "../../../test/support/etcd-fixture.js";
import { EtcdTier } from "../../../test/support/etcd-tier.js";
import { recordingLogger } from "../../../test/support/recording-logger.js";
import { concatPieces } from "../../../test/support/snapshots.js";
import { until } from "../../../test/support/until.js";
import type { LogEntry, ReplicatedLog } from "../replicated-log.js";
import { EtcdClient } from "./client/client.js";
import { EtcdKeys } from "./keys.js";
import { placeholderEntry } from "./entry-cache.js";
import { put, removeAll } from "./client/operations.js";
import type { EtcdLogOptions } from "./open-etcd-log.js";
import { restoreIntoEtcd } from "./restore-into-etcd.js";

let etcd: EtcdTier;
before(async () => {
  etcd = await EtcdTier.start({ size: 1, heartbeatMs: 10, electionMs: 100 });
});
after(() => etcd?.close());

let tiers = 0;

/** Opens coordinators under a new key prefix. */
function newTier(t: TestContext) {
  const config = { endpoints: etcd.endpoints, tls: null, user: null, prefix: `/test-${++tiers}` };
  const open = (memberId: string, overrides: Partial<EtcdLogOptions> = {}): Promise<ReplicatedLog> =>
    openLog(t, config, memberId, overrides);
  return { config, open };
}

function textsOf(entries: readonly LogEntry[]): readonly string[] {
  return entries.map(({ payload }) => Buffer.from(payload).toString());
}

test("concurrent proposals from two coordinators are totally ordered, and both read all of them", async (t) => {
  const { open } = newTier(t);
  const [first, second] = [await open("c1"), await open("c2")];

  const positions = await Promise.all(
    Array.from({ length: 200 }, (_, at) => (at % 2 === 0 ? first : second).propose(Buffer.from(`${at}`))),
  );

  const entries = await readEntries(first, 0);
  assert.deepEqual(await readEntries(second, 0), entries);
  assert.deepEqual(
    entries.map(({ index }) => index),
    Array.from({ length: 200 }, (_, at) => at + 1),
  );
  for (const [at, { index, term }] of positions.entries()) {
    assert.equal(textsOf(entries)[index - 1], `${at}`);
    assert.equal(entries[index - 1]?.term, term);
  }
  assert.deepEqual([first.leadership().isLeader, second.leadership().leaderId], [true, "c1"]);
});

longTest(
  "a snapshot replaces entries, including large ones, and a new coordinator starts from it",
  async (t) => {
    const { config, open } = newTier(t);
    const log = await open("c1");
    const large = Buffer.alloc(3_000_000, "large");
    await log.propose(Buffer.from("small"));
    await log.propose(large);
    const last = await log.propose(Buffer.from("last"));
    assert.deepEqual((await readEntries(log, 0))[1]?.payload, large);

    const data = Buffer.from("x".repeat(5_000_000));
    await log.saveSnapshot({ last, data: [data] });
    await log.propose(Buffer.from("after"));

    const late = await open("c2");
    const loaded = await late.loadSnapshot();
    assert.deepEqual([loaded?.last, data.equals(await concatPieces(loaded?.data))], [last, true]);
    assert.deepEqual(textsOf(await readEntries(late, last.index)), ["after"]);
    await assert.rejects(readEntries(late, 0), { code: "CONFLICT" });
    const client = new EtcdClient(config);
    atEnd(t, () => client.close());
    const keys = new EtcdKeys(config.prefix);
    assert.equal((await client.range(keys.entriesFrom(0))).kvs.length, 2);
    assert.equal((await client.range(keys.partsBefore("entries", 100))).kvs.length, 0);
  },
);

longTest(
  "leadership moves on a transfer and when the leader closes, and the term increases each time",
  async (t) => {
    const { open } = newTier(t);
    // Leadership must move without waiting for a lease to expire.
    const longLease = { leaseTtlMs: 3_600_000 };
    const [first, second] = [await open("c1", longLease), await open("c2", longLease)];
    const terms = [first.leadership().term];

    await first.transferLeadership(null);
    await until(() => second.leadership().isLeader, "the second leads");
    terms.push(second.leadership().term);
    assert.equal(first.leadership().isLeader, false);
    await assert.rejects(first.transferLeadership(null), { code: "NOT_LEADER" });
    const position = await first.propose(Buffer.from("under the second"));
    assert.equal(position.term, second.leadership().term);
    await second.close();
    await until(() => first.leadership().isLeader, "the first leads again");
    terms.push(first.leadership().term);

    assert.deepEqual(
      terms,
      [...terms].sort((left, right) => left - right),
    );
    assert.equal(new Set(terms).size, 3);
    assert.deepEqual(first.members(), ["c1", "c2"], "one that is gone still counts");
  },
);

longTest("a removed coordinator can neither commit nor rejoin", async (t) => {
  const { open } = newTier(t);
  const [first, second] = [await open("c1"), await open("c2", { timeoutMs: 1_000 })];

  await first.changeMembership({ kind: "remove", id: "c2" });

  assert.deepEqual(first.members(), ["c1"]);
  await assert.rejects(second.propose(Buffer.from("too late")), { code: "NOT_LEADER" });
  await second.close();
  await assert.rejects(open("c2"), { code: "CONFLICT", message: /was removed, and its ID cannot be reused/ });
  assert.deepEqual(await readEntries(first, 0), []);
});

longTest("a coordinator connects to an etcd that requires a client certificate and a password", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const strict = await EtcdTier.start({ size: 1, heartbeatMs: 10, electionMs: 100, authority });
  atEnd(t, () => strict.close());
  await strict.askForPassword("right");
  const { certFile: cert, keyFile: key } = authority.issue(["DNS:clusterduck"]);
  const folder = temporaryFolder(t);
  const config = (password: string) => {
    const passwordFile = join(folder, password);
    writeFileSync(passwordFile, `${password}\n`);
    const user = { name: "root", passwordFile };
    return {
      endpoints: [strict.secureEndpoint],
      tls: { ca: authority.ca, own: { cert, key } },
      user,
      prefix: "/a",
    };
  };
  const { open } = newTier(t);

  const log = await open("c1", { etcd: config("right") });

  assert.equal((await log.propose(Buffer.from("let in"))).index, 1);
  await assert.rejects(open("c2", { etcd: config("wrong") }), { code: "UNAUTHENTICATED" });
});

longTest("a second coordinator with the same ID does not start", async (t) => {
  const { open } = newTier(t);
  await open("c1");

  const other = open("c1", { diskId: "another", leaseTtlMs: 300 });

  await assert.rejects(other, {
    code: "CONFLICT",
    message: 'Another coordinator is already running with the ID "c1"',
  });
});

longTest("a coordinator stops when its tier's keys are deleted from etcd", async (t) => {
  const { config, open } = newTier(t);
  const log = await open("c1");
  const reading = log.entries(0, new AbortController().signal)[Symbol.asyncIterator]().next();
  // The reader may fail before the transaction returns.
  const hasEnded = assert.rejects(reading, { code: "LOG_CORRUPT", message: /was replaced or deleted/ });
  const client = new EtcdClient(config);
  atEnd(t, () => client.close());

  await client.transact({ success: [removeAll(new EtcdKeys(config.prefix).tier)] });

  await hasEnded;
});

test("a coordinator stops when etcd has lost its latest entries", async (t) => {
  const { config, open } = newTier(t);
  const log = await open("c1", { timeoutMs: 300 });
  const writer = await open("c2");
  const { index } = await writer.propose(Buffer.from("after the backup"));
  await until(() => log.status().commitIndex === index, "it is known");
  const client = new EtcdClient(config);
  atEnd(t, () => client.close());

  await client.transact({ success: [removeAll(new EtcdKeys(config.prefix).entriesFrom(index))] });

  await assert.rejects(log.readBarrier(), /etcd has lost log entry 1/);
  const entries = log.entries(index, new AbortController().signal)[Symbol.asyncIterator]();
  await assert.rejects(entries.next(), { code: "LOG_CORRUPT" });
});

test("a coordinator stops when its last entry is replaced by another one", async (t) => {
  const { config, open } = newTier(t);
  const log = await open("c1", { timeoutMs: 300 });
  const { index, term } = await log.propose(Buffer.from("after the backup"));

  await openClient(t, config).transact({
    success: [put(new EtcdKeys(config.prefix).entry(index), placeholderEntry(term))],
  });

  await assert.rejects(log.readBarrier(), /etcd has lost log entry 1/);
});

longTest(
  "while etcd is full, there is no leader and all coordinators report why; they recover once there is space",
  async (t) => {
    const { open } = newTier(t);
    const logs = [await open("c1", { timeoutMs: 60_000 }), await open("c2")] as const;
    const { term } = logs[0].leadership();
    await etcd.setFull(true);
    atEnd(t, () => etcd.setFull(false));

    const waiting = logs[0].propose(Buffer.from("waits for room"));

    for (const log of logs) {
      const { message, hint } = await until(() => log.status().trouble ?? null, "it is told");
      assert.match(`${message}; ${hint}`, /rejects changes: etcdserver: .*space exceeded.*alarm disarm/);
      assert.equal(log.leadership().leaderId, null);
      assert.ok(log.leadership().term >= term);
    }
    await etcd.setFull(false);
    assert.equal((await waiting).index, 1);
    assert.equal(logs[0].status().trouble, undefined);
  },
);

longTest(
  "a snapshot can be restored only when no coordinator is running, and the log continues in a later term",
  async (t) => {
    const { config, open } = newTier(t);
    const before = await open("c1");
    await before.propose(Buffer.from("forgotten"));
    const snapshot = { last: { index: 70, term: 3_000_000 }, data: [Buffer.from("state")] };
    const restore = () =>
      restoreIntoEtcd({
        etcd: config,
        snapshot,
        clusterId: "tier",
        removed: ["c9"],
        members: new Map([["c2", { address: "c2:9910", diskId: "disk-c2" }]]),
        confirm: async () => undefined,
      });
    await assert.rejects(restore(), { code: "CONFLICT", message: /in use by c1/ });
    await before.close();

    await restore();

    const log = await open("c1");
    const loaded = await log.loadSnapshot();
    assert.deepEqual(
      [loaded?.last, await concatPieces(loaded?.data)],
      [snapshot.last, await concatPieces(snapshot.data)],
    );
    assert.deepEqual(log.members(), ["c1", "c2"]);
    const { index, term } = await log.propose(Buffer.from("next"));
    assert.equal(index, 71);
    assert.ok(term > snapshot.last.term);
    await assert.rejects(open("c9"), { code: "CONFLICT" });
  },
);

test("a subscriber that finds no leader just after a stall is notified when the leader is known again", async (t) => {
  const { open } = newTier(t);
  let stalledMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + stalledMs };
  const logs = [await open("c1", { clock }), await open("c2", { clock })];
  // Any response of etcd during the stall would announce it, so the reads of the start must have ended.
  await until(() => logs.every((log) => (log.status().storeSilentMs ?? 0) > 500), "both are idle");

  stalledMs = 60_000;
  const known = logs.map((log) => log.leadership().leaderId);
  for (const [at, log] of logs.entries()) log.onLeadership(({ leaderId }) => (known[at] = leaderId));

  assert.deepEqual(known, [null, null]);
  await until(() => known.every((id) => id !== null), "both are notified of a leader");
});

test("leadership is not transferred without a running successor", async (t) => {
  const log = await newTier(t).open("c1");
  await until(() => log.leadership().isLeader, "c1 is the leader");

  await assert.rejects(log.transferLeadership(null), {
    code: "CONFLICT",
    message: /no other coordinator is running/,
  });
  await assert.rejects(log.transferLeadership("c2"), {
    code: "CONFLICT",
    message: /to "c2": it is not running/,
  });
});

test("a registration that cannot be withdrawn is logged with the command that removes it", async (t) => {
  const { logger, linesOf } = recordingLogger();
  const { open } = newTier(t);
  await open("c1");
  const log = await open("c2", { logger });
  t.mock.method(EtcdClient.prototype, "transact", () => Promise.reject(new Error("down")), { times: 1 });

  await log.withdraw?.();

  assert.match(String(linesOf("etcd.not_withdrawn")[0]?.["hint"]), /duckctl coordinators remove c2$/);
});
