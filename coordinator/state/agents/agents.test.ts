import assert from "node:assert/strict";
import { test } from "node:test";

import { agentFound, agentLost, recordedGuard } from "./agents.js";
import type { Context } from "../context.js";
import type { AgentRecord } from "../model.js";

test("a Redis stays guarded by an agent that was cut off, and not by one that has ended", () => {
  const state = { agents: new Map<string, AgentRecord>() };
  const context = { state, atMs: 1, emit: () => undefined } as unknown as Context;
  const node = { cluster: "cache", addr: "a:1" };
  const known = { bootId: "b1", host: "h", zone: "z", labels: {}, version: "1", proxies: [] };
  const guardAfter = (hasEnded: boolean): string | undefined => {
    agentFound(context, { type: "agentFound", agent: { ...known, id: "a", guards: ["cache/a:1"] } });
    const lost = { type: "agentLost", agentId: "a", bootId: "b1", cause: "" } as const;
    agentLost(context, hasEnded ? { ...lost, hasEnded } : lost);
    return recordedGuard(state, node);
  };

  assert.equal(guardAfter(false), "a");
  assert.equal(guardAfter(true), undefined);
});
