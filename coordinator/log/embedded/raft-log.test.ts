import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import type { Clock } from "../../../common/async/clock.js";
import { createLogger, silentLogger } from "../../../common/logging/logger.js";
import type { Logger } from "../../../common/logging/logger.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { longTest } from "../../../test/support/effort.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { SimulatedProcess } from "../../../test/simulation/failover/process.js";
import { MemoryNetwork } from "../../../test/support/memory-network.js";
import { SimulatedDisk } from "../../../test/support/simulated-disk.js";
import { concatPieces } from "../../../test/support/snapshots.js";
import { until } from "../../../test/support/until.js";
import { openRaftLog } from "./open-raft-log.js";
import type { RaftLog } from "./raft-log.js";
import type { Membership } from "../raft/membership/membership.js";
import type { LogEntry } from "../replicated-log.js";
import { noTransport } from "../transport/peer-transport.js";
import type { PeerTransport, TransportHandler } from "../transport/peer-transport.js";

test("three members elect a leader and commit proposals made on any of them", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();

  const positions = await Promise.all(
    tier.logs().map((log, at) => log.propose(bytes(`from ${at}`)).then(({ index }) => index)),
  );

  assert.equal(new Set(positions).size, 3);
  const last = Math.max(...positions);
  for (const log of tier.logs()) {
    const texts = (await read(log, 0, last)).map(({ payload }) => new TextDecoder().decode(payload));
    assert.deepEqual(texts.filter((text) => text !== "").sort(), ["from 0", "from 1", "from 2"]);
  }
  assert.equal(leader.leadership().isLeader, true);
});

test("proposals during a leadership transfer commit once each, without waiting for a tick", async (context) => {
  const { tier, run, leader } = await openVirtualTier(context);
  const old = await leader();
  const { index } = await run(old.propose(bytes("before")));
  await run(Promise.all(tier.logs().map((log) => read(log, 0, index))));

  // Virtual time stands still from here on.
  const transferred = old.transferLeadership(null).then(() => old.status().commitIndex);
  const proposed: Promise<{ readonly index: number }>[] = [];
  for (let turn = 0; turn < 4; turn++) {
    for (const log of tier.logs()) proposed.push(log.propose(bytes("during")));
    await new Promise((resolve) => setImmediate(resolve));
  }

  const indexes = (await Promise.all(proposed)).map((position) => position.index);
  assert.equal(Math.max(...indexes), index + 1 + proposed.length);
  assert.ok((await transferred) > index, "the transfer includes the new leader's first commit");
});

test("a member that restarts without a quorum knows that the last entry is committed", async (context) => {
  const { tier, clock, run, leader } = await openVirtualTier(context);
  const { index } = await run((await leader()).propose(bytes("last")));
  await run(clock.sleep(1_000));

  for (const id of ["c1", "c2", "c3"]) tier.crash(id);

  for (const id of ["c1", "c2", "c3"]) {
    tier.network.cutOff(id);
    assert.equal((await tier.open(id, undefined, { clock })).status().commitIndex, index, id);
  }
});

test("a read barrier on a follower covers what was acknowledged before", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();
  const follower = tier.followers()[0]!;

  const { index } = await leader.propose(bytes("a"));
  const barrier = await follower.readBarrier();

  assert.ok(barrier >= index);
});

test("the others elect a new leader when the leader is partitioned, and it rejoins as a follower", async (context) => {
  const tier = await openTier(context, 3);
  const old = await tier.leader();
  const oldId = tier.idOf(old);
  await old.propose(bytes("before"));

  tier.network.cutOff(oldId);
  const orphan = old.propose(bytes("lost")).then(
    () => "committed",
    (error: { code: string }) => error.code,
  );
  const leader = await tier.leader((log) => log !== old);
  const { index } = await leader.propose(bytes("after"));
  tier.network.heal(oldId);

  assert.ok(["committed", "UNREACHABLE"].includes(await orphan));
  await until(() => old.status().commitIndex >= index, "the old leader follows");
  assert.equal(old.leadership().isLeader, false);
  const entries = await read(old, 0, index);
  assert.deepEqual(
    entries.map(({ term }) => term),
    (await read(leader, 0, index)).map(({ term }) => term),
  );
});

