import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../common/logging/logger.js";
import { FAILSAFE_MS, LEASE_MS } from "../../common/model/lease.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import type { ServerStatus } from "../../redis/status.js";
import { aStatus } from "../../test/support/failover-views.js";
import { deadlineMs, startFencer, stepFencer } from "./fencer.js";
import { FencerRunner } from "./fencer-runner.js";
import type { FencingMemory } from "./memory.js";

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
  const world = { status, fences: 0, isStopped, peer, replyMs: 0 };
  const fencer = new FencerRunner({
    addr: "a:1",
    clock,
    logger: silentLogger,
    onChange: () => undefined,
    onFenceChange: () => undefined,
    memory: {
      read: () => memory,
      update: (change) => void (memory = { ...memory, ...change }),
      savedTermsId: () => memory.terms?.id ?? "",
    },
    upstream: { follow: () => undefined, sighting: () => undefined, close: () => undefined },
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
      canFence: true,
      hasExited: false,
      isResponding: true,
      liveness: () => ({ activity: "responsive", silentMs: 0, isProcessVisible: true }),
      status: () => (world.isStopped ? new Promise(() => undefined) : Promise.resolve(aStatus(world.status))),
      fence: async () => {
        world.fences++;
        world.status = { ...world.status, role: "fenced" };
      },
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
  return { clock, fencer, world, grant, state: () => fencer.report().state };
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
    [null, FAILSAFE_MS],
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

  await clock.advance(LEASE_MS + 1);

  assert.equal(state(), "fenced");
});

test("an agent that wakes from a long stall gets time once, and only if replication went on", () => {
  for (const [activeReplicas, graceMs] of [
    [1, 3_000],
    [0, 200],
  ]) {
    const status = aStatus({ role: "primary", activeReplicas });
    let state = startFencer("a:1", WAS_PRIMARY, 0);
    for (const [event, nowMs] of [
      [{ kind: "status", status, sentMs: 0 }, 0],
      [{ kind: "tick", lateMs: 9_000 }, 10_000],
      [{ kind: "status", status, sentMs: 10_000 }, 10_001],
    ])
      ({ state } = stepFencer(state, event, nowMs));

    assert.equal(deadlineMs(state), 10_000 + graceMs);
    assert.equal(stepFencer(state, { kind: "tick", lateMs: 9_000 }, 20_000).effect, "fence");
  }
});

test("an agent that gets little CPU after a long stall has up to 1.2 s to read the server's status", () => {
  const { state } = stepFencer(startFencer("a:1", WAS_PRIMARY, 0), { kind: "tick", lateMs: 9_000 }, 10_000);
  const effectOf = (lateMs: number) => stepFencer(state, { kind: "tick", lateMs }, 10_200 + lateMs).effect;

  assert.deepEqual([0, 100, 1_000].map(effectOf), ["fence", "check", "fence"]);
});

test("a primary whose lease expired resumes when its replicas are back, unless it was refused or has restarted", async () => {
  for (const meanwhile of ["nothing", "refused", "restarted"]) {
    const { clock, fencer, world, state } = start();
    await clock.advance(2 * LEASE_MS);
    assert.equal(state(), "fenced");
    if (meanwhile === "refused") fencer.handle({ kind: "refused" });
    if (meanwhile === "restarted") world.status = { ...world.status, runId: "new" };

    world.peer = () => (world.status.role === "primary" ? LINKED : CONFIGURED);
    await clock.advance(10 * LEASE_MS);

    assert.equal(state(), meanwhile === "nothing" ? "leading" : "fenced", meanwhile);
  }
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

  fencer.handle({ kind: "refused" });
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

    fencer.handle({ kind: "refused" });
    await clock.advance(100);

    assert.equal(world.fences > 0, isFenced);
  }
});
