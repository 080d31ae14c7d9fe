import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { cp } from "node:fs/promises";
import { connect } from "node:net";
import { test, type TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { create } from "@bufbuild/protobuf";
import { AgentService, ConnectRequestSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ConnectResponse, HelloSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { readStatus } from "../../agent/status.js";
import type { AgentRequest } from "../../agent/stream/stream-session.js";
import type { AgentProxyConfig } from "../../common/config/schema/balancers/proxy-target.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { ApplyOutcome, Bundle } from "../../common/model/delivery.js";
import { longTest } from "../support/effort.js";
import {
  ManualState,
  ReceivedMessages,
  TCP_CHECK,
  startAgent,
  startCoordinator,
  until,
} from "../support/fleet-harness.js";
import { HEALTHY_PROXY } from "../support/delivery-fixtures.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePort } from "../support/free-port.js";

const LOCAL_ADDR = "127.0.0.1:7001";

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at + 1);
}

test("an agent connects, receives its assignment, and reports observations with their facts", async (t) => {
  const startedMs = performance.now();
  const state = new ManualState();
  state.add([LOCAL_ADDR, "192.0.2.1:80"]);
  const { address, fleet, heard } = await startCoordinator(t, { state });
  const { schedule } = await startAgent(t, { coordinators: [address] });

  await until(() => schedule.assigned.length === 1, "one node is assigned");
  schedule.pass([LOCAL_ADDR]);
  schedule.pass([LOCAL_ADDR]);
  await until(() => heard.reports.length === 2, "both reports arrive");

  assert.deepEqual(schedule.assigned, [
    { node: { cluster: "web", addr: LOCAL_ADDR }, epoch: 2, clusterType: "tcp", checks: [TCP_CHECK] },
  ]);
  assert.deepEqual(heard.numbers(LOCAL_ADDR), [1, 2]);
  for (const { observation, takenAtMs } of heard.reports) {
    assert.deepEqual(observation, { outcome: "passed", latencyMs: 1, facts: { role: "primary" } });
    assert.ok(startedMs <= takenAtMs && takenAtMs <= performance.now());
  }
  assert.equal(fleet.localAgentOf({ cluster: "web", addr: LOCAL_ADDR }), "a1");
  assert.equal(fleet.localAgentOf({ cluster: "web", addr: "192.0.2.1:80" }), null);
  assert.deepEqual(heard.events, ["found a1"]);
});

test("the agent check defers to the coordinators' decision while they have a leader", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  let isLed = true;
  const { address } = await startCoordinator(t, { state, hasLeader: () => isLed });
  const port = await freePort();
  const agentCheck = { host: "127.0.0.1", port };
  await startAgent(t, { coordinators: [address], config: { agentCheck } });
  const becomes = (expected: string) =>
    until(
      async () => {
        const socket = connect(port, "127.0.0.1", () => socket.write(`web/${LOCAL_ADDR}\n`));
        const [answer] = (await once(socket, "data")) as [Buffer];
        return answer.toString() === expected;
      },
      `the agent says ${JSON.stringify(expected)}`,
    );

  await becomes("up\n");
  isLed = false;
  // The agent has no check result yet, so it sends an empty response, which changes nothing.
  await becomes("\n");
  isLed = true;
  await becomes("up\n");
});

test("node and check changes reach the agent as deltas, and nothing is sent without a change", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  const { address } = await startCoordinator(t, { state });
  const { schedule } = await startAgent(t, { coordinators: [address] });
  await until(() => schedule.assigned.length === 1, "the first assignment");
  const first = schedule.assigned[0];

  state.announce();
  state.add(["127.0.0.1:7002"]);
  await until(() => schedule.assigned.length === 2, "the second node");

  assert.equal(schedule.assigned[0], first, "the first node was not sent again");
  assert.equal(schedule.assignments.at(-2)?.length, 1);
  state.checks = [{ ...TCP_CHECK, fall: 5 }];
  state.remove(LOCAL_ADDR);
  await until(() => schedule.assigned.length === 1, "the first node is gone");
  assert.equal(schedule.assigned[0]?.checks[0]?.fall, 5);
  assert.equal(schedule.assigned[0]?.node.addr, "127.0.0.1:7002");
});