test("without a quorum, proposals time out with an unknown outcome and reads fail as unreachable", async (context) => {
  const tier = await openTier(context, 3, { timeoutMs: 400 });
  const leader = await tier.leader();
  for (const follower of tier.followers()) tier.network.cutOff(tier.idOf(follower));

  const proposal = leader.propose(bytes("a"));

  await assert.rejects(proposal, { code: "UNREACHABLE", message: /may still take effect/ });
  await assert.rejects(leader.readBarrier(), { code: "UNREACHABLE" });
  await until(() => leader.leadership().leaderId === null, "the leader steps down");
  await assert.rejects(leader.propose(bytes("b")), { code: "NOT_LEADER", message: /no leader was elected/ });
});

test("leadership is transferred on request, and when the leader closes", async (context) => {
  const { tier, clock, run, leader } = await openVirtualTier(context);
  const first = await leader();
  const wanted = tier.followers()[0]!;

  await run(first.transferLeadership(tier.idOf(wanted)));
  assert.equal(wanted.leadership().isLeader, true);
  assert.equal(first.leadership().leaderId, tier.idOf(wanted));

  const closedMs = clock.monotonicMs();
  await run(wanted.close());
  const next = await leader((log) => log !== wanted);
  assert.ok(clock.monotonicMs() - closedMs < 50, "far below an election timeout");
  await run(next.propose(bytes("a")));
});

test("a paused leader follows its successor when it resumes, and causes no election", async (context) => {
  const { tier, clock, processes, run, leader } = await openVirtualTier(context);
  const old = await leader();
  const id = tier.idOf(old);

  processes.get(id)?.freeze();
  tier.network.cutOff(id);
  const successor = await leader((log) => log !== old);
  await run(successor.propose(bytes("a")));
  const { term, leaderId } = successor.leadership();
  tier.network.heal(id);
  processes.get(id)?.wake();
  await clock.advance(1_000);

  for (const log of tier.logs())
    assert.deepEqual([log.leadership().term, log.leadership().leaderId], [term, leaderId]);
});

test("a proposal and a read do not time out because their own process was stalled", async (context) => {
  const { tier, clock, run, leader } = await openVirtualTier(context, { timeoutMs: 1_000 });
  await run((await leader()).propose(bytes("a")));
  const follower = tier.followers()[0]!;
  // Without a leader, both wait in the follower's queue.
  tier.network.cutOff(tier.idOf(follower));
  await clock.advanceUntil(() => follower.leadership().leaderId === null, 10_000);

  const requests = Promise.all([follower.propose(bytes("b")), follower.readBarrier()]);
  clock.stall(60_000);
  await clock.advance(100);
  tier.network.heal(tier.idOf(follower));

  await assert.doesNotReject(run(requests));
});

test("a member is added, caught up with a snapshot, promoted, and removed", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();
  for (let at = 0; at < 30; at++) await leader.propose(bytes(`entry ${at}`));
  const { index } = await leader.propose(bytes("last"));
  const { term } = leader.leadership();
  for (const log of tier.logs()) {
    await until(() => log.status().appliedIndex >= index, "all is applied");
    await log.saveSnapshot({ last: { index, term }, data: [bytes("the state")] });
  }
  // A restart drops what the core keeps before the snapshot.
  for (const id of ["c1", "c2", "c3"]) await tier.restart(id);
  const next = await tier.leader();
  await next.changeMembership({ kind: "add", id: "c4", address: "c4:1" });

  const joined = await tier.open("c4", null);
  await until(() => {
    const { state } = next.status().members.find(({ id }) => id === "c4")?.replication ?? {};
    return state === "replicate" && joined.status().commitIndex >= index;
  }, "the new member has caught up");
  await next.changeMembership({ kind: "promote", id: "c4" });

  assert.equal(
    new TextDecoder().decode(await concatPieces((await joined.loadSnapshot())?.data)),
    "the state",
  );
  assert.deepEqual(next.members(), ["c1", "c2", "c3", "c4"]);
  const removed = tier.followers().find((log) => log !== joined)!;
  await next.changeMembership({ kind: "remove", id: tier.idOf(removed) });
  await next.propose(bytes("on"));
  assert.equal(next.members().length, 3);
});

