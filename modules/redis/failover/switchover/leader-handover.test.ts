import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { silentLogger } from "../../../../common/logging/logger.js";
import { NOW_MS, aServer, aView, anAgent } from "../../../../test/support/failover-views.js";
import { LeaderHandover } from "./leader-handover.js";

const BOTH = ["a:1", "b:1"];

/** c1 is the leader, and cannot reach "b:1". */
function leader(reached: Record<string, string[]>, { isFailing = false } = {}) {
  const successors: (string | null)[] = [];
  /** How many transfers had begun at each commit. */
  const commits: number[] = [];
  const handover = new LeaderHandover(
    {
      transferLeadership: async (to) => {
        successors.push(to);
        if (isFailing) throw new Error("the successor did not take over");
      },
    },
    silentLogger,
    {
      members: () => ["c1", "c2", "c3"].map((id) => ({ id, state: "answers" })),
      probe: async (id) => ({
        servers: BOTH.map((addr) => ({
          addr,
          failure: { c1: ["a:1"], ...reached }[id]?.includes(addr) ? "" : "unreachable",
        })),
      }),
    },
  );
  const cycle = async (agent: object | null, { afterMs = 0, isServing = true } = {}) => {
    const nowMs = NOW_MS + afterMs;
    const unseen = aServer("b:1", null, { agent: agent && anAgent({ reportedMs: nowMs, ...agent }) });
    const view = aView([aServer("a:1", isServing ? { role: "primary" } : null), unseen], { nowMs });
    const hasTried = await handover.attempt(view, new AbortController().signal, async () => {
      commits.push(successors.length);
    });
    await setImmediate();
    return hasTried;
  };
  return { successors, commits, cycle };
}

test("the leadership moves only to a coordinator that reaches more servers", async () => {
  const relayed = { relayedBy: "c2" };
  for (const [why, agent, reached, expected] of [
    ["relayed", relayed, { c2: BOTH }, ["c2"]],
    ["relayed by one that cannot connect", relayed, { c2: ["a:1"], c3: BOTH }, ["c3"]],
    ["no agent", null, { c3: BOTH }, ["c3"]],
    ["only its reports get out", relayed, { c2: ["a:1"], c3: ["a:1"] }, []],
    ["the other would miss the primary", relayed, { c2: ["b:1"] }, []],
    ["the link is only flapping", relayed, { c1: BOTH, c2: BOTH }, []],
    ["its agent reaches the leader", {}, { c2: BOTH }, []],
  ]) {
    const { successors, cycle } = leader(reached);

    for (const afterMs of [0, 500, 1_000]) await cycle(agent, { afterMs });

    assert.deepEqual(successors, expected, why);
  }
});

for (const isFailing of [false, true])
  test(`without a primary, a handover that ${isFailing ? "fails" : "does not last"} precedes any promotion, and is repeated soon, but not for long`, async () => {
    const { cycle } = leader({ c2: ["b:1"] }, { isFailing });
    const attemptsMs = [];
    await cycle({ relayedBy: "c2" });

    for (let afterMs = 100; afterMs < 50_000; afterMs += 100)
      if (await cycle({ relayedBy: "c2" }, { afterMs, isServing: false })) attemptsMs.push(afterMs);

    assert.equal(attemptsMs[0], 100);
    assert.ok(attemptsMs.length > 1 && attemptsMs.at(-1) < 10_000, attemptsMs.join());
  });

test("while the primary works, a coordinator hands over once a minute, and tries another successor", async () => {
  const { successors, cycle } = leader({ c2: BOTH, c3: BOTH });

  for (let afterMs = 0; afterMs < 100_000; afterMs += 500) await cycle(null, { afterMs });

  assert.deepEqual(successors, ["c2", "c3"]);
});

test("a leader records what it has seen before it hands over", async () => {
  const { successors, commits, cycle } = leader({ c2: BOTH });

  for (const afterMs of [0, 500, 1_000]) await cycle({ relayedBy: "c2" }, { afterMs });

  assert.deepEqual([successors, commits], [["c2"], [0]]);
});

test("a fenced primary with all writes resumes without waiting for the other coordinators", async () => {
  const coordinators = {
    members: () => [{ id: "c1", state: "answers" }],
    probe: () => new Promise(() => undefined),
  };
  const handover = new LeaderHandover({}, silentLogger, coordinators);
  const unseen = aServer("b:1", null, { agent: anAgent({ relayedBy: "c2" }) });
  const view = aView([aServer("a:1", { role: "fenced" }), unseen]);

  const attempt = handover.attempt(view, new AbortController().signal, async () => undefined);

  assert.equal(await Promise.race([attempt, setImmediate("waiting")]), false);
});
