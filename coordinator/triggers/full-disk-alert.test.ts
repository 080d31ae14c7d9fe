import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { silentLogger } from "../../common/logging/logger.js";
import { EMPTY_OUTCOME } from "../../common/triggers/actions/action.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { pagerOf, TriggerTier } from "../../test/support/trigger-tier.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { FullDiskAlert } from "./full-disk-alert.js";

const FULL = { trouble: { kind: "disk-full", sinceMs: 0, message: "", hint: "" } };

async function setUp(t: TestContext) {
  const triggers = [{ ...triggerOf("pager", ["incident"]), actions: [pagerOf("k")] }];
  const { machine } = new TriggerTier(
    ...["a", "b"].map((name) => clusterOf({ name, nodes: [nodeOf("10.0.0.1:80")], triggers })),
  );
  const [clock, dataDir] = [new VirtualClock(), await temporaryFolder(t)];
  const world = { isFull: true, leaderId: "c1", isReachable: true };
  const sent: string[] = [];
  const start = () =>
    new FullDiskAlert({
      coordinatorId: "c1",
      log: {
        leadership: () => ({ leaderId: world.leaderId, isLeader: world.leaderId === "c1", term: 1 }),
        status: () => (world.isFull ? FULL : {}),
      },
      replica: { state: machine.view },
      dataDir,
      clock,
      logger: silentLogger,
      send: async (_receiver, { phase, sinceMs }) => {
        if (world.isReachable) sent.push(`${phase} ${sinceMs}`);
        return { ...EMPTY_OUTCOME, isSuccess: world.isReachable };
      },
    });
  return { clock, dataDir, world, sent, start };
}

test("a full log causes one alert, which is resolved despite a restart and an unreachable receiver", async (t) => {
  const { clock, dataDir, world, sent, start } = await setUp(t);
  const first = start();
  await clock.advance(300_000);
  first.close();

  Object.assign(world, { isFull: false, isReachable: false });
  start();
  await clock.advance(300_000);
  world.isReachable = true;
  await clock.advance(300_000);

  assert.match(sent.join(), /^full (\d+),resolved \1$/);
  assert.deepEqual(readdirSync(dataDir), []);
});

test("a full log causes no alert if another coordinator takes over", async (t) => {
  const { clock, world, sent, start } = await setUp(t);
  start();

  await clock.advance(6_000);
  world.leaderId = "c2";
  await clock.advance(300_000);

  assert.deepEqual(sent, []);
});