test("reports arrive exactly once and in order when a coordinator is killed and restarts", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  const heard = new ReceivedMessages();
  const first = await startCoordinator(t, { state, heard });
  const { schedule } = await startAgent(t, { coordinators: [first.address] });
  await until(() => schedule.assigned.length === 1, "the assignment");

  for (let count = 0; count < 50; count += 1) schedule.pass([LOCAL_ADDR]);
  await until(() => heard.reports.length === 50 && heard.heartbeats > 2, "the first fifty");
  const acknowledged = heard.heartbeats;
  await until(() => heard.heartbeats > acknowledged + 1, "a receipt for them");
  await first.kill();
  for (let count = 0; count < 300; count += 1) schedule.pass([LOCAL_ADDR]);
  assert.equal(schedule.assigned.length, 1, "the agent goes on checking");
  await startCoordinator(t, { state, heard, port: first.port });
  await until(() => heard.reports.length >= 350, "the other three hundred");
  schedule.pass([LOCAL_ADDR]);
  await until(() => heard.reports.length >= 351, "a new one");

  assert.deepEqual(heard.numbers(LOCAL_ADDR), upTo(351));
});

test("a restarted coordinator first receives the latest observation of each node", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR, "127.0.0.1:7002"]);
  const one = await startCoordinator(t, { state, id: "c1" });
  const two = await startCoordinator(t, { state, id: "c2" });
  const { schedule } = await startAgent(t, { coordinators: [one.address, two.address] });
  await until(() => schedule.assigned.length === 2, "the assignment");
  for (let count = 0; count < 20; count += 1) schedule.pass([LOCAL_ADDR, "127.0.0.1:7002"]);
  await until(
    () => two.heard.reports.length === 40 && two.heard.heartbeats > 1,
    "the second coordinator has all reports",
  );
  const beats = two.heard.heartbeats;
  await until(() => two.heard.heartbeats > beats + 1, "receipts are back");

  await two.kill();
  const again = await startCoordinator(t, { state, id: "c2", port: two.port });
  await until(() => again.heard.reports.length >= 2, "the state of both nodes");

  assert.deepEqual([again.heard.numbers(LOCAL_ADDR), again.heard.numbers("127.0.0.1:7002")], [[20], [20]]);
  assert.deepEqual(one.heard.numbers(LOCAL_ADDR), upTo(20));
});

test("an agent that restarts without a reachable coordinator keeps checking its last assignment", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  const stateDir = await temporaryFolder(t);
  const coordinator = await startCoordinator(t, { state });
  const before = await startAgent(t, { coordinators: [coordinator.address], config: { stateDir } });
  await until(() => before.schedule.assigned.length === 1, "the assignment");
  await before.stop();
  await coordinator.kill();

  const after = await startAgent(t, { coordinators: [coordinator.address], config: { stateDir } });

  assert.deepEqual(
    after.schedule.assigned.map(({ node }) => node.addr),
    [LOCAL_ADDR],
  );
  const status = await readStatus(stateDir);
  assert.equal(status.clusterId, "cluster-1");
  assert.equal(status.nodes, 1);
  await until(() => status.streams.length === 1, "a stream");
});

longTest("a thousand nodes are assigned together and reported without loss", async (t) => {
  const state = new ManualState();
  const addrs = Array.from({ length: 1_000 }, (_, at) => `127.0.0.1:${10_000 + at}`);
  state.add(addrs);
  const { address, heard } = await startCoordinator(t, { state });
  const { schedule } = await startAgent(t, { coordinators: [address] });

  await until(() => schedule.assigned.length === 1_000, "all nodes");
  for (let round = 0; round < 8; round += 1) schedule.pass(addrs);
  await until(() => heard.reports.length >= 8_000, "all reports", 20_000);

  assert.equal(heard.reports.length, 8_000);
  assert.deepEqual(heard.numbers("127.0.0.1:10999"), upTo(8));
});

test("an agent announces its shutdown, and the coordinator reports it as lost", async (t) => {
  const state = new ManualState();
  const { address, fleet, heard } = await startCoordinator(t, { state });
  const agent = await startAgent(t, { coordinators: [address] });
  await until(() => heard.events.length === 1, "found");

  await agent.stop();
  await until(() => heard.events.length === 2, "lost");

  assert.deepEqual(heard.events, ["found a1", "lost a1: the agent stopped"]);
  assert.equal(fleet.sessions()[0]?.isConnected, false);
  assert.equal(fleet.sessions()[0]?.lostCause, "the agent stopped");
});