test("an unreadable local snapshot is not reread at every heartbeat, and is sent once it is readable", async (context) => {
  const events: string[] = [];
  const logger = createLogger({
    program: "test",
    isTextFormat: false,
    write: (line) => void events.push(line),
  });
  const tier = await openTier(context, 1, { logger });
  const alone = await tier.leader();
  const last = await alone.propose(bytes("a"));
  await alone.saveSnapshot({ last, data: [bytes("the state")] });
  await tier.restart("c1");
  const leader = await tier.leader();
  const disk = tier.disk("c1");
  const path = disk.paths().find((each) => each.endsWith(".snap"))!;
  disk.flipBit(path, disk.bytesOf(path).length - 12);
  const unreadable = (): number => events.filter((line) => line.includes("raft.snapshot_unreadable")).length;

  const beganMs = performance.now();
  await leader.changeMembership({ kind: "add", id: "c2", address: "c2:1" });
  const joined = await tier.open("c2", null);
  await until(() => unreadable() > 0, "it was read");
  // Ten heartbeats.
  await systemClock.sleep(200);
  const attempts = unreadable();
  const seconds = Math.floor((performance.now() - beganMs) / 1_000);
  disk.flipBit(path, disk.bytesOf(path).length - 12);

  // The first retry is due after a second, which passes here only if the machine stalls.
  assert.ok(attempts <= 1 + seconds, `${attempts} attempts in ${seconds} s`);
  await until(() => joined.status().commitIndex >= last.index, "it is sent");
});

test("a member without space for a snapshot reports a full disk, and installs it once there is space", async (context) => {
  const tier = await openTier(context, 1);
  const alone = await tier.leader();
  const last = await alone.propose(bytes("a"));
  await alone.saveSnapshot({ last, data: [new Uint8Array(5_000)] });
  await tier.restart("c1");
  const joined = await tier.open("c2", null);
  const disk = tier.disk("c2");
  disk.capacityBytes = disk.usedBytes() + 1_000;

  await (await tier.leader()).changeMembership({ kind: "add", id: "c2", address: "c2:1" });
  await until(() => joined.status().trouble?.kind === "disk-full", "it says so");
  disk.capacityBytes = Infinity;

  await until(() => joined.status().appliedIndex >= last.index, "it is installed");
  assert.equal(joined.status().trouble, undefined);
  await until(() => !disk.paths().some((path) => path.endsWith(".tmp")), "no draft is left");
});

test("a snapshot that arrives during shutdown is rejected instead of left pending", async () => {
  const tier = new Tier(1, {});
  let handler: TransportHandler | null = null;
  const transport = { ...noTransport, start: (given: TransportHandler) => void (handler = given) };
  const log = await tier.open("c2", [], { transport });
  const taken = handler as TransportHandler | null;
  const membership = [{ id: "c1", role: "voter", address: "" }] as const;
  const take = (index: number) =>
    taken?.onSnapshot(
      {
        from: "c1",
        to: "c2",
        term: 3,
        kind: "installSnapshot",
        last: { index, term: 2 },
        membership,
      },
      [bytes("the state")],
    );

  tier.disk("c2").holdSyncs();
  const early = assert.rejects(Promise.resolve(take(9)), { code: "STOPPING" });
  await until(() => tier.disk("c2").heldSyncCount() > 0, "it has arrived");
  tier.disk("c2").releaseSyncs();
  tier.disk("c2").holdSyncs();
  await until(() => tier.disk("c2").heldSyncCount() > 0, "it is being installed");
  const arriving = assert.rejects(Promise.resolve(take(11)), { code: "STOPPING" });
  const closing = log.close();
  await early;
  tier.disk("c2").releaseSyncs();
  await Promise.all([closing, arriving]);

  await assert.rejects(Promise.resolve(take(10)), { code: "STOPPING" });
});

