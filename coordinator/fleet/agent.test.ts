import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { test } from "node:test";

import { HelloSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { assertMayConnect } from "./agent-admission.js";
import type { AgentConnection } from "./agent-connection.js";
import { FleetAgent } from "./agent.js";
import type { AgentHello } from "./agent-hello.js";

const HELLO: AgentHello = {
  id: "a1",
  bootId: "0",
  host: "h",
  zone: "",
  labels: {},
  version: "1",
  nodes: [],
  proxies: [],
  addresses: [],
  networkIdentity: "",
  assignmentRevision: 0,
  firstSequence: 1,
  clusterId: "",
  formerAddresses: [],
  wire: create(HelloSchema),
  commands: [],
  serverCommands: [],
};

const location = { host: "h", addresses: [], networkIdentity: "", unverified: [], isCertified: false };

const nodesAt = (host: string) => [{ cluster: "cache", addr: `${host}:6379`, attributes: {} }];
const ORIGINAL = { ...HELLO, networkIdentity: "vm", addresses: ["10.0.0.1"], nodes: nodesAt("10.0.0.1") };
const COPY = { ...ORIGINAL, bootId: "copy", addresses: ["10.0.0.2"], formerAddresses: ["10.0.0.1"] };

/** An agent that connects at time 0, and is silent 3 s after its last message. */
function connected(hello: AgentHello) {
  const agent = new FleetAgent(hello, location, 0);
  agent.connect(hello, location, {} as AgentConnection, 0);
  agent.heartbeatIntervalMs = 1_000;
  const connect = (other: AgentHello, nowMs: number) => () =>
    assertMayConnect(other, agent, nowMs, { heartbeatsMissed: 3 });
  return { agent, connect };
}

test("a copy of a host does not get the agent's ID, even after the original is lost", () => {
  const { agent, connect } = connected(ORIGINAL);

  assert.throws(connect(COPY, 100), /in use by the host of 10\.0\.0\.1:6379/);
  agent.lastMessageAtMs = 1_000;

  assert.throws(connect(COPY, 60_000), /probably a copy/);
  assert.doesNotThrow(connect({ ...COPY, nodes: nodesAt("10.0.0.2") }, 60_000));
});

test("a copy that declares no nodes is not taken for a restart of the agent", () => {
  const { connect } = connected(ORIGINAL);

  assert.throws(connect({ ...COPY, nodes: [] }, 100), /in use by host/);
  assert.doesNotThrow(connect({ ...ORIGINAL, bootId: "restarted" }, 100));
});

test("a host that has moved gets its ID once its old stream is silent", () => {
  const { connect } = connected(ORIGINAL);

  assert.throws(connect(COPY, 100));

  assert.doesNotThrow(connect(COPY, 4_000));
});

test("the original gets its ID back from a copy that connected first", () => {
  const { connect } = connected({ ...COPY, networkIdentity: "other" });

  assert.doesNotThrow(connect(ORIGINAL, 100));
});

test("only the newest boot IDs of a constantly restarting agent are remembered", () => {
  const agent = new FleetAgent(HELLO, location, 0);
  const connection = {} as AgentConnection;

  for (let boot = 1; boot <= 5_000; boot++)
    agent.connect({ ...HELLO, bootId: String(boot) }, location, connection, boot);

  assert.equal(agent.replacedBoots.size, 100);
  assert.ok(agent.replacedBoots.has("4999"));
});
