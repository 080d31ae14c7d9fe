import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { create } from "@bufbuild/protobuf";
import { silentLogger } from "../../common/logging/logger.js";
import { ConnectRequestSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { runningModules } from "../../test/support/running-modules.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { PER_AGENT_RATE } from "./agent-admission.js";
import type { AgentConnection } from "./agent-connection.js";
import { readAgentMessages } from "./agent-reader.js";
import type { FleetAgent } from "./agent.js";

test("declarations on an open stream have the rate limit of hellos", async () => {
  const clock = new VirtualClock();
  const stop = new AbortController();
  const agent = { hello: { id: "a1" }, toPlannedAgent: () => ({ id: "a1" }) } as FleetAgent;
  const connection = {
    ended: stop.signal,
    receivers: [],
    end: () => stop.abort(),
  } as unknown as AgentConnection;
  async function* flood() {
    for (let sent = 0; sent < 1_000; sent++)
      yield create(ConnectRequestSchema, { message: { case: "declaration", value: {} } });
  }
  let declared = 0;

  const reading = readAgentMessages(agent, connection, flood(), {
    modules: runningModules(),
    plan: { isAssigned: () => false },
    listeners: new Set(),
    tuning: { acknowledgeEvery: 1 },
    onDeclared: () => void (declared += 1),
    clock,
    logger: silentLogger,
  });
  await settled();
  assert.equal(declared, PER_AGENT_RATE.burst);

  await clock.advance(1_500 / PER_AGENT_RATE.perSecond);
  await settled();
  assert.equal(declared, PER_AGENT_RATE.burst + 1);
  stop.abort();
  await reading;
});