test("invalid membership changes are rejected with a reason", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();
  const follower = tier.followers()[0]!;

  await assert.rejects(leader.changeMembership({ kind: "remove", id: "c9" }), {
    code: "CONFLICT",
    message: 'Cannot remove coordinator "c9": it is not a member',
  });
  await assert.rejects(leader.changeMembership({ kind: "add", id: "c1", address: "" }), {
    message: /already a member/,
  });
  await assert.rejects(follower.changeMembership({ kind: "remove", id: "c1" }), {
    code: "NOT_LEADER",
    message: /the leader is "c\d", not this coordinator/,
  });
  await assert.rejects(leader.transferLeadership("c9"), { code: "CONFLICT" });
  await assert.rejects(follower.transferLeadership(null), { code: "NOT_LEADER" });
});

for (const isBack of [true, false]) {
  test(`a removal just after an election waits for a voter that is ${isBack ? "late" : "down"}`, async (context) => {
    const { tier, clock, run, leader } = await openVirtualTier(context);
    const old = await leader();
    const [next, late] = tier.followers();
    await run(old.propose(bytes("before")));
    tier.network.cutOff(tier.idOf(late!));
    await run(old.transferLeadership(tier.idOf(next!)));
    await run(next!.propose(bytes("after")));

    const removal = next!.changeMembership({ kind: "remove", id: tier.idOf(old) });
    if (isBack) clock.after(10, () => tier.network.heal(tier.idOf(late!)));

    if (isBack) await run(removal);
    else await assert.rejects(run(removal), /too few voters would be reachable/);
    assert.equal(next!.members().includes(tier.idOf(old)), !isBack);
  });
}

test("an acknowledged entry survives a crash of all members", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();
  const { index } = await leader.propose(bytes("kept"));

  for (const id of ["c1", "c2", "c3"]) tier.crash(id);
  for (const id of ["c1", "c2", "c3"]) await tier.open(id);
  const again = await tier.leader();
  await again.propose(bytes("more"));

  const entry = (await read(again, index - 1, index))[0];
  assert.equal(new TextDecoder().decode(entry?.payload), "kept");
});

test("a leader with a full disk transfers leadership, and catches up once there is space", async (context) => {
  const tier = await openTier(context, 3, { segmentBytes: 16 * 1024 });
  const old = await tier.leader();
  const disk = tier.disk(tier.idOf(old));
  await old.propose(bytes("a"));

  disk.capacityBytes = disk.usedBytes();
  const deadline = performance.now() + 5_000;
  while (old.leadership().isLeader && performance.now() < deadline) {
    await old.propose(bytes("x".repeat(3_000))).catch(() => new Promise((resolve) => setTimeout(resolve, 5)));
  }
  const leader = await tier.leader((log) => log !== old);
  const { index } = await leader.propose(bytes("b"));
  const trouble = old.status().trouble;
  assert.equal(trouble?.kind, "disk-full");
  assert.match(trouble.message, /^Disk full since .* UTC: Cannot extend the log in ".*": [\d.]+ \w+ free/);
  assert.match(trouble.hint, /Free space/);

  disk.capacityBytes = Number.POSITIVE_INFINITY;
  await until(() => old.status().persistedIndex >= index, "the old leader has it");
  assert.equal(old.status().trouble, undefined);
});

longTest("a leader with a stalled disk steps down, and the others continue", async (context) => {
  const tier = await openTier(context, 3);
  const old = await tier.leader();
  const disk = tier.disk(tier.idOf(old));

  disk.holdSyncs();
  void old.propose(bytes("held")).catch(() => undefined);
  const leader = await tier.leader((log) => log !== old);
  const { index } = await leader.propose(bytes("b"));
  await until(() => old.status().trouble !== undefined, "the old leader knows");
  assert.match(
    old.status().trouble?.message ?? "",
    /slow or stalled since .* UTC: .* has been pending for \d/,
  );
  disk.releaseSyncs();

  await until(() => old.status().persistedIndex >= index, "the old leader has it");
});

test("a failed sync stops a follower and its readers, and the others continue", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();
  const follower = tier.followers()[0]!;
  const reading = assert.rejects(read(follower, 0, 1_000), { code: "DISK_FAILED" });
  tier.disk(tier.idOf(follower)).failNext("sync", "DISK_FAILED");

  await leader.propose(bytes("a"));

  await reading;
  await assert.rejects(follower.propose(bytes("b")), { code: "DISK_FAILED" });
  await leader.propose(bytes("c"));
});

