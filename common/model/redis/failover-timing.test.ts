/** The inequalities between the durations. Each title says what would go wrong without it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CONFIG_DEFAULTS } from "../../config/defaults.js";
import { TIMING } from "./failover-timing.js";

const { downAfterMs } = CONFIG_DEFAULTS.failover;
const { heartbeatMs, lateMs, freshMs, secondMs, leaseMinMs, absentMs, commandMs } = TIMING;

const INEQUALITIES: readonly (readonly [consequence: string, shorterMs: number, longerMs: number])[] = [
  [
    "an agent whose delay is too short for a hold fences before the leader promotes",
    TIMING.wakeMs,
    TIMING.fencingMs,
  ],
  ["a replaced primary is fenced before the leader promotes", TIMING.retryMs, TIMING.fencingMs],
  ["a leader that waits one lease outlasts an uncounted confirmation", secondMs, leaseMinMs],
  ["a held primary takes no write between two pauses", TIMING.overdueMs, TIMING.wakeMs],
  ["an agent that starts stops an unconfirmed primary within a second", freshMs, 1_000],
  ["a promotion by hand is undone within a second", 2 * heartbeatMs + TIMING.retryMs, 1_000],
  ["a switchover demotes the primary before its pause ends", commandMs, absentMs],
  ["a switchover has time to demote after the replica has caught up", secondMs, commandMs],
  ["a server that may have been promoted is checked before it is fenced", heartbeatMs, lateMs],
  ["the failsafe and the relay stay idle while leases arrive", heartbeatMs, lateMs],
  ["the failsafe is queried before the shortest lease ends", lateMs + heartbeatMs, leaseMinMs],
  ["a relayed request is answered before the shortest lease ends", freshMs + heartbeatMs, leaseMinMs],
  ["an uncounted confirmation survives a lost query", 2 * heartbeatMs, secondMs],
  ["a resting agent's reports describe the present", TIMING.restingBeatMs + TIMING.overdueMs, freshMs],
  [
    "a resting agent stops a server that was promoted by hand within 0.7 s",
    TIMING.restingBeatMs + TIMING.overdueMs + TIMING.retryMs,
    700,
  ],
  [
    "a follower that becomes the leader does not take a resting agent for silent",
    2 * TIMING.restingBeatMs + TIMING.overdueMs,
    leaseMinMs,
  ],
  ["one lost report does not make an agent look silent", 2 * heartbeatMs, freshMs],
  ["a hung agent is noticed before a failover would rely on it", absentMs + TIMING.pollMs, downAfterMs],
  ["the leader sees a primary again before one timeout replaces it", commandMs + TIMING.pollMs, downAfterMs],
  ["a replica is not detached for a silence that causes no failover", downAfterMs, TIMING.restartMs],
];

for (const [consequence, shorterMs, longerMs] of INEQUALITIES)
  test(consequence, () => assert.ok(shorterMs < longerMs, `${shorterMs} ms must be below ${longerMs} ms`));

test("the durations that released versions rely on are unchanged", () => {
  assert.deepEqual(
    [leaseMinMs, TIMING.legacyLeaseMs, secondMs, TIMING.fencingMs],
    [1_200, 1_500, 1_000, 300],
  );
});
