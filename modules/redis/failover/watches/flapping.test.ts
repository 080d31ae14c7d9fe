import assert from "node:assert/strict";
import { test } from "node:test";

import { aServer, anAgent } from "../../../../test/support/failover-views.js";
import { FlappingWatch } from "./flapping.js";

/** The second at which the primary first counts as flapping. It responds to some observer when `isUp`. */
function foundAt(
  isUp: (second: number) => boolean,
  { hasAgentContact = false, reachesLeader = false, exclusion = null, acceptDataLoss = false } = {},
): number | null {
  const watch = new FlappingWatch();
  const cluster = { servers: [aServer("b:1", {})], evidence: { replicas: { "b:1": { exclusion } } } };
  let respondedMs = 0;
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 100) {
    if (isUp(nowMs / 1_000)) respondedMs = nowMs;
    const agent = anAgent({ reportedMs: hasAgentContact ? nowMs : respondedMs });
    const status = respondedMs === nowMs ? { role: "primary" } : null;
    const failure = status === null ? { kind: "silent", message: "" } : null;
    const probedMs = reachesLeader ? respondedMs : 0;
    const primary = aServer("a:1", status, { respondedMs, probedMs, agent, failure });
    if (watch.apply(primary, { ...cluster, policy: { downAfterMs: 5_000, acceptDataLoss }, nowMs }).isolation)
      return nowMs / 1_000;
  }
  return null;
}

test("a primary whose link is up only for moments has failed", () => {
  for (const period of [2.5, 3.5, 4.5, 5.2, 8]) {
    const second = foundAt((at) => at % period < 0.4);

    assert.ok(second >= 10 && second <= 13, `${period}: ${second}`);
  }
});

test("gaps with steady service between them, two gaps in a row, and a long one are no flapping", () => {
  const found = [
    foundAt((at) => at % 4.5 < 1.5),
    foundAt((at) => at < 1 || (at >= 2.2 && at < 2.7)),
    foundAt((at) => at < 1 || (at >= 4 && at < 4.3) || at >= 7.3),
    foundAt((at) => at < 1 || at >= 30),
  ];

  assert.deepEqual(found, [null, null, null, null]);
});

test("a primary stays if the leader reaches it between all gaps, however briefly it seems to respond", () => {
  assert.equal(
    foundAt((at) => at % 4 < 0.4, { reachesLeader: true }),
    null,
  );
});

test("a server that stalls repeatedly on a reachable host is not flapping", () => {
  assert.equal(
    foundAt((at) => at % 3 < 0.4, { hasAgentContact: true }),
    null,
  );
});

test("a flapping primary stays if its replica lags, unless the cluster is a cache", () => {
  const found = (acceptDataLoss) => foundAt((at) => at % 3 < 0.4, { exclusion: "lagging", acceptDataLoss });

  assert.equal(found(false), null);
  assert.notEqual(found(true), null);
});

test("the verdict holds during a gap that is longer than down_after, and ends if the primary stays away", () => {
  const watch = new FlappingWatch();
  const cluster = {
    servers: [aServer("b:1", {})],
    evidence: { replicas: { "b:1": { exclusion: null } } },
    policy: { downAfterMs: 5_000 },
  };
  const isFlapping = (respondedMs, nowMs, kind = "silent") => {
    const primary = aServer("a:1", null, {
      respondedMs,
      probedMs: respondedMs,
      agent: null,
      failure: { kind, message: "" },
    });
    return watch.apply(primary, { ...cluster, nowMs }).isolation !== undefined;
  };

  assert.deepEqual(
    [
      isFlapping(0, 6_500),
      isFlapping(7_000, 10_000),
      isFlapping(7_000, 13_000),
      isFlapping(7_000, 20_000, "refused"),
    ],
    [false, true, true, false],
  );
});

test("a fence does not end the outage of a flapping primary that rejects writes, unless no failover follows", () => {
  const watch = new FlappingWatch();
  const cluster = {
    servers: [aServer("b:1", { source: "a:1" })],
    evidence: { replicas: {}, minReplicas: { count: 1, maxLagMs: 2_000 } },
    policy: { downAfterMs: 5_000 },
  };
  const failedSinceMs = (nowMs, role) => {
    const silent = aServer("a:1", null, { respondedMs: 0, failure: { kind: "silent", message: "" } });
    watch.apply(silent, { ...cluster, nowMs: nowMs - 100 });
    return watch.apply(aServer("a:1", { role, replicaSilencesMs: [] }), { ...cluster, nowMs }).isolation
      ?.sinceMs;
  };

  assert.equal(failedSinceMs(4_000, "fenced"), undefined);
  assert.equal(failedSinceMs(6_000, "primary"), undefined, "one gap is no flapping");
  assert.equal(failedSinceMs(8_000, "primary"), 0);
  assert.equal(failedSinceMs(30_000, "fenced"), 0);
  assert.equal(failedSinceMs(60_000, "fenced"), undefined);
});

test("a primary that rejects writes between scripts or stalls has no unstable link", () => {
  const isFailedAfter = (activity) => {
    const watch = new FlappingWatch();
    const at = (nowMs, status) => {
      const liveness = { activity: status === null ? activity : "responsive" };
      const primary = aServer("a:1", status, {
        respondedMs: 0,
        agent: anAgent({ reportedMs: nowMs, liveness }),
      });
      return watch.apply(primary, {
        servers: [aServer("b:1", { source: "a:1" })],
        evidence: { replicas: {}, minReplicas: { count: 1, maxLagMs: 2_000 } },
        policy: { downAfterMs: 5_000 },
        nowMs,
      });
    };
    const rejecting = { role: "primary", replicaSilencesMs: [7_000] };
    at(7_000, null);
    at(7_100, rejecting);
    at(9_000, null);
    return at(9_100, rejecting).isolation !== undefined;
  };

  assert.deepEqual(["busy", "unknown", "stuck", "responsive"].map(isFailedAfter), [
    false,
    false,
    false,
    true,
  ]);
});
