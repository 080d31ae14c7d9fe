import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";

import type { RedisFleetListener } from "../redis-fleet.js";
import { servePlannedStops } from "./planned-stops.js";

test("only the leader switches over, only for the node's own agent, and once for repeated requests", async () => {
  let listener: RedisFleetListener = {};
  let isLeader = false;
  const [calls, outcomes]: [string[], string[]] = [[], []];
  servePlannedStops({
    fleet: {
      localAgentOf: () => "a1",
      listen: (added) => {
        listener = added;
        return () => undefined;
      },
    },
    failovers: {
      switchOverFrom: async (_node, by) => {
        calls.push(by);
        return "b:1";
      },
    },
    stoppingWith: async () => [],
    isLeader: () => isLeader,
  });
  const request = (agentId: string): void =>
    listener.onSwitchoverRequest?.(agentId, { cluster: "cache", addr: "a:1" }, (response) =>
      outcomes.push(response.outcome === "done" ? `done: ${response.primary}` : response.outcome),
    );

  request("a1");
  isLeader = true;
  for (const agentId of ["a2", "a1", "a1"]) request(agentId);
  await settle();

  assert.deepEqual(outcomes, ["unavailable", "refused", "done: b:1"]);
  assert.deepEqual(calls, ["planned stop on agent a1"]);
});
