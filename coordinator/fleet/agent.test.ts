import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { test } from "node:test";

import { HelloSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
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

test("only the newest boot IDs of a constantly restarting agent are remembered", () => {
  const location = { host: "h", addresses: [], networkIdentity: "", unverified: [], isCertified: false };
  const agent = new FleetAgent(HELLO, location, 0);
  const connection = {} as AgentConnection;

  for (let boot = 1; boot <= 5_000; boot++)
    agent.connect({ ...HELLO, bootId: String(boot) }, location, connection, boot);

  assert.equal(agent.replacedBoots.size, 100);
  assert.ok(agent.replacedBoots.has("4999"));
});
