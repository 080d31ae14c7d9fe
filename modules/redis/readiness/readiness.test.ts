import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../../common/logging/logger.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { clusterOf, nodeOf } from "../../../test/support/cluster-config.js";
import { machineReplica } from "../../../test/support/machine-replica.js";
import type { Assessment } from "../failover/reports/assessment.js";
import type { AgentSession } from "../../../coordinator/fleet/fleet.js";
import type { Inspection } from "./inspect.js";
import { Readiness } from "./readiness.js";

const [PRIMARY, REPLICA] = ["10.0.0.1:6379", "10.0.0.2:6379"];

test("a healthy cluster has no problem, is inspected every 30 s, and adds nothing to the log", async () => {
  const { clock, world, problems, replica } = await setUp();
  const { index } = replica.state;

  await clock.advance(65_000);

  assert.deepEqual(problems(), []);
  assert.equal(world.inspections.length, 3);
  assert.equal(replica.state.index, index);
});

test("denied commands are probed again after ten minutes, a configuration change or a request", async () => {
  const { clock, world, configure, readiness } = await setUp();
  const fullProbes = (): number => world.inspections.filter((isFull) => isFull).length;

  await clock.advance(599_000);
  assert.equal(fullProbes(), 1);
  await clock.advance(31_000);
  assert.equal(fullProbes(), 2);
  const cluster = await configure("auto");
  await clock.advance(1_000);
  assert.equal(fullProbes(), 3);
  await readiness.check(cluster);
  assert.equal(fullProbes(), 4);
});

test("a short first sync is never reported, a lasting one is, and its end clears the warning", async () => {
  const { clock, world, problems, replica } = await setUp();
  world.isEligible = false;
  await clock.advance(3_500);
  assert.deepEqual(problems(), []);

  await clock.advance(1_000);
  assert.match(problems().join(), /^No eligible replica, so 10.0.0.1:6379 would not .*first sync\)$/);

  world.isEligible = true;
  await replica.propose(
    { type: "setOverlay", node: { cluster: "cache", addr: REPLICA }, overlay: null },
    "test",
  );
  assert.deepEqual(problems(), []);
});

test("a primary without fencing is reported until its agent can fence it again", async () => {
  const { clock, world, problems } = await setUp();
  await clock.advance(2_000);

  world.fencing = "noAgent";
  await clock.advance(8_000);
  assert.match(
    problems().join(),
    /^No fencing for the primary 10.0.0.1:6379: .* there is no automatic failover$/,
  );

  world.fencing = "agent";
  await clock.advance(1_000);
  assert.deepEqual(problems(), []);
});

test("a primary whose agent cannot save its lease terms is reported", async () => {
  const { clock, world, problems } = await setUp();

  world.survivesLostHost = false;
  await clock.advance(8_000);

  assert.match(problems().join(), /has not saved which replicas it watches/);
});

test("an agent that has disconnected is reported as lost before its loss is committed", async () => {
  const { clock, world, problems, replica } = await setUp();
  const agent = { id: "a1", bootId: "b", host: "h", zone: "", labels: {}, version: "", proxies: [] };
  await replica.propose({ type: "agentFound", agent: { ...agent, networkIdentity: "" } }, "test");
  world.fencing = "agentUnable";
  await clock.advance(8_000);
  assert.match(problems().join(), /agent a1 cannot fence it/);

  world.isConnected = false;
  await clock.advance(1_000);

  assert.match(problems().join(), /agent a1 is disconnected or hung/);
});

test("a server problem is reported with the first inspection, and cleared within 10 s of its repair", async () => {
  const { clock, world, problems } = await setUp();
  world.uninspected = [{ addr: REPLICA, error: "NOPERM", isDenied: true }];

  await clock.advance(1_000);
  assert.match(problems().join(), /needs INFO, which is denied on 10.0.0.2:6379/);

  world.uninspected = [];
  await clock.advance(10_000);
  assert.deepEqual(problems(), []);
});

test("a new coordinator is checked at the next evaluation, and its problem clears within 10 s of the repair", async () => {
  const { clock, world, problems } = await setUp();
  await clock.advance(2_000);

  world.coordinators["c2"] = "login";
  await clock.advance(5_000);
  assert.match(problems().join(), /^Coordinator c2 could not fail over as the leader: its password/);

  world.coordinators["c2"] = "";
  await clock.advance(10_000);
  assert.deepEqual(problems(), []);
  assert.deepEqual(world.inspections, [true, false, false]);
});

