import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../../common/logging/logger.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { aStatus } from "../../../test/support/failover-views.js";
import { deadlineMs, startFencer, stepFencer } from "../safety/fencer.js";
import { Beat } from "./beat.js";
import { FencerRunner } from "./fencer-runner.js";
import type { FencingMemory } from "../../../agent/state-store.js";

const LEASE_MS = 1_200;
const LINKED = { isLinkUp: true, failsafeQueries: 1 };
const CONFIGURED = { isLinkUp: false, failsafeQueries: 1 };
const TERMS = { id: "1", leaseMs: 5_000, watched: { "b:1": "b:1" } };
const WAS_PRIMARY = { runId: "run", terms: { ...TERMS, promotionId: "" } };

/** A server whose agent has just started. Its peers "b:1" and "c:1" do not respond until `world.peer` says so. */
function start(
  status: Partial<ServerStatus> = { role: "primary" },
  memory: FencingMemory = { runId: "run" },
  isStopped = false,
) {
  const clock = new VirtualClock();
  const peer = (_addr: string): Partial<ServerStatus> | null => null;
  const world = {
    status,
    fences: 0,
    pausedUntilMs: 0,
    isStopped,
    peer,
    replyMs: 0,
    statusMs: 0,
    hasExited: false,
  };
  const warnings: string[] = [];
  const fencer = new FencerRunner({
    addr: "a:1",
    clock,
    beat: new Beat(clock),
    logger: { ...silentLogger, warn: (event) => void warnings.push(event) },
    onChange: () => undefined,
    onFenceChange: () => undefined,
    memory: {
      read: () => memory,
      update: (change) => void (memory = { ...memory, ...change }),
      savedTermsId: () => memory.terms?.id ?? "",
      mayHaveSavedFence: () => false,
    },
    upstream: {
      follow: () => undefined,
      check: () => undefined,
      sighting: () => undefined,
      followed: () => undefined,
      onLiving: () => undefined,
      close: () => undefined,
    },
    failsafe: {
      query: (addrs, onReply) => {
        const sentMs = clock.monotonicMs();
        for (const addr of addrs) {
          const reply = world.peer(addr);
          if (reply !== null)
            clock.after(world.replyMs, () =>
              onReply({ addr, sentMs, status: aStatus({ runId: addr, ...reply }) }),
            );
        }
      },
      close: () => undefined,
    },
    redis: {
      obstacle: null,
      get hasExited() {
        return world.hasExited;
      },
      isResponding: true,
      detectStall: () => false,
      liveness: () => ({ activity: "responsive", silentMs: 0, isProcessVisible: true }),
      status: async () => {
        if (world.isStopped) await new Promise(() => undefined);
        if (world.statusMs > 0) await clock.sleep(world.statusMs);
        return aStatus(world.status);
      },
      namedLeases: async () => [],
      wasPromoted: async () => false,
      fence: async () => {
        world.fences++;
        world.status = { ...world.status, role: "fenced" };
      },
      pauseWrites: async (durationMs) => void (world.pausedUntilMs = clock.monotonicMs() + durationMs),
      promote: async () => void (world.status = { ...world.status, role: "primary" }),
      detachIf: async () => Boolean((world.status = { ...world.status, role: "fenced" })),
      attachIf: async () => false,
      reconcileReadOnly: async () => undefined,
      close: () => undefined,
    },
  });
  fencer.handle({ kind: "assigned", others: ["b:1", "c:1"] });
  void fencer.run(new AbortController().signal);
  const grant = async (changes = {}, agoMs = 0) => {
    await clock.advance(10);
    fencer.handle({ kind: "granted", askedMs: clock.monotonicMs() - agoMs, terms: { ...TERMS, ...changes } });
  };
  return { clock, fencer, world, warnings, grant, state: () => fencer.report().state, memory: () => memory };
}

test("a lease expires on time, also while the server does not respond", async () => {
  for (const isStopped of [false, true]) {
    const { clock, world, grant } = start();
    await grant();
    world.isStopped = isStopped;

    await clock.advance(TERMS.leaseMs - 1);
    assert.equal(world.fences, 0);
    await clock.advance(2);
    assert.equal(world.fences, 1);
  }
});

