import assert from "node:assert/strict";
import { test } from "node:test";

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
  answersSentinel: false,
  answersDiscovery: false,
  formerAddresses: [],
  servicesDigest: "",
  commands: [],
  serverCommands: [],
};

test("of an agent that is restarted all the time the newest boots are remembered", () => {
  const place = { host: "h", addresses: [], networkIdentity: "", unshown: [], isCertified: false };
  const agent = new FleetAgent(HELLO, place, 0);
  const connection = {} as AgentConnection;

  for (let boot = 1; boot <= 5_000; boot++)
    agent.connect({ ...HELLO, bootId: String(boot) }, place, connection, boot);

  assert.equal(agent.replacedBoots.size, 100);
  assert.ok(agent.replacedBoots.has("4999"));
});