test("only the leader monitors, and only clusters with failover: auto", async () => {
  const { clock, world, problems, configure, setLeader, readiness } = await setUp();
  world.isEligible = false;
  await clock.advance(5_000);
  assert.equal(problems().length, 1);

  setLeader(false);
  assert.deepEqual([problems(), clock.pendingTimers], [[], 0]);
  setLeader(true);
  await clock.advance(5_000);
  assert.equal(problems().length, 1);

  const checked = readiness.check(await configure("off"));
  await clock.advance(1_000);
  const { items } = await checked;
  assert.equal(items.find(({ check }) => check === "replicas")?.result, "failed");
  assert.deepEqual([problems(), clock.pendingTimers], [[], 0]);
});

test("a request does not fail because a replica was slow to respond once", async () => {
  const { clock, world, configure, readiness } = await setUp();
  world.isEligible = false;

  const checked = readiness.check(await configure("off"));
  await clock.advance(500);
  world.isEligible = true;
  await clock.advance(500);

  assert.equal((await checked).wouldPromote, REPLICA);
});

test("the message for an agent that cannot see the Redis process says that failover is delayed, not caused", async () => {
  const { world, configure, readiness } = await setUp();
  world.isProcessVisible = false;

  const { items } = await readiness.check(await configure("auto"));

  const item = items.find(({ check }) => check === "busy-detection");
  assert.match(item?.message ?? "", /a hung primary is replaced only after busy_timeout \(30s\)$/);
  assert.match(item?.hint ?? "", /lower failover_policy\.busy_timeout to \d/);
});

async function setUp() {
  const clock = new VirtualClock({ turns: 1 });
  const replica = machineReplica(clock);
  const configure = async (failover: "auto" | "off") => {
    const cache = clusterOf({
      name: "cache",
      type: "redis",
      failover,
      nodes: [nodeOf(PRIMARY), nodeOf(REPLICA)],
    });
    const config = { clusters: { cache }, balancers: {} };
    const yaml = `# ${replica.state.index}`;
    await replica.propose(
      { type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null },
      "test",
    );
    return cache;
  };
  await replica.propose({ type: "initialise", clusterId: "test" }, "test");
  await configure("auto");
  const world = {
    /** What fails on each coordinator. */
    coordinators: { c1: "" } as Record<string, string>,
    isEligible: true,
    survivesLostHost: undefined as boolean | undefined,
    isConnected: true,
    isProcessVisible: true,
    fencing: "agent" as Assessment["nodes"][number]["fencing"],
    uninspected: [] as Inspection["uninspected"],
    /** For each inspection, whether it probed denied commands too. */
    inspections: [] as boolean[],
  };
  const assess = async (): Promise<Assessment> => {
    const { isEligible, fencing, isProcessVisible } = world;
    const node = { isProcessVisible, ineligibleBecause: "first sync" };
    return {
      primary: PRIMARY,
      survivesLostHost: world.survivesLostHost,
      wouldPromote: isEligible ? REPLICA : null,
      nodes: [
        { ...node, addr: PRIMARY, isEligible: false, fencing },
        { ...node, addr: REPLICA, isEligible, fencing: "agent" },
      ],
    };
  };
  let leadership = { isLeader: true, leaderId: "c1", term: 1 };
  let onLeadership = (_now: typeof leadership): void => undefined;
  const readiness = new Readiness({
    replica,
    clock,
    logger: silentLogger,
    fleet: {
      localAgentOf: () => "a1",
      sessions: () => [{ id: "a1", isConnected: world.isConnected } as AgentSession],
    },
    failovers: { assess, problemsOf: () => [] },
    coordinators: {
      members: () => Object.keys(world.coordinators).map((id) => ({ id, state: "answers" })),
      probe: async (id) => ({
        servers: [{ addr: PRIMARY, runId: "a", failure: world.coordinators[id] ?? "", error: "WRONGPASS" }],
        backupError: "",
      }),
    },
    log: {
      leadership: () => leadership,
      onLeadership: (listener) => {
        onLeadership = listener;
        return () => undefined;
      },
    },
    inspect: async (addrs, { earlier }) => {
      world.inspections.push(earlier === undefined);
      const { uninspected } = world;
      const responding = addrs.filter((addr) => !uninspected.some((server) => server.addr === addr));
      return { servers: responding.map(healthyServer), uninspected, sentinels: { kind: "none" } };
    },
  });
  const setLeader = (isLeader: boolean): void => onLeadership((leadership = { ...leadership, isLeader }));
  const problems = () => readiness.problemsOf("cache").map(({ message }) => message);
  return { clock, replica, world, readiness, configure, setLeader, problems };
}

function healthyServer(addr: string): Inspection["servers"][number] {
  return {
    addr,
    user: "default",
    info: new Map(),
    modules: {},
    transport: "tcp",
    rights: {} as Inspection["servers"][number]["rights"],
    settings: {},
    announcesOtherHost: false,
    replicationLogin: { kind: "accepted" },
  };
}