test("probe requests reach the agent, and the agent's observer overload reaches the coordinator", async (t) => {
  const state = new ManualState();
  const { address, fleet, heard } = await startCoordinator(t, { state });
  const { schedule } = await startAgent(t, { coordinators: [address] });
  await until(() => heard.events.length === 1, "found");
  schedule.doubt = { level: 3, cause: "the event loop is slow", loopDelayP99Ms: 80, cpuPressure: 40 };

  fleet.probe(
    "a1",
    { node: { cluster: "web", addr: "192.0.2.7:80" }, epoch: 1, clusterType: "tcp", checks: [TCP_CHECK] },
    2_000,
  );
  fleet.probe(
    "nobody",
    { node: { cluster: "web", addr: "x:1" }, epoch: 1, clusterType: "tcp", checks: [] },
    1,
  );

  await until(() => schedule.probed.length === 1, "the probe");
  await until(() => fleet.sessions()[0]?.selfDoubt.level === 3, "the overload is reported");
  assert.deepEqual(schedule.probed, ["192.0.2.7:80"]);
  assert.deepEqual(fleet.sessions()[0]?.selfDoubt, schedule.doubt);
});

test("bundles reach only declared proxies, and a bundle with an older fencing token is refused", async (t) => {
  const state = new ManualState();
  const { address, fleet, heard } = await startCoordinator(t, { state });
  const applied: string[] = [];
  await startAgent(t, {
    coordinators: [address],
    config: { proxies: { web: { type: "haproxy", reload: { kind: "none" } } as AgentProxyConfig } },
    createApplier: () => ({
      apply: async (bundle): Promise<ApplyOutcome> => {
        applied.push(bundle.generation);
        return {
          balancer: bundle.balancer,
          wantedGeneration: bundle.generation,
          appliedGeneration: bundle.generation,
          observedGeneration: bundle.generation,
          error: "",
          warnings: [],
          method: "reload",
          durationMs: 1,
          fencing: bundle.fencing,
        };
      },
      health: async () => HEALTHY_PROXY,
      observe: async () => ({ appliedGeneration: "g0", observedGeneration: "g0", error: "" }),
    }),
  });
  const bundle = (balancer: string, generation: string, index: number): Bundle => ({
    balancer,
    kind: "haproxy",
    generation,
    files: [{ role: "config", text: `# ${generation} 🦆\n` }],
    fencing: { term: 1, index },
    isUrgent: false,
  });
  await until(() => heard.events.length === 2, "found, with what the proxy holds");

  assert.equal(fleet.apply("a1", bundle("web", "g2", 9)), true);
  await until(() => heard.events.length === 3, "g2 applied");
  fleet.apply("a1", bundle("web", "g1", 8));
  await until(() => heard.events.length === 4, "g1 refused");
  fleet.apply("a1", bundle("other", "g3", 10));
  await until(() => heard.events.length === 5, "other refused");

  assert.deepEqual(applied, ["g2"]);
  assert.deepEqual(heard.events.slice(0, 3), ["found a1", "a1 unchanged web g0", "a1 reload web g2"]);
  assert.match(
    heard.events[3] ?? "",
    /a1 refused web g2 .*\(term 1, index 8\) is older than one already received \(term 1, index 9\)/,
  );
  assert.match(heard.events[4] ?? "", /a1 refused other .*has no entry "other"/);
  assert.equal(fleet.apply("a9", bundle("web", "g4", 11)), false);
});

test("the nodes that an agent declares in its hello reach the fleet's listener in canonical form", async (t) => {
  const state = new ManualState();
  const { address, heard } = await startCoordinator(t, { state });
  const node = {
    cluster: "web",
    addr: "10.9.8.7:80",
    attributes: { weight: 2 },
    isDisabled: false,
    isSpare: false,
  };
  await startAgent(t, { coordinators: [address], config: { nodes: [node] } });

  await until(() => heard.declared.length === 1, "the declaration");

  const declared = [{ cluster: "web", addr: "10.9.8.7:80", attributes: { weight: 2 } }];
  assert.deepEqual(heard.declared, [{ agentId: "a1", nodes: declared }]);
});