test("the log names no fence for a server that has exited", async () => {
  for (const hasExited of [false, true]) {
    const { clock, world, warnings, grant } = start();
    await grant();
    Object.assign(world, { hasExited, isStopped: true });

    await clock.advance(2 * TERMS.leaseMs);

    assert.equal(warnings.includes("guard.fenced"), !hasExited);
  }
});

test("an agent that starts beside a stalled server fences it only if it was the primary", async () => {
  for (const [memory, fences] of [
    [WAS_PRIMARY, 1],
    [{ runId: "run" }, 0],
  ] as const) {
    const { clock, world } = start({}, memory, true);

    await clock.advance(TERMS.leaseMs + 1);

    assert.equal(world.fences, fences);
  }
});

const FAILSAFES = [
  ["the watched replica follows and the other is down", {}, { "b:1": LINKED }, "leading"],
  ["only an unwatched replica follows", {}, { "c:1": LINKED }, "fenced"],
  ["the watched replica is detached", {}, { "b:1": { role: "fenced" }, "c:1": LINKED }, "fenced"],
  ["no replica is watched", { watched: {} }, {}, "leading"],
  [
    "the watched replica restarted and the other is down",
    {},
    { "b:1": { ...LINKED, runId: "new" } },
    "fenced",
  ],
  [
    "the watched replica restarted and all follow",
    {},
    { "b:1": { ...LINKED, runId: "new" }, "c:1": LINKED },
    "leading",
  ],
  ["it has no terms and one replica is down", { id: "" }, { "b:1": LINKED }, "fenced"],
  ["it has no terms and all follow", { id: "" }, { "b:1": LINKED, "c:1": LINKED }, "leading"],
] as const;

for (const [situation, terms, peers, expected] of FAILSAFES)
  test(`without coordinators a primary is ${expected} if ${situation}`, async () => {
    const { clock, world, grant, state } = start();
    world.peer = (addr) => peers[addr] ?? null;
    await grant(terms);

    await clock.advance(4 * TERMS.leaseMs);

    assert.deepEqual([state(), world.fences], [expected, Number(expected === "fenced")]);
  });

test("with the failsafe off, a primary needs its lease even if no replica is watched", async () => {
  const { clock, fencer, grant, state } = start();
  fencer.handle({ kind: "assigned", others: [] });
  await grant({ watched: {} });

  await clock.advance(TERMS.leaseMs + 1);

  assert.equal(state(), "fenced");
});

test("a distant replica's confirmation lasts one lease from the query, or a second if it counts no queries", async () => {
  for (const [failsafeQueries, validMs] of [
    [1, TERMS.leaseMs],
    [null, 1_000],
  ] as const) {
    const { clock, world } = start({ role: "primary" }, WAS_PRIMARY);
    Object.assign(world, { replyMs: 400, peer: () => ({ ...LINKED, failsafeQueries }) });
    await clock.advance(20_000);

    world.peer = () => null;
    await clock.advance(validMs - 300);
    assert.equal(world.fences, 0);
    await clock.advance(301);
    assert.equal(world.fences, 1);
  }
});

test("new terms shorten a running lease, and a late response does not bring back the old ones", async () => {
  const { clock, fencer, grant, state } = start();
  await grant({ leaseMs: 30_000, watched: {} });
  await grant({ id: "2" }, 5);

  await grant({ leaseMs: 30_000, watched: {} }, 12);
  await clock.advance(TERMS.leaseMs);

  assert.deepEqual([state(), fencer.report().termsId], ["fenced", "2"]);
});

test("stored terms do not cover a server that was promoted again while its agent was stopped", async () => {
  const memory = { runId: "run", terms: { ...WAS_PRIMARY.terms, watched: {} } };
  const { clock, state } = start({ role: "primary", previous: { id: "other", endOffset: 1 } }, memory);

  await clock.advance(3_100);

  assert.equal(state(), "fenced");
});

