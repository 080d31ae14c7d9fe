/** Real agent streams and a real fleet server, connected in memory and on a virtual clock. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { create } from "@bufbuild/protobuf";
import { CoordinatorStream } from "../../agent/stream/stream.js";
import { RedisFleet } from "../../modules/redis/failover/redis-fleet.js";
import { fleetHelloOf } from "../bench/support/fleet-agent.js";
import { silentLogger } from "../../common/logging/logger.js";
import { VERSION } from "../../common/version.js";
import { FleetServer } from "../../coordinator/fleet/agent-streams.js";
import { ConnectRequestSchema, ConnectResponseSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { longTest } from "../support/effort.js";
import { ManualState } from "../support/fleet-harness.js";
import { runningModules } from "../support/running-modules.js";
import { VirtualClock } from "../support/virtual-clock.js";
import { attachLeaseStream } from "../support/lease-stream.js";
import type { StreamSession } from "../../agent/stream/stream-session.js";

const ignore = () => undefined;

/** A coordinator with `agent_heartbeat: 1s` that knows 2,000 agents, of which `count` connect together. */
function startFleet(t: TestContext, count: number) {
  const clock = new VirtualClock();
  const state = {
    ...new ManualState().state,
    agents: new Map(Array.from({ length: 2_000 }, (_, at) => [`k${at}`, {}])),
  };
  const fleet = new FleetServer({
    coordinatorId: "c1",
    version: VERSION,
    networkIdentity: "",
    replica: { state, onApplied: () => ignore, onReplaced: () => ignore } as never,
    members: () => [],
    hasLeader: () => true,
    modules: runningModules({ connect: (link) => redis.connect(link) }),
    onDeclared: ignore,
    clock,
    logger: silentLogger,
    tuning: { heartbeatMinMs: 1_000, heartbeatMaxMs: 1_000 },
  });
  const redis: RedisFleet = new RedisFleet(fleet);
  const [lost, beats, muted] = [[] as string[], [] as string[], new Set<string>()];
  fleet.listen({ onLost: ({ id }) => lost.push(id), onHeartbeat: (id) => beats.push(id) });
  const leaseRequest = {
    nodes: [{ node: { cluster: "cache", addr: "127.0.0.1:6379" }, state: "leading", liveness: null }],
  };
  let requestLease: () => void = ignore;
  for (let at = 0; at < count; at++) {
    const id = `a${at}`;
    const stream = new CoordinatorStream({
      address: "127.0.0.1:7400",
      clock,
      random: () => 1,
      logger: silentLogger,
      connect: async function* (_address, requests, signal) {
        async function* delivered() {
          for await (const request of requests)
            if (!muted.has(id)) yield create(ConnectRequestSchema, request);
        }
        const context = { signal, identity: null, caller: id, who: {} };
        for await (const response of fleet.serve(delivered(), context as never))
          yield create(ConnectResponseSchema, response);
      },
      handlers: {
        hello: () => ({ ...fleetHelloOf({ id, nodes: [] }), answersDiscovery: false }),
        heartbeat: () => ({
          selfDoubt: { level: 0 },
          fileTrouble: null,
          proxies: new Map(),
        }),
        latest: () => [],
        onSession: (session: StreamSession) => {
          if (id === "a1") ({ requestLease } = attachLeaseStream(session, leaseRequest));
        },
        onWelcome: ignore,
        onMembers: ignore,
        onAssignment: ignore,
      } as never,
    });
    void stream.run(new AbortController().signal);
  }
  t.after(() => fleet.close());
  /** The heartbeats of a plain agent and of a fencing agent in the next ten seconds. */
  const countBeats = async () => {
    beats.length = 0;
    await clock.advance(10_000);
    return ["a0", "a1"].map((id) => beats.filter((each) => each === id).length);
  };
  return { clock, lost, muted, countBeats, requestLease: () => requestLease() };
}

longTest(
  "heartbeats slow down while many agents connect, except beside Redis, and recover without a lost stream",
  async (t) => {
    const { clock, lost, requestLease, countBeats } = startFleet(t, 110);
    await clock.advance(2_500);
    requestLease();

    assert.deepEqual(await countBeats(), [1, 10]);
    await clock.advance(25_000);
    assert.deepEqual(await countBeats(), [10, 10]);
    assert.deepEqual(lost, []);
  },
);

longTest(
  "an agent that falls silent while many connect is lost after three of the longer intervals",
  async (t) => {
    const { clock, lost, muted } = startFleet(t, 110);
    await clock.advance(2_500);
    muted.add("a0");

    await clock.advance(25_000);
    assert.deepEqual(lost, []);
    await clock.advance(6_000);
    assert.deepEqual(lost, ["a0"]);
  },
);

test("a few connections leave the configured heartbeat alone", async (t) => {
  const { clock, lost, muted, countBeats } = startFleet(t, 5);
  await clock.advance(2_500);

  assert.deepEqual(await countBeats(), [10, 10]);
  muted.add("a0");
  await clock.advance(4_000);
  assert.deepEqual(lost, ["a0"]);
});
