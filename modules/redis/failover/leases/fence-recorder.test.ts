import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";
import type { Logger } from "../../../../common/logging/logger.js";
import type { FenceReceipt } from "../../../../common/model/redis/fence.js";
import { decodeFences, encodeFences } from "../../wire/fences.js";
import { FencesSchema } from "../../../../proto/gen/clusterduck/v1/agent_pb.js";
import { SCRIPT_START_MS, ScriptedState } from "../../../../test/support/scripted-state.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import { openFenceOf } from "../../../../coordinator/state/failover/primary.js";
import { FEATURE_LEVEL, SINCE } from "../../../../coordinator/state/features.js";
import type { RedisFleetListener } from "../redis-fleet.js";
import { FenceRecorder } from "./fence-recorder.js";

const NODE = { cluster: "cache", addr: "p:1" };
/** The agent's clock has no relation to the leader's. */
const AGENT_NOW_MS = 9e9;

async function start(level = FEATURE_LEVEL) {
  const script = new ScriptedState(
    "{cache: {type: redis, failover: auto, nodes: [p:1, r:1], health_checks: [{type: info}]}}",
    level,
  );
  script
    .decide("cache/p:1", "healthy", { role: "primary" })
    .beginFailover("cache", null, "p:1")
    .endFailover();
  const { state } = script;
  const clock = new VirtualClock();
  clock.stepWall(SCRIPT_START_MS - clock.wallMs());
  await clock.advance(60_000);
  let listener: RedisFleetListener = {};
  const recorder = new FenceRecorder({
    replica: {
      state,
      propose: async (command) => {
        script.at(clock.wallMs() - SCRIPT_START_MS).apply(command);
        return { result: { isAccepted: true }, position: state };
      },
    },
    fleet: {
      localAgentOf: () => "a1",
      listen: (added) => {
        listener = added;
        return () => undefined;
      },
    },
    isLeader: () => true,
    checkNow: () => undefined,
    clock,
    logger: { debug: (event: string) => assert.fail(event) } as unknown as Logger,
  });
  let receipt: FenceReceipt = { recorded: [], challengeMs: 0 };
  /** Reports a fence that began 10 s ago, and returns whether the leader confirmed it. */
  const send = async (agentId = "a1"): Promise<boolean> => {
    const fence = {
      id: "f",
      node: NODE,
      reason: "expired",
      sinceMs: AGENT_NOW_MS - 10_000,
      durationMs: 10_000,
      outcome: "fenced",
    } as const;
    const wire = create(FencesSchema, encodeFences({ ...receipt, fences: [fence] }, AGENT_NOW_MS));
    listener.onFences?.(agentId, decodeFences(wire, clock.monotonicMs()), (sent) => void (receipt = sent));
    await clock.settle();
    return receipt.recorded.length > 0;
  };
  return { recorder, script, clock, send, fence: () => openFenceOf(state, "cache") };
}

test("a fence is dated by the leader's clock, and not from a report that was delayed", async () => {
  const { clock, send, fence } = await start();
  assert.equal(await send(), false);
  await clock.advance(30_000);

  assert.deepEqual([await send(), await send()], [false, true]);
  assert.equal(fence()?.sinceMs, clock.wallMs() - 10_000);
});

test("another agent's report is dropped, and reports wait for the feature level", async () => {
  const [current, older] = [await start(), await start(SINCE.fenceReports - 1)];

  assert.deepEqual(
    [await current.send("a2"), await current.send("a2"), current.fence()],
    [false, true, undefined],
  );
  assert.deepEqual([await older.send(), await older.send(), older.fence()], [false, false, undefined]);
});

test("a lasting fence notifies, and ends without its agent once health checks find a primary", async () => {
  const { script, clock, send, fence } = await start();
  await send();
  await send();
  script.decide("cache/p:1", "healthy", { role: "replica" });

  await clock.advance(60_000);
  assert.equal(fence()?.isNotified, true);
  script.decide("cache/p:1", "healthy", { role: "primary" });
  await clock.advance(20_000);

  assert.equal(fence(), undefined);
});