test("an agent that starts without a renewal pauses writes within a second, and refuses them only later", async () => {
  for (const isRenewed of [false, true]) {
    const { clock, world, grant } = start({ role: "primary" }, WAS_PRIMARY);
    const isPausedAfter = async (durationMs: number): Promise<boolean> => {
      await clock.advance(durationMs);
      return world.pausedUntilMs > clock.monotonicMs();
    };

    assert.deepEqual([await isPausedAfter(500), await isPausedAfter(500)], [false, true]);
    for (let step = 0; step < 30; step++) assert.ok(await isPausedAfter(50));
    if (isRenewed) await grant();

    assert.deepEqual([await isPausedAfter(1_000), world.fences], [false, Number(!isRenewed)]);
  }
});

test("the first lease of an assignment counts only for a server that the agent has never seen", () => {
  const deadlineOf = (runId: string): number => {
    const status = aStatus({ role: "primary" });
    return deadlineMs(
      stepFencer(startFencer("a:1", { runId }, 0, 30_000), { kind: "status", status, sentMs: 0 }, 0).state,
    );
  };

  assert.equal(deadlineOf(""), 30_000);
  assert.ok(deadlineOf("run") <= 3_000);
});

test("a refusal that predates a promotion does not fence the new primary, but a later one does", async () => {
  const { clock, fencer, world, grant } = start({});
  await clock.advance(10);
  const askedMs = clock.monotonicMs();
  fencer.handle({ kind: "refused", askedMs });
  await clock.advance(100);

  world.status = { role: "primary" };
  await clock.advance(300);
  fencer.handle({ kind: "refused", askedMs });
  await grant();
  await clock.advance(1_000);
  assert.equal(world.fences, 0);

  fencer.handle({ kind: "refused", askedMs: clock.monotonicMs() });
  await clock.advance(100);
  assert.equal(world.fences, 1);
});

test("a refusal that the announcement of a promotion has overtaken does not undo that promotion", async () => {
  for (const role of ["replica", "fenced"] as const)
    for (const isRelayed of [false, true]) {
      const { clock, fencer, world } = start({ role });
      await clock.advance(10);
      const askedMs = clock.monotonicMs();
      await clock.advance(10);
      world.statusMs = 150;

      // A relayed agent gets only the response to a request, which may have taken a slower route to the leader.
      const terms = { ...TERMS, id: "", leaseMs: LEASE_MS };
      fencer.handle({ kind: "granted", askedMs: isRelayed ? askedMs - 1 : null, terms });
      fencer.handle({ kind: "refused", askedMs });
      world.status = { role: "primary" };
      await clock.advance(500);
      assert.equal(world.fences, 0);

      fencer.handle({ kind: "refused", askedMs: clock.monotonicMs() });
      await clock.advance(100);
      assert.equal(world.fences, 1);
    }
});

test("a replica that stalls when it may have been promoted is fenced like a primary", async () => {
  for (const isStopped of [true, false])
    for (const isRefused of [true, false]) {
      const { clock, fencer, world, grant } = start({});
      await grant({ id: "" });
      world.isStopped = isStopped;
      assert.ok(fencer.report().isResumable);

      if (isRefused) fencer.handle({ kind: "refused", askedMs: clock.monotonicMs() });
      await clock.advance(isRefused ? 100 : TERMS.leaseMs + 1);

      assert.deepEqual([world.fences, fencer.report().isResumable], [Number(isStopped), false]);
    }
});

test("a replica without error statistics confirms for a whole lease only if every leader counts on that", async () => {
  for (const [trustsCounters, fences] of [
    [true, 0],
    [false, 1],
  ]) {
    const { clock, world, grant } = start();
    const reply = () => ({ isLinkUp: true, failsafeQueries: null, errorReplies: 200 });
    world.peer = reply;
    await grant({ trustsCounters });
    await clock.advance(20_000);

    world.peer = () => null;
    await clock.advance(2_500);

    assert.equal(world.fences, fences);
  }
});

