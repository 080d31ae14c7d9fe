import assert from "node:assert/strict";
import { test } from "node:test";
import { StateMachine } from "../../../../coordinator/state/machine.js";
import { sentinelOperations } from "./operations.js";

test("SENTINEL RESET is recorded in the audit log if it matches a cluster", () => {
  const recorded: string[] = [];
  const operations = sentinelOperations({
    state: new StateMachine().view,
    control: { handlers: {} },
    audit: ({ name, from }, what, why) => recorded.push(`${name} at ${from}: ${what} (${why})`),
    checkNow: () => undefined,
  });

  operations.recheck([], "10.0.0.5:4711");
  operations.recheck(["cache"], "10.0.0.5:4711");

  assert.deepEqual(recorded, [
    'client of Redis Sentinel at 10.0.0.5:4711: check the nodes of "cache" (SENTINEL RESET)',
  ]);
});