test("an agent of another installation is refused, is not reported as found or lost, and keeps its assignment", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  const foreign = new ManualState();
  foreign.clusterId = "cluster-2";
  const ours = await startCoordinator(t, { state });
  const theirs = await startCoordinator(t, { state: foreign, id: "x1" });
  const { schedule, config } = await startAgent(t, { coordinators: [ours.address] });
  await until(() => schedule.assigned.length === 1, "the assignment");
  const { stateDir } = config;
  const assignmentFile = `${stateDir}/assignment.json`;
  await until(
    () => existsSync(assignmentFile) && readFileSync(assignmentFile, "utf8").includes(LOCAL_ADDR),
    "the assignment is kept",
  );

  const second = await startAgent(t, {
    coordinators: [theirs.address],
    config: { id: "a2", stateDir: await copyState(t, stateDir) },
  });
  const streamOf = async () => (await readStatus(second.config.stateDir)).streams[0];
  while ((await streamOf())?.state !== "refused") await delay(10, undefined, { signal: t.signal });

  assert.equal(second.schedule.assigned.length, 1);
  assert.match(
    (await streamOf())?.error ?? "",
    /"x1" and agent "a2" belong to different installations \(cluster IDs "cluster-2" and "cluster-1"/,
  );
  assert.deepEqual(theirs.heard.events, []);
  await assert.rejects(exchange(theirs.address, [hello("a3", { clusterId: "cluster-1" })]), {
    code: "CONFLICT",
    hint: /stop it and run duck-agent join, or move its state_dir away/,
  });
});

test("an invalid message ends its stream with an explanation and does not affect other agents", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  const { address, heard } = await startCoordinator(t, { state, tuning: { helloTimeoutMs: 300 } });
  const { schedule } = await startAgent(t, { coordinators: [address] });
  await until(() => schedule.assigned.length === 1, "the good agent works");
  const good = hello("b1");

  const cases: readonly (readonly [AgentRequest[], RegExp])[] = [
    [[{ message: { case: "heartbeat", value: {} } }], /first message is heartbeat, expected hello/],
    [[{ message: { case: undefined } }], /first message is empty, expected hello/],
    [[], /sent no hello within 300ms/],
    [[hello("a b")], /ID is "a b", expected/],
    [[hello("b1", { version: "9.0.0" })], /"9\.0\.0" is incompatible with coordinator version 1\.0\.0/],
    [[hello("b1", { nodes: [{ node: { cluster: "web", addr: "nowhere" } }] })], /Invalid address "nowhere"/],
    [[good, good], /second hello/],
    [
      [good, { message: { case: "observations", value: { sequence: 1n, observations: [{ check: "x" }] } } }],
      /node is missing/,
    ],
    [[good, { message: { case: "applied", value: { balancer: "web", method: "magic" } } }], /method "magic"/],
  ];
  for (const [messages, expected] of cases) {
    await assert.rejects(exchange(address, messages), expected);
  }

  schedule.pass([LOCAL_ADDR]);
  await until(() => heard.numbers(LOCAL_ADDR).length === 1, "the good agent still reports");
});

test("a second agent with the same ID is refused from another host, and takes over from the same host", async (t) => {
  const state = new ManualState();
  // The agents that this test simulates send no heartbeats.
  const { address, heard } = await startCoordinator(t, { state, tuning: { heartbeatsMissed: 600 } });
  await startAgent(t, { coordinators: [address] });
  await until(() => heard.events.length === 1, "found");

  await assert.rejects(exchange(address, [hello("a1", { bootId: "other", networkIdentity: "elsewhere" })]), {
    code: "CONFLICT",
    message: /Agent ID "a1" is in use by host/,
    hint: /unique ID/,
  });

  const first = exchange(address, [hello("d1", { bootId: "boot-1" })]);
  const firstEnds = assert.rejects(first, { code: "CONFLICT", message: /newer stream/ });
  await until(() => heard.events.includes("found d1"), "the first boot");
  const second = exchange(
    address,
    [hello("d1", { bootId: "boot-2" })],
    (response) => response.message.case === "welcome",
  );
  await Promise.all([firstEnds, second]);
  assert.equal(heard.events.filter((event) => event === "found d1").length, 2);
  assert.equal(
    heard.events.some((event) => event.startsWith("lost a1")),
    false,
  );
});

