import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../common/logging/logger.js";
import { NOW_MS, aServer, aView, anAgent } from "../../test/support/failover-views.js";
import { LeaderHandover } from "./leader-handover.js";

function leader({ isFailing = false } = {}) {
  const successors: (string | null)[] = [];
  const handover = new LeaderHandover(
    {
      transferLeadership: async (to) => {
        successors.push(to);
        if (isFailing) throw new Error("the successor did not take over");
      },
    },
    silentLogger,
  );
  /** The leader cannot reach "b:1", whose agent is like this. */
  const attempt = (agent: object, { afterMs = 0, isServing = true } = {}) => {
    const nowMs = NOW_MS + afterMs;
    const unseen = aServer("b:1", null, { agent: anAgent({ reportedMs: nowMs, ...agent }) });
    return handover.attempt(
      aView([aServer("a:1", isServing ? { role: "primary" } : null), unseen], { nowMs }),
    );
  };
  return { successors, attempt };
}

test("the leadership moves only to a coordinator that hears from the agent of a working server", async () => {
  const { successors, attempt } = leader();
  const stopped = { activity: "stopped", silentMs: 5_000, isProcessVisible: true };

  for (const agent of [
    {},
    { relayedBy: "c2", reportedMs: 0 },
    { relayedBy: "c2", liveness: stopped },
    { relayedBy: "c3" },
  ])
    await attempt(agent);

  assert.deepEqual(successors, ["c3"]);
});

test("a coordinator hands over once a minute, and once more if the cluster has no primary", async () => {
  const { attempt } = leader();
  const attempts = [];

  for (const situation of [
    {},
    { afterMs: 5_000 },
    { afterMs: 6_000, isServing: false },
    { afterMs: 7_000, isServing: false },
    { afterMs: 66_000 },
  ])
    attempts.push(await attempt({ relayedBy: "c2" }, situation));

  assert.deepEqual(attempts, [true, false, true, false, true]);
});

test("a handover that fails is repeated within seconds if the cluster has no primary", async () => {
  const { attempt } = leader({ isFailing: true });
  const attempts = [];

  for (const afterMs of [0, 500, 5_000])
    attempts.push(await attempt({ relayedBy: "c2" }, { afterMs, isServing: false }));

  assert.deepEqual(attempts, [true, false, true]);
});
