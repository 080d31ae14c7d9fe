import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../../../common/logging/logger.js";
import { NOW_MS, aServer, aView, anAgent } from "../../../../test/support/failover-views.js";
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

test("a coordinator hands over once a minute while the cluster has a primary", async () => {
  const { attempt } = leader();
  const attempts = [];

  for (const afterMs of [0, 5_000, 66_000]) attempts.push(await attempt({ relayedBy: "c2" }, { afterMs }));

  assert.deepEqual(attempts, [true, false, true]);
});

for (const isFailing of [false, true])
  test(`without a primary, a handover that ${isFailing ? "fails" : "does not last"} is repeated soon, but not for long`, async () => {
    const { attempt } = leader({ isFailing });
    const attemptsMs = [];
    await attempt({ relayedBy: "c2" });

    for (let afterMs = 100; afterMs < 50_000; afterMs += 100)
      if (await attempt({ relayedBy: "c2" }, { afterMs, isServing: false })) attemptsMs.push(afterMs);

    assert.equal(attemptsMs[0], 100);
    assert.ok(attemptsMs.length > 1 && attemptsMs.at(-1) < 10_000, attemptsMs.join());
  });