test("concurrent membership changes are applied one at a time", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();

  await Promise.all(
    ["c4", "c5", "c6"].map((id) => leader.changeMembership({ kind: "add", id, address: `${id}:1` })),
  );

  const ids = leader.status().members.map(({ id }) => id);
  assert.deepEqual(ids, ["c1", "c2", "c3", "c4", "c5", "c6"]);
});

test("a membership change without a quorum blocks the next one only until the timeout", async (context) => {
  const { tier, run, leader: elected } = await openVirtualTier(context, { timeoutMs: 100 });
  const leader = await elected();
  await run(leader.propose(bytes("a")));
  for (const follower of tier.followers()) tier.network.cutOff(tier.idOf(follower));

  const changes = await run(
    Promise.allSettled(
      ["c4", "c5"].map((id) => leader.changeMembership({ kind: "add", id, address: `${id}:1` })),
    ),
  );

  const codes = changes.map(
    (change) => change.status === "rejected" && (change.reason as { code: string }).code,
  );
  assert.deepEqual(codes, ["UNREACHABLE", "CONFLICT"]);
});

test("a listener that throws affects neither the log nor other listeners", async (context) => {
  const tier = await openTier(context, 3);
  const first = await tier.leader();
  const leaderIds: (string | null)[] = [];
  for (const log of tier.logs()) {
    log.onLeadership(() => {
      throw new TypeError("a bug of the listener's");
    });
  }
  first.onLeadership(({ leaderId }) => leaderIds.push(leaderId));

  await first.transferLeadership(null);

  const second = await tier.leader();
  await second.propose(bytes("a"));
  await first.propose(bytes("b"));
  assert.equal(leaderIds.at(-1), tier.idOf(second));
});

test("onStored runs after the log is on disk and before the transport starts, and its failure prevents opening", async () => {
  const disk = new SimulatedDisk({ random: seededRandom(1) });
  const steps: string[] = [];
  const open = (onStored: () => Promise<void>): Promise<RaftLog> =>
    openRaftLog({
      dir: "/log",
      memberId: "c1",
      address: "c1:1",
      clusterId: "t",
      founding: [{ id: "c1", role: "voter", address: "c1:1" }],
      clock: systemClock,
      random: seededRandom(1),
      logger: silentLogger,
      disk: disk.attach(),
      transport: { ...noTransport, start: () => void steps.push("started") },
      segmentBytes: 64 * 1024,
      reserveBytes: 0,
      onStored,
    });
  const stored = (): void => {
    steps.push(`stored in ${disk.paths().filter((path) => path.endsWith(".wal")).length} file`);
  };

  const refused = open(async () => {
    stored();
    throw new Error("it cannot be noted");
  });
  await assert.rejects(refused, { message: "it cannot be noted" });
  assert.deepEqual(steps.splice(0), ["stored in 1 file"]);
  const log = await open(async () => stored());

  assert.deepEqual(steps, ["stored in 1 file", "started"]);
  await log.close();
});

test("the status describes every peer", async (context) => {
  const tier = await openTier(context, 3);
  const leader = await tier.leader();
  const { index } = await leader.propose(bytes("a"));
  await until(
    () => leader.status().members.every(({ matchIndex }) => (matchIndex ?? 0) >= index),
    "all have it",
  );

  const status = leader.status();

  assert.equal(status.role, "leader");
  assert.deepEqual(
    status.members.map(({ id, role }) => [id, role]),
    [
      ["c1", "voter"],
      ["c2", "voter"],
      ["c3", "voter"],
    ],
  );
  for (const peer of status.members.filter(({ id }) => id !== tier.idOf(leader))) {
    assert.equal(peer.replication?.state, "replicate");
    assert.ok((peer.silentMs ?? Number.NaN) < 1_000);
    assert.equal(peer.link?.isConnected, true);
  }
});

type LogOverrides = {
  readonly clock?: Clock;
  readonly timeoutMs?: number;
  readonly segmentBytes?: number;
  readonly logger?: Logger;
  readonly transport?: PeerTransport;
};
type Context = { after(callback: () => Promise<void>): void };