longTest(
  "an agent that does not read its stream neither grows the coordinator's heap nor delays other agents",
  async (t) => {
    const state = new ManualState();
    const addrs = Array.from({ length: 1_000 }, (_, at) => `127.0.0.1:${10_000 + at}`);
    const { address, heard, fleet } = await startCoordinator(t, { state });
    const client = createGrpcClient(AgentService, address);
    atEnd(t, () => client.close());
    const silent = client.call.connect(sendThenIdle([hello("slow")]));
    await silent[Symbol.asyncIterator]().next();
    await until(() => heard.events.includes("found slow"), "found");
    const beforeBytes = heapBytes();

    // Each round changes the slow agent's assignment of 1,000 nodes, about 100 kB.
    for (let round = 0; round < 200; round += 1) {
      state.checks = [{ ...TCP_CHECK, timeoutMs: 1_000 + round }];
      state.add(addrs, "slow");
      fleet.probe(
        "slow",
        { node: { cluster: "web", addr: `n:${(round % 9) + 1}` }, epoch: 1, clusterType: "tcp", checks: [] },
        1,
      );
      await new Promise((resolve) => setImmediate(resolve));
    }

    const grownMiB = (heapBytes() - beforeBytes) / 1_048_576;
    assert.ok(grownMiB < 20, `the heap grew by ${grownMiB.toFixed(1)} MiB for one agent that does not read`);
    state.add([LOCAL_ADDR], "a1");
    const { schedule } = await startAgent(t, { coordinators: [address] });
    await until(() => heard.events.includes("found a1"), "another agent");
    schedule.pass([LOCAL_ADDR]);
    await until(() => heard.numbers(LOCAL_ADDR).length === 1, "its report");
  },
);

/** Returns the size of the live heap, after a garbage collection. */
function heapBytes(): number {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  return process.memoryUsage().heapUsed;
}

function hello(agentId: string, more: MessageInitShape<typeof HelloSchema> = {}): AgentRequest {
  const value = { agentId, bootId: "boot", host: "h", version: "1.0.0", networkIdentity: "here", ...more };
  return create(ConnectRequestSchema, {
    message: { case: "hello", value: value as MessageInitShape<typeof HelloSchema> },
  });
}

/** Sends the messages, then reads until the server ends the stream or `isEnough` returns true. */
async function exchange(
  address: string,
  messages: readonly AgentRequest[],
  isEnough: (response: ConnectResponse) => boolean = () => false,
): Promise<void> {
  const client = createGrpcClient(AgentService, address);
  try {
    for await (const response of client.call.connect(sendThenIdle(messages))) {
      if (isEnough(response)) return;
    }
  } finally {
    client.close();
  }
}

/** Yields the messages, then keeps the stream open without sending more. */
async function* sendThenIdle(messages: readonly AgentRequest[]): AsyncGenerator<AgentRequest> {
  yield* messages;
  await once(new EventTarget(), "never");
}

async function copyState(t: TestContext, from: string): Promise<string> {
  const to = await temporaryFolder(t);
  await cp(`${from}/assignment.json`, `${to}/assignment.json`);
  return to;
}

longTest("an agent that stops sending heartbeats is lost, and no further error is logged", async (t) => {
  const { heard, address } = await startCoordinator(t, { state: new ManualState() });
  const client = createGrpcClient(AgentService, address);
  atEnd(t, () => client.close());
  const answers = client.call.connect(sendThenIdle([hello("silent")]));

  await assert.rejects(async () => {
    for await (const _answer of answers);
  }, /it missed 3 heartbeats/);

  await until(() => heard.events.some((event) => event.startsWith("lost silent: it missed ")), "it is lost");
  assert.deepEqual(heard.errors, []);
});

test("a reconfigured agent opens a second stream without being lost, and its observation numbers continue", async (t) => {
  const state = new ManualState();
  state.add([LOCAL_ADDR]);
  const { address, fleet, heard } = await startCoordinator(t, { state });
  const { config, schedule, running } = await startAgent(t, { coordinators: [address] });
  await until(() => schedule.assigned.length === 1, "the assignment");
  schedule.pass([LOCAL_ADDR]);
  await until(() => heard.reports.length === 1, "the first report");
  const bootId = fleet.sessions()[0]?.bootId;
  const node = { cluster: "web", addr: "10.9.8.7:80", attributes: {}, isDisabled: false, isSpare: true };

  const isTaken = running.reconfigure({ ...config, zone: "z2", nodes: [node] });
  await until(() => fleet.sessions()[0]?.zone === "z2", "the new zone");
  schedule.pass([LOCAL_ADDR]);
  await until(() => heard.reports.length === 2, "the second report");

  assert.equal(isTaken, true);
  assert.equal(fleet.sessions()[0]?.bootId, bootId);
  assert.deepEqual(heard.events, ["found a1", "found a1"]);
  assert.deepEqual(heard.numbers(LOCAL_ADDR), [1, 2]);
  assert.deepEqual(heard.declared.at(-1)?.nodes, [
    { cluster: "web", addr: "10.9.8.7:80", attributes: { spare: true } },
  ]);
  assert.equal(schedule.assignments.length, 2, "assigned at the start and by the coordinator only");
  assert.equal(running.reconfigure({ ...config, id: "a2" }), false);
});

