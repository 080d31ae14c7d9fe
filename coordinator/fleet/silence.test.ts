import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import type { FleetAgent } from "./agent.js";
import { FLEET_TUNING } from "./fleet.js";
import { watchSilence } from "./silence.js";

test("a coordinator that stalled for hours times out no agent for it, and detects later silence as usual", async () => {
  const clock = new VirtualClock();
  let stalledMs = 0;
  const monotonicMs = (): number => clock.monotonicMs() + stalledMs;
  const agent = (): FleetAgent =>
    ({
      lastMessageAtMs: monotonicMs(),
      mayBeSilentUntilMs: 0,
      guardedRunIds: [],
      heartbeatIntervalMs: 1_000,
      connection: {},
    }) as FleetAgent;
  const [early, late] = [agent(), agent()];
  const silent: FleetAgent[] = [];
  const stop = watchSilence(
    {
      monotonicMs,
      wallMs: monotonicMs,
      sleep: (ms) => clock.sleep(ms),
      after: (ms, then) => clock.after(ms, then),
      deadline: (ms, then) => clock.deadline(ms, then),
    },
    FLEET_TUNING,
    () => [early, late],
    { onSilent: (gone) => void silent.push(gone), onExpired: () => undefined },
  );

  stalledMs = 7_200_000;
  // This agent's message is read before the watch runs.
  late.lastMessageAtMs = monotonicMs();
  await clock.advance(FLEET_TUNING.heartbeatMinMs);

  assert.equal(silent.length, 0);
  assert.ok(late.lastMessageAtMs <= monotonicMs());

  await clock.advance((FLEET_TUNING.heartbeatsMissed + 2) * 1_000);

  assert.ok(silent.includes(early) && silent.includes(late));
  stop();
});
