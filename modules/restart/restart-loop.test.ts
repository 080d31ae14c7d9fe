import assert from "node:assert/strict";
import { test } from "node:test";

import { recordingLogger } from "../../test/support/recording-logger.js";
import { ScriptedState } from "../../test/support/scripted-state.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { RestartLoop } from "./restart-loop.js";

test("a failing step of a rolling restart is retried, and each new error is logged once", async () => {
  const clock = new VirtualClock();
  const { logger, linesOf } = recordingLogger();
  const { state } = new ScriptedState("{cache: {type: redis, failover: manual}}");
  const restarts = new Map([
    ["7", { cluster: "cache", status: "running", endedAtMs: null, isReplicated: true }],
  ]);
  const subscribe = () => () => undefined;
  let problem = "no quorum";
  const loop = new RestartLoop({
    clock,
    logger,
    replica: { state: { ...state, restarts }, onApplied: subscribe, onReplaced: subscribe },
    log: { leadership: () => ({ isLeader: true }), onLeadership: subscribe },
    fleet: { listen: subscribe },
    failovers: { replicationOf: () => Promise.reject(new Error(problem)) },
  } as unknown as ConstructorParameters<typeof RestartLoop>[0]);

  await clock.advance(2_000);
  problem = "timed out";
  await clock.advance(2_000);
  loop.close();

  assert.deepEqual(
    linesOf("restart.step_failed").map(({ message }) => message),
    ["no quorum", "timed out"],
  );
  assert.equal(clock.pendingTimers, 0);
});
