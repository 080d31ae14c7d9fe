import assert from "node:assert/strict";
import { test } from "node:test";

import { agentFound, agentLost } from "./agents.js";
import { fencingAgentOf, knownAgentOf } from "../state.js";
import type { ApplyContext } from "../context.js";
import type { AgentRecord } from "../model.js";

test("a partitioned agent still counts as fencing its Redis server, but an exited agent does not", () => {
  const state = { agents: new Map<string, AgentRecord>(), featureLevel: { level: 19 } };
  const context = { state, atMs: 1, emit: () => undefined } as unknown as ApplyContext;
  const node = { cluster: "cache", addr: "a:1" };
  const details = { bootId: "b1", host: "h", zone: "z", labels: {}, version: "1", proxies: [] };
  const fencingAgentAfter = (hasEnded: boolean): string | undefined => {
    agentFound(context, { type: "agentFound", agent: { ...details, id: "a", guards: ["cache/a:1"] } });
    const lost = { type: "agentLost", agentId: "a", bootId: "b1", cause: "" } as const;
    agentLost(context, hasEnded ? { ...lost, hasEnded } : lost);
    return fencingAgentOf(state, node);
  };

  assert.equal(fencingAgentAfter(false), "a");
  assert.equal(fencingAgentAfter(true), undefined);
  assert.equal(knownAgentOf(state, node), "a");
});
