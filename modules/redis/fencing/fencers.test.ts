import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { silentLogger } from "../../../common/logging/logger.js";
import { nodeKey } from "../../../common/model/node.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { encodeLease } from "../wire/lease.js";
import { LeaseSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { RedisSocket } from "../../../common/redis/resp/connection.js";
import { Fencers } from "./fencers.js";
import type { FencingMemory } from "../../../agent/state-store.js";

/** Fencers of writable primaries, and the addresses that they are connected to. */
function fencersOf(
  memories: ReadonlyMap<string, FencingMemory> = new Map(),
  random = seededRandom(1),
  clock = new VirtualClock(),
) {
  const open = new Set<string>();
  const host = {
    canSave: true,
    peer: "local",
    runId: "",
    role: "role:master",
    requests: 0,
    stall: undefined,
    onRequest: () => {},
  };
  const connections = [];
  const connect = (addr: string): RedisSocket => {
    open.add(addr);
    let { role } = host;
    const connection = { addr, sent: [], isEnded: false };
    const end = () => {
      connection.isEnded = true;
      open.delete(addr);
    };
    connections.push(connection);
    return {
      isOpen: true,
      get peer() {
        return host.peer;
      },
      get isEnded() {
        return connection.isEnded;
      },
      password: undefined,
      open: async () => undefined,
      destroy: end,
      abort: end,
      send: async (name, args) => {
        connection.sent.push(name);
        if (host.stall) await host.stall.promise;
        if (name === "REPLICAOF" && args[1] === "0")
          role = "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:0";
        return name === "INFO" ? `run_id:${host.runId || `run of ${addr}`}\r\n${role}` : "OK";
      },
    };
  };
  const fencers = new Fencers({
    clock,
    random,
    memories,
    connect,
    logger: silentLogger,
    requestLeases: () => {
      host.requests++;
      host.onRequest();
    },
    onMemoryChange: async () => host.canSave,
  });
  const assign = (...addrs: readonly string[]): void =>
    fencers.assign(
      addrs.map((addr) => ({
        node: { cluster: "cache", addr },
        epoch: 1,
        clusterType: "redis" as const,
        checks: [],
        guard: { others: [] },
      })),
    );
  const respond = (response) => {
    const { askedAtMs } = fencers.leaseRequest();
    fencers.onLease(create(LeaseSchema, encodeLease({ askedAtMs, granted: [], refused: [], ...response })));
  };
  return { clock, connections, open, host, fencers, assign, respond };
}

test("a server that is assigned while the agent stops is disconnected too", async () => {
  const { open, fencers, assign } = fencersOf();
  await fencers.run(AbortSignal.abort());
  assign("a:1", "b:1");

  fencers.close();

  assert.deepEqual([...open], []);
});

test("a fence is not reported as final while the next agent could find it resumable on disk", async () => {
  const node = { cluster: "cache", addr: "a:1" };
  const terms = { id: "1", leaseMs: 5_000, watched: {}, promotionId: "", resumableId: "id" };
  const { clock, host, fencers, assign, respond } = fencersOf(
    new Map([[nodeKey(node), { runId: "run of a:1", terms }]]),
  );
  const reported = () => fencers.reports().map(({ state, isResumable }) => [state, isResumable]);
  host.canSave = false;
  assign("a:1");
  void fencers.run(new AbortController().signal);

  respond({ refused: [node] });
  await clock.advance(1_000);
  assert.deepEqual(reported(), [["fenced", true]]);

  host.canSave = true;
  await clock.advance(11_000);
  assert.deepEqual(reported(), [["fenced", false]]);
});

test("the run IDs of unassigned servers are remembered, up to a limit", async () => {
  const gone = Array.from({ length: 300 }, (_, at) => [`cache\ngone-${at}:1`, { runId: "run" }] as const);
  const { clock, fencers, assign } = fencersOf(new Map(gone));

  assign("a:1");
  await clock.advance(1_000);
  assign();

  const key = nodeKey({ cluster: "cache", addr: "a:1" });
  assert.equal(fencers.memories.get(key)?.runId, "run of a:1");
  assert.ok(fencers.memories.size <= 101, `${fencers.memories.size} are remembered`);
  fencers.close();
});

test("a lease that the agent's previous process requested is ignored", async () => {
  const [before, now] = [fencersOf(), fencersOf(new Map(), seededRandom(2))];
  const node = { cluster: "cache", addr: "a:1" };
  for (const { assign } of [before, now]) assign(node.addr);
  await before.clock.advance(120_000);
  const { askedAtMs = 0 } = before.fencers.leaseRequest() ?? {};

  await now.clock.advance(10);
  const answer = create(LeaseSchema, encodeLease({ askedAtMs, granted: [node], refused: [] }));
  now.fencers.onLease(answer);
  await now.clock.advance(3_500);

  assert.equal(now.fencers.leaseRequest()?.nodes?.[0]?.state, "fenced");
  for (const { fencers } of [before, now]) fencers.close();
});

test("lease terms are acknowledged only once they are on disk", async () => {
  const { clock, host, fencers, assign, respond } = fencersOf();
  const node = { cluster: "cache", addr: "a:1" };
  void fencers.run(new AbortController().signal);
  assign(node.addr);
  await clock.advance(10);
  host.canSave = false;

  respond({ granted: [node], terms: [{ node, id: "7", leaseMs: 60_000, watched: {} }] });
  await clock.advance(1_000);
  assert.equal(fencers.reports()[0].termsId, "");

  host.canSave = true;
  await clock.advance(10_000);
  assert.equal(fencers.reports()[0].termsId, "7");
});

test("a primary is not fenced because its second address is refused the lease", async () => {
  const { clock, host, fencers, assign, respond } = fencersOf();
  const [byAddress, byName] = ["a:1", "name:1"].map((addr) => ({ cluster: "cache", addr }));
  const after = async (response) => {
    await clock.advance(10);
    respond(response);
    await clock.advance(500);
    return fencers.reports().map(({ state }) => state);
  };
  host.runId = "same";
  assign("a:1", "name:1");

  assert.deepEqual(await after({ granted: [byAddress], refused: [byName] }), ["leading", "leading"]);
  assert.deepEqual(await after({ refused: [byAddress, byName] }), ["fenced", "fenced"]);
});

test("a server on another host that has taken over the node's name is not reported as the node", async () => {
  const { clock, host, fencers, assign } = fencersOf();
  assign("a:1");
  await clock.advance(10);

  Object.assign(host, { peer: "remote", runId: "stranger" });
  await clock.advance(500);

  assert.deepEqual(
    fencers.reports().map(({ runId, state }) => [runId, state]),
    [["run of a:1", "leading"]],
  );
});

test("a lease expires on time if the assignment is sent again or changed", async () => {
  for (const checks of [[], [{ type: "tcp", options: {} }]]) {
    const { clock, fencers, assign, respond } = fencersOf();
    const node = { cluster: "cache", addr: "a:1" };
    assign(node.addr);
    await clock.advance(10);
    respond({ granted: [node], terms: [{ node, id: "7", leaseMs: 5_000, watched: {} }] });
    await clock.advance(4_500);

    fencers.assign([{ node, epoch: 1, clusterType: "redis", checks, guard: { others: [] } }]);

    await clock.advance(499);
    assert.equal(fencers.reports()[0].state, "leading");
    await clock.advance(2);
    assert.equal(fencers.reports()[0].state, "fenced");
  }
});

for (const [what, change] of Object.entries({
  "a new epoch": { epoch: 2 },
  "a rename": { node: { cluster: "orders", addr: "a:1" } },
  "changed checks": { checks: [{ type: "tcp", options: {} }] },
}))
  test(`commands still reach a stalled server after ${what}, and only new settings need a new connection`, async () => {
    const { clock, connections, host, fencers, assign, respond } = fencersOf();
    const node = { cluster: "cache", addr: "a:1" };
    assign(node.addr);
    await clock.advance(10);
    respond({ granted: [node], terms: [{ node, id: "7", leaseMs: 5_000, watched: {} }] });
    let resume;
    host.stall = { promise: new Promise((resolve) => (resume = resolve)) };

    fencers.assign([{ node, epoch: 1, clusterType: "redis", checks: [], guard: { others: [] }, ...change }]);
    await clock.advance(6_000);

    assert.equal(connections.length, 1);
    assert.ok(connections[0].sent.includes("REPLICAOF") && !connections[0].isEnded);
    resume();
    await clock.advance(1_000);
    assert.deepEqual(
      connections.map(({ isEnded }) => isEnded),
      "checks" in change ? [true, false] : [false],
    );
    fencers.close();
  });

test("a duplicate agent cedes only the servers that the other agent fences", async () => {
  const { clock, open, fencers, assign } = fencersOf();
  assign("a:1", "b:1");
  await clock.advance(10);

  fencers.standBy(["run of a:1", "run on another host"]);
  assign("a:1", "b:1");
  await clock.advance(10_000);

  assert.deepEqual([...open], ["b:1"]);
  assert.deepEqual(
    fencers.reports().map(({ state }) => state),
    ["fenced"],
  );
  fencers.close();
});

test("lease renewal sets no timer until a server is assigned", async () => {
  const { clock, host, fencers, assign } = fencersOf();
  void fencers.run(new AbortController().signal);
  await clock.advance(1_000);
  assert.equal(clock.pendingTimers, 0);

  assign("a:1");
  await clock.advance(12_000);
  host.requests = 0;
  await clock.advance(3_000);

  assert.equal(host.requests, 10);
  fencers.close();
});

test("an agent asks for a relay only while the leader does not respond directly", async () => {
  const { clock, fencers, assign, respond } = fencersOf();
  const needsRelay = async (afterMs: number) => {
    await clock.advance(afterMs);
    return fencers.leaseRequest().needsRelay;
  };
  assign("a:1");

  assert.deepEqual([await needsRelay(300), await needsRelay(300)], [false, true]);
  respond({ isRelayed: true });
  assert.equal(await needsRelay(300), true);
  respond({});
  assert.equal(await needsRelay(300), false);
});

test("a primary keeps its terms and its lease when its cluster is renamed", async () => {
  const { clock, fencers, respond } = fencersOf();
  const assignTo = (cluster) =>
    fencers.assign([
      { node: { cluster, addr: "a:1" }, epoch: 1, clusterType: "redis", checks: [], guard: { others: [] } },
    ]);
  const node = { cluster: "cache", addr: "a:1" };
  assignTo("cache");
  await clock.advance(100);
  respond({ granted: [node], terms: [{ node, id: "terms", leaseMs: 10_000, watched: { "b:1": "run" } }] });

  assignTo("orders");

  assert.equal(fencers.memories.get(nodeKey({ ...node, cluster: "orders" })).terms?.id, "terms");
  assert.equal(fencers.memories.get(nodeKey(node)).terms, undefined);
  await clock.advance(9_000);
  assert.equal(fencers.reports()[0].state, "leading");
  await clock.advance(2_000);
  assert.equal(fencers.reports()[0].state, "fenced");
  fencers.close();
});

/** An agent whose leader grants every request. `sentIn` returns the requests of a period, with their wall times. */
async function servedAgent(mayRest: boolean, clock = new VirtualClock()) {
  const { host, fencers, assign, respond } = fencersOf(new Map(), seededRandom(1), clock);
  const node = { cluster: "cache", addr: "a:1" };
  const leader = { mayRest, isUp: true };
  const sent = [];
  host.onRequest = () => {
    sent.push({ wallMs: clock.wallMs(), needsRelay: fencers.leaseRequest().needsRelay });
    const terms = [{ node, id: "1", leaseMs: 5_000, watched: {} }];
    if (leader.isUp)
      clock.after(5, () =>
        respond({ granted: [node], terms, shortestLeaseMs: 5_000, mayRest: leader.mayRest }),
      );
  };
  assign("a:1");
  void fencers.run(new AbortController().signal);
  await clock.advance(3_000);
  const sentIn = async (durationMs: number) => {
    sent.length = 0;
    await clock.advance(durationMs);
    return [...sent];
  };
  return { leader, sentIn };
}

test("an agent rests only while its leader allows that, and neither change makes it ask for a relay", async () => {
  const { leader, sentIn } = await servedAgent(false);
  const periods = [];

  for (const mayRest of [false, true, false]) {
    leader.mayRest = mayRest;
    const change = await sentIn(3_000);
    periods.push((await sentIn(6_000)).length);
    assert.ok(change.every(({ needsRelay }) => !needsRelay));
  }

  assert.deepEqual(periods, [20, 12, 20]);
});

test("a resting agent whose leader is lost asks for a relay within a second, and as often as any other", async () => {
  const { leader, sentIn } = await servedAgent(true);

  leader.isUp = false;

  assert.ok((await sentIn(1_100)).some(({ needsRelay }) => needsRelay));
  assert.equal((await sentIn(1_500)).length, 5);
});

test("resting agents send their requests together, whenever they started", async () => {
  const times = [];
  for (const offsetMs of [0, 130, 377]) {
    const clock = new VirtualClock();
    clock.stepWall(offsetMs);
    const { sentIn } = await servedAgent(true, clock);
    times.push(...(await sentIn(5_000)).map(({ wallMs }) => wallMs % 500));
  }

  assert.ok(Math.max(...times) - Math.min(...times) < 10, times.join());
});

test("a resting agent with 100 replicas would see the manual promotion of each within 0.7 s", async () => {
  const { clock, connections, host, fencers, assign, respond } = fencersOf();
  const refused = Array.from({ length: 100 }, (_, at) => ({ cluster: "cache", addr: `a:${at + 1}` }));
  host.role = "role:slave\r\nmaster_host:p\r\nmaster_port:1\r\nmaster_link_status:up";
  host.onRequest = () => clock.after(5, () => respond({ refused, shortestLeaseMs: 5_000, mayRest: true }));
  assign(...refused.map(({ addr }) => addr));
  void fencers.run(new AbortController().signal);
  await clock.advance(3_000);

  for (let period = 0; period < 5; period++) {
    for (const { sent } of connections) sent.length = 0;
    await clock.advance(700);
    const sampled = connections.filter(({ addr, sent }) => addr !== "p:1" && sent.includes("INFO"));
    assert.equal(sampled.length, 100);
  }
  fencers.close();
});