async function openTier(context: Context, size: number, overrides: LogOverrides = {}): Promise<Tier> {
  const tier = new Tier(size, overrides);
  context.after(() => tier.close());
  for (let at = 1; at <= size; at++) await tier.open(`c${at}`);
  return tier;
}

/** Three members in virtual time, which passes only within `run` and `leader`. */
async function openVirtualTier(context: Context, overrides: LogOverrides = {}) {
  const clock = new VirtualClock();
  const run = async <Result>(work: Promise<Result>): Promise<Result> => {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => (isSettled = true));
    await clock.advanceUntil(() => isSettled, 10_000);
    return work;
  };
  const tier = new Tier(3, overrides);
  context.after(() => run(tier.close()));
  const processes = new Map(["c1", "c2", "c3"].map((id) => [id, new SimulatedProcess(clock, id)]));
  for (const [id, own] of processes) await tier.open(id, undefined, { clock: own });
  const leader = async (isWanted: (log: RaftLog) => boolean = () => true): Promise<RaftLog> => {
    await clock.advanceUntil(
      () => tier.logs().some((log) => log.leadership().isLeader && isWanted(log)),
      10_000,
    );
    return tier.leader(isWanted);
  };
  return { tier, clock, processes, run, leader };
}

class Tier {
  readonly network = new MemoryNetwork();
  readonly #overrides: LogOverrides;
  readonly #founding: Membership;
  readonly #disks = new Map<string, SimulatedDisk>();
  readonly #logs = new Map<string, RaftLog>();

  constructor(size: number, overrides: LogOverrides) {
    this.#overrides = overrides;
    this.#founding = Array.from({ length: size }, (_, at) => {
      return { id: `c${at + 1}`, role: "voter" as const, address: `c${at + 1}:1` };
    });
  }

  async open(
    id: string,
    founding: Membership | null = this.#founding,
    overrides: LogOverrides = {},
  ): Promise<RaftLog> {
    const log = await openRaftLog({
      dir: "/log",
      memberId: id,
      address: `${id}:1`,
      clusterId: "t",
      founding,
      clock: systemClock,
      random: seededRandom(Number(id.slice(1))),
      logger: silentLogger,
      transport: this.network.join(id),
      timing: { heartbeatMs: 20, electionMs: 150 },
      disk: this.disk(id).attach(),
      segmentBytes: 64 * 1024,
      reserveBytes: 0,
      ...this.#overrides,
      ...overrides,
    });
    this.#logs.set(id, log);
    return log;
  }

  disk(id: string): SimulatedDisk {
    let disk = this.#disks.get(id);
    if (disk === undefined) {
      disk = new SimulatedDisk({ random: seededRandom(7) });
      this.#disks.set(id, disk);
    }
    return disk;
  }

  logs(): readonly RaftLog[] {
    return [...this.#logs.values()];
  }

  idOf(log: RaftLog): string {
    for (const [id, each] of this.#logs) if (each === log) return id;
    throw new Error("The log is of no member");
  }

  followers(): readonly RaftLog[] {
    return this.logs().filter((log) => !log.leadership().isLeader);
  }

  async leader(isWanted: (log: RaftLog) => boolean = () => true): Promise<RaftLog> {
    let found: RaftLog | undefined;
    await until(() => {
      found = this.logs().find((log) => log.leadership().isLeader && isWanted(log));
      return found !== undefined;
    }, "a leader");
    return found!;
  }

  async restart(id: string): Promise<void> {
    await this.#logs.get(id)?.close();
    await this.open(id);
  }

  /** Simulates a power loss: the member's pending disk operations never settle. */
  crash(id: string): void {
    this.disk(id).crash();
    void this.#logs.get(id)?.close();
    this.#logs.delete(id);
  }

  async close(): Promise<void> {
    await Promise.all(this.logs().map((log) => log.close()));
  }
}

async function read(log: RaftLog, afterIndex: number, toIndex: number): Promise<readonly LogEntry[]> {
  const entries: LogEntry[] = [];
  for await (const entry of log.entries(afterIndex, new AbortController().signal)) {
    entries.push(entry);
    if (entry.index === toIndex) break;
  }
  return entries;
}

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
