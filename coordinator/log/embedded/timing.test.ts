import assert from "node:assert/strict";
import { test } from "node:test";
import { ticksOf } from "./timing.js";

test("ticksOf() accepts timing at its limits, and names the setting that is beyond them", () => {
  assert.deepEqual(ticksOf({ heartbeatMs: 5, electionMs: 25 }), {
    tickMs: 2.5,
    heartbeatTicks: 2,
    electionTicks: 10,
  });

  assert.throws(() => ticksOf({ heartbeatMs: 4, electionMs: 25 }), /heartbeat_interval is .* at least/);
  assert.throws(() => ticksOf({ heartbeatMs: 5, electionMs: 24 }), /election_timeout is .* at least/);
  assert.throws(() => ticksOf({ heartbeatMs: 5, electionMs: 50_001 }), /election_timeout is .* at most/);
});