test("an agent that wakes from a long stall gets time once, and only if replication went on", () => {
  for (const [replicaSilencesMs, graceMs] of [
    [[1_000], 3_000],
    // A network gap of 3 s is harmless.
    [[4_000], 3_000],
    [[9_000], 200],
    [[], 200],
  ] as const) {
    const status = aStatus({ role: "primary", replicaSilencesMs });
    let state = startFencer("a:1", WAS_PRIMARY, 0);
    for (const [event, nowMs] of [
      [{ kind: "status", status, sentMs: 0 }, 0],
      [{ kind: "tick", lateMs: 9_000 }, 10_000],
      [{ kind: "status", status, sentMs: 10_000 }, 10_001],
    ])
      ({ state } = stepFencer(state, event, nowMs));

    assert.equal(deadlineMs(state), 10_000 + graceMs);
    assert.notEqual(stepFencer(state, { kind: "tick", lateMs: 0 }, 10_200).effect, undefined);
    const again = stepFencer(state, { kind: "tick", lateMs: 9_000 }, 20_000);
    assert.equal(again.effect, "pause");
    assert.equal(stepFencer(again.state, { kind: "tick", lateMs: 0 }, 20_002).effect, "fence");
  }
});

// An active replica may be one with replica-priority 0 on this side of a partition, so it is no reason to wait for long.
for (const [situation, activeReplicasAt, fencedMs] of [
  ["a replica stays active", () => 1, 9_000],
  ["its replica is gone", () => 0, 6_000],
  ["its replica leaves", (atMs: number) => (atMs < 4_000 ? 1 : 0), 6_000],
  ["the server does not respond", () => null, 6_000],
] as const)
  test(`a starved agent that renews nothing holds writes back, and then fences, if ${situation}`, () => {
    const status = (count: number) =>
      aStatus({ role: "primary", replicaSilencesMs: Array(count).fill(1_000) });
    let state = startFencer("a:1", WAS_PRIMARY, 0);
    const step = (event, nowMs: number) => {
      const next = stepFencer(state, event, nowMs);
      state = next.state;
      return next.effect;
    };
    step({ kind: "status", status: status(1), sentMs: 0 }, 0);
    step({ kind: "granted", askedMs: 0, terms: TERMS }, 0);

    // It reads each reply only when it runs the next time.
    for (let nowMs = 1_500; nowMs <= fencedMs; nowMs += 1_500) {
      step({ kind: "tick", lateMs: 1_400 }, nowMs);
      const count = activeReplicasAt(nowMs - 1_500);
      if (count !== null) step({ kind: "status", status: status(count), sentMs: nowMs - 1_500 }, nowMs);

      const expected = nowMs === fencedMs ? "fence" : nowMs > TERMS.leaseMs ? "pause" : undefined;
      assert.equal(step({ kind: "tick", lateMs: 0 }, nowMs + 5), expected, `at ${nowMs} ms`);
    }
  });

test("an agent that wakes to an outdated refusal and a later grant holds writes back, and refuses none", () => {
  let state = startFencer("a:1", WAS_PRIMARY, 0);
  for (const event of [
    { kind: "tick", lateMs: 9_000 },
    { kind: "refused", askedMs: 500 },
    { kind: "granted", askedMs: 800, terms: TERMS },
  ])
    ({ state } = stepFencer(state, event, 10_000));

  assert.equal(stepFencer(state, { kind: "tick", lateMs: 0 }, 10_001).effect, "pause");
  assert.equal(stepFencer(state, { kind: "tick", lateMs: 0 }, 13_000).effect, "fence");
});

test("an agent that is late at the end of its permit stops writes at once, however late it is", () => {
  for (const lateMs of [0, 150, 250, 9_000]) {
    const { state } = stepFencer(
      startFencer("a:1", WAS_PRIMARY, 0),
      { kind: "granted", askedMs: 0, terms: TERMS },
      0,
    );

    assert.match(
      stepFencer(state, { kind: "tick", lateMs }, TERMS.leaseMs + lateMs).effect,
      /^(fence|pause)$/,
    );
  }
});

test("an agent that gets little CPU after a long stall has up to 1.2 s to read the server's status", () => {
  const { state } = stepFencer(startFencer("a:1", WAS_PRIMARY, 0), { kind: "tick", lateMs: 9_000 }, 10_000);
  const isHeld = (lateMs: number): boolean => {
    const step = stepFencer(state, { kind: "tick", lateMs }, 10_200 + lateMs);
    return step.effect === "pause" && deadlineMs(step.state) > 10_210 + lateMs;
  };

  assert.deepEqual([0, 100, 1_000].map(isHeld), [false, true, false]);
});