test("a reconfigured agent connects to added coordinators and disconnects from removed ones", async (t) => {
  const state = new ManualState();
  // The agent would stay connected to a coordinator that is still a member.
  const one = await startCoordinator(t, { state, id: "c1", members: () => [] });
  const two = await startCoordinator(t, { state, id: "c2" });
  const { config, running } = await startAgent(t, { coordinators: [one.address] });
  await until(() => running.isConnected(), "the first coordinator's welcome");

  running.reconfigure({ ...config, coordinators: [two.address] });
  await until(() => two.heard.events.length === 1 && one.heard.events.length === 2, "the change");

  assert.deepEqual(two.heard.events, ["found a1"]);
  assert.match(one.heard.events[1] ?? "", /^lost a1: /);
});

test("a reconfigured agent stays connected to a removed coordinator that is still a member", async (t) => {
  const state = new ManualState();
  const known: { id: string; agentAddress: string }[] = [];
  const one = await startCoordinator(t, { state, id: "c1", members: () => known });
  const two = await startCoordinator(t, { state, id: "c2", members: () => known });
  known.push({ id: "c1", agentAddress: one.address }, { id: "c2", agentAddress: two.address });
  const { config, running } = await startAgent(t, { coordinators: [one.address, two.address] });
  await until(() => one.heard.heartbeats > 1 && two.heard.heartbeats > 1, "heartbeats at both");

  running.reconfigure({ ...config, coordinators: [two.address] });
  const { heartbeats } = one.heard;
  await until(() => one.heard.heartbeats > heartbeats + 2, "further heartbeats");

  assert.deepEqual(one.heard.events, ["found a1"]);
});

test("an agent that knows one coordinator discovers the others and opens one stream to each", async (t) => {
  const state = new ManualState();
  const known: { id: string; agentAddress: string }[] = [];
  const members = (): typeof known => known;
  const one = await startCoordinator(t, { state, id: "c1", members });
  const two = await startCoordinator(t, { state, id: "c2", members });
  known.push({ id: "c1", agentAddress: one.address }, { id: "c2", agentAddress: two.address });

  const { config } = await startAgent(t, { coordinators: [one.address.replace("127.0.0.1", "localhost")] });
  await until(() => two.heard.heartbeats > 3 && one.heard.heartbeats > 3, "heartbeats at both");

  const { streams } = await readStatus(config.stateDir);
  assert.deepEqual(streams.map(({ coordinator }) => coordinator).sort(), ["c1", "c2"]);
  assert.deepEqual([one.heard.events, two.heard.events], [["found a1"], ["found a1"]]);
});

test("an agent polls its proxies and reports configuration drift once", async (t) => {
  const state = new ManualState();
  const { address, heard } = await startCoordinator(t, { state });
  let runs = "g1";
  let pollCount = 0;
  await startAgent(t, {
    coordinators: [address],
    config: { proxies: { web: { type: "haproxy", reload: { kind: "none" } } as AgentProxyConfig } },
    observeEveryMs: 20,
    createApplier: () => ({
      apply: () => Promise.reject(new Error("Not part of this test")),
      health: async () => HEALTHY_PROXY,
      observe: async () => {
        pollCount += 1;
        return { appliedGeneration: "g1", observedGeneration: runs, error: "" };
      },
    }),
  });
  await until(() => heard.events.length === 2, "found, with what the proxy holds");

  runs = "other";
  await until(() => heard.events.length === 3, "the drift");
  const pollsBefore = pollCount;
  await until(() => pollCount > pollsBefore + 3, "more polls without a change");

  assert.deepEqual(heard.events, ["found a1", "a1 unchanged web g1", "a1 unchanged web g1"]);
});

test("a coordinator that restores a snapshot forgets an agent that was removed in the meantime", async (t) => {
  const state = new ManualState();
  const { address, fleet, heard } = await startCoordinator(t, { state });
  const agent = await startAgent(t, { coordinators: [address] });
  await until(() => heard.events.includes("found a1"), "it is found");
  await agent.stop();
  await until(() => fleet.sessions().every(({ isConnected }) => !isConnected), "it is gone");

  state.replace();

  assert.deepEqual(fleet.sessions(), []);
});