test("a primary whose lease expired resumes when its replicas are back, unless it was refused or has restarted", async () => {
  for (const meanwhile of ["nothing", "refused", "restarted"]) {
    const { clock, fencer, world, state } = start();
    await clock.advance(4_000);
    assert.equal(state(), "fenced");
    if (meanwhile === "refused") fencer.handle({ kind: "refused", askedMs: null });
    if (meanwhile === "restarted") world.status = { ...world.status, runId: "new" };

    world.peer = () => (world.status.role === "primary" ? LINKED : CONFIGURED);
    await clock.advance(10 * LEASE_MS);

    assert.equal(state(), meanwhile === "nothing" ? "leading" : "fenced", meanwhile);
  }
});

for (const [situation, change, isRefused, expected] of [
  ["nothing has changed", {}, false, "primary"],
  ["a leader has refused it", {}, true, "fenced"],
  ["the server has restarted", { runId: "new" }, false, "fenced"],
  ["the server has had another role", { replicationId: "new" }, false, "fenced"],
] as const)
  test(`after its agent's restart, a primary whose lease expired ends up ${expected} if ${situation}`, async () => {
    const first = start();
    await first.grant();
    await first.clock.advance(TERMS.leaseMs + 1_000);
    if (isRefused) first.fencer.handle({ kind: "refused", askedMs: null });

    const { clock, world } = start({ ...first.world.status, ...change }, first.memory());
    await clock.advance(10_000);
    assert.equal(world.status.role, "fenced");
    world.peer = () => ({ ...CONFIGURED, source: "a:1" });
    await clock.advance(1_000);

    assert.equal(world.status.role, expected);
  });

test("a status from before the agent lifted its fence does not make that fence final", () => {
  const phase = { kind: "resuming", isInFlight: false };
  const resuming = { ...startFencer("a:1", WAS_PRIMARY, 0), phase, resumedMs: 100 };

  const { state } = stepFencer(
    resuming,
    { kind: "status", status: aStatus({ role: "fenced" }), sentMs: 99 },
    101,
  );

  assert.deepEqual([state.phase, state.permit.terms], [phase, WAS_PRIMARY.terms]);
});

test("a resumed primary is fenced again if its replicas do not reconnect, and does not flap", async () => {
  const { clock, world, state } = start();
  world.peer = () => CONFIGURED;

  await clock.advance(50_000);

  assert.deepEqual([state(), world.fences], ["fenced", 2]);
});

test("a replica keeps replicating when its agent starts", async () => {
  const { clock, fencer, world, state } = start({});

  fencer.handle({ kind: "refused", askedMs: null });
  await clock.advance(LEASE_MS);

  assert.deepEqual([state(), world.fences], ["following", 0]);
});

test("a replica that restarts with data is detached if its configuration names another primary than before", async () => {
  for (const [addr, expected] of [
    ["a:1", "following"],
    ["c:1", "fenced"],
  ] as const) {
    const { clock, state } = start({ runId: "new" }, { runId: "run", upstream: { addr, runId: "x" } });

    await clock.advance(100);

    assert.equal(state(), expected);
  }
});

test("a replaced primary is fenced, also while it is stopped, unless a switchover has demoted it", async () => {
  for (const [change, isFenced] of [
    [{ status: {} }, false],
    [{}, true],
    [{ isStopped: true }, true],
  ] as const) {
    const { clock, fencer, world } = start();
    await clock.advance(10);
    Object.assign(world, change);

    fencer.handle({ kind: "refused", askedMs: null });
    await clock.advance(100);

    assert.equal(world.fences > 0, isFenced);
  }
});

test("a stopping agent does not take an old reply, which it reads after a stall, for a server that keeps running", async () => {
  const { clock, fencer, world } = start({ role: "replica", source: "b:1", isLinkUp: true });
  await clock.advance(10);
  let hasLeft = false;
  world.statusMs = 1_000;
  void fencer.awaitExit().then(() => (hasLeft = true));

  await clock.advance(1_500);
  assert.equal(hasLeft, false);
  await clock.advance(1_500);
  assert.equal(hasLeft, true);
});
