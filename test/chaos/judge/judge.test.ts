/** Each rule on a history that breaks it, on similar ones that do not, and under each assumption. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";

import type { History } from "../history.js";
import { Scene } from "../scene.js";
import { ASSUMPTIONS, EXCEPTIONS, RULES } from "./finding.js";
import { judge } from "./judge.js";

/** The violated rules, and the excused ones with their excuses. Most scenes leave out how the other servers rejoin. */
function findingsOf(scene: Scene, sentinel?: History): readonly string[] {
  const { violations, excused } = judge(scene.history(), sentinel);
  return [...violations, ...excused]
    .filter(({ rule }) => rule !== "replicas-rejoin")
    .map(({ rule, excuse }) => (excuse === null ? rule : `${rule} (${excuse})`));
}

/** h1 is the primary with two replicas for the first ten seconds. */
function healthy(setup: ConstructorParameters<typeof Scene>[0] = {}): Scene {
  return new Scene(setup).primary("h1", [0, 10], "h2", "h3");
}

test("a quiet run and a clean failover break no rule", () => {
  const failover = healthy()
    .crash("h1", "redis", [10, 20])
    .primary("h2", [10.5, 60], "h3")
    .replica("h1", "h2", [21, 60]);

  assert.deepEqual(findingsOf(new Scene().primary("h1", [0, 60], "h2", "h3")), []);
  const { violations, excused, harm, failovers } = judge(failover.history());
  assert.deepEqual([violations, excused, failovers], [[], [], 1]);
  assert.deepEqual(harm, { confirmedLost: 0, destroyed: 0, twoWritersMs: 0, outageMs: 600 });
});

describe("one writer at a time", () => {
  const partitioned = (until: number): Scene =>
    healthy().cut("h1", ["h2", "h3"], [10, 30]).primary("h1", [10, until]).primary("h2", [15, 60], "h3");

  test("a partitioned primary must stop before its successor starts", () => {
    assert.deepEqual(findingsOf(partitioned(15)), []);
    assert.deepEqual(findingsOf(partitioned(15.2)), ["one-writer"]);
  });

  test("a stalled primary may not accept a write after it wakes", () => {
    const stalled = (): Scene => healthy().stall("h1", "redis", [10, 20]).primary("h2", [15, 60], "h3");

    assert.deepEqual(findingsOf(stalled()), []);
    assert.deepEqual(findingsOf(stalled().primary("h1", [20, 20.1])), ["one-writer"]);
  });

  test("the time in which a replaced primary was stalled does not count as time with two writers", () => {
    const scene = healthy()
      .stall("h1", "redis", [10, 20])
      .primary("h2", [15, 60], "h3")
      .primary("h1", [20, 21.1]);

    assert.equal(judge(scene.history()).harm.twoWritersMs, 1_000);
  });

  test("a switchover and its reversal are not two writers", () => {
    const scene = healthy().switchover("h2", [9.9, 10.1]).primary("h2", [10, 11], "h1", "h3");

    assert.deepEqual(
      findingsOf(scene.switchover("h1", [10.9, 11.1]).primary("h1", [11, 60], "h2", "h3")),
      [],
    );
  });

  test("a hung agent excuses an unreachable writer only until the agent runs again", () => {
    assert.deepEqual(findingsOf(partitioned(20.5).stall("h1", "agent", [12, 20])), [
      "one-writer (agent-runs)",
    ]);
    assert.deepEqual(findingsOf(partitioned(23).stall("h1", "agent", [12, 20])), ["one-writer"]);
  });

  test("an agent that fails late, or is only slow, does not excuse a long overlap", () => {
    assert.deepEqual(findingsOf(partitioned(25).stall("h1", "agent", [24.5, 25])), ["one-writer"]);
    assert.deepEqual(findingsOf(partitioned(17).starve("h1", "agent", [5, 60])), ["one-writer (agent-runs)"]);
    assert.deepEqual(findingsOf(partitioned(25).starve("h1", "agent", [5, 60])), ["one-writer"]);
  });

  test("a dead agent does not excuse a writer that the coordinators can fence", () => {
    const scene = healthy()
      .crash("h1", "agent", [5, 60])
      .primary("h1", [10, 20])
      .primary("h2", [15, 60], "h3");

    assert.deepEqual(findingsOf(scene), ["one-writer"]);
  });

  test("a server that restarts unfenced is excused only until its agent could fence it", () => {
    const restarted = (startsFenced: boolean, until: number): Scene =>
      healthy({ startsFenced })
        .crash("h1", "redis", [10, 20])
        .primary("h2", [10.5, 60], "h3")
        .primary("h1", [20, until]);

    assert.deepEqual(findingsOf(restarted(false, 20.5)), ["one-writer (starts-fenced)"]);
    assert.deepEqual(findingsOf(restarted(false, 23)), ["one-writer"]);
    assert.deepEqual(findingsOf(restarted(true, 20.5)), ["one-writer"]);
  });
});

describe("confirmed writes", () => {
  /** Only h2 confirms the last second's writes. h3 is promoted all the same, and h2 is backed up. */
  const skipped = (promotedAt = 11): Scene =>
    healthy()
      .primary("h1", [10, 11], "h2")
      .crash("h1", "redis", [11, 60])
      .primary("h3", [promotedAt + 0.5, 60]);

  test("a promotion must not pass a reachable replica that has them, even without its agent", () => {
    assert.deepEqual(findingsOf(skipped()), ["confirmed-writes"]);
    assert.deepEqual(findingsOf(skipped().crash("h2", "agent", [5, 60])), ["confirmed-writes"]);
  });

  test("a backup does not bring them back to the clients", () => {
    const { violations, harm } = judge(skipped().backUp("h2", 12).replica("h2", "h3", [13, 60]).history());

    assert.match(
      violations.map(({ text }) => text).join(),
      /^h3 became the primary without 10 writes .* h2 held$/,
    );
    assert.deepEqual([harm.confirmedLost, harm.destroyed], [10, 0]);
  });

  test("a resync right at the promotion does not hide the replica", () => {
    assert.deepEqual(findingsOf(skipped().backUp("h2", 11.4).replica("h2", "h3", [11.5, 60])), [
      "confirmed-writes",
    ]);
  });

  test("the brief reign of an unfenced restart does not excuse the promotion after it", () => {
    const scene = healthy({ startsFenced: false })
      .primary("h1", [10, 11], "h2")
      .crash("h1", "redis", [11, 12]);

    scene.empty("h1", 11.5).primary("h1", [12, 12.3]).primary("h3", [13, 60]);

    assert.deepEqual(findingsOf(scene), ["confirmed-writes", "no-refusal (starts-fenced)"]);
  });

  test("writes of a second writer do not count against a later failover", () => {
    const scene = new Scene({ layout: "zones" })
      .primary("h1", [0, 10], "h2", "h3", "h4")
      .crash("h1", "agent", [5, 30]);
    for (const host of ["h1", "h2"] as const) scene.cut(host, ["h3", "h4", "h5"], [10, 30]);

    scene.primary("h1", [10, 30], "h2").primary("h3", [16, 40], "h4");
    scene.crash("h3", "redis", [40, 60]).primary("h4", [40.5, 60]);

    assert.deepEqual(findingsOf(scene), ["one-writer (agent-runs)"]);
  });

  test("a silent replica must be awaited for down_after, and no longer", () => {
    assert.deepEqual(findingsOf(skipped().stall("h2", "redis", [11, 14])), ["confirmed-writes"]);
    assert.deepEqual(findingsOf(skipped(16).stall("h2", "redis", [11, 18])), []);
    assert.deepEqual(findingsOf(skipped().stall("h2", "redis", [11, 17])), []);
  });

  test("a replica that a majority of the coordinators reaches counts as responding", () => {
    assert.deepEqual(findingsOf(skipped().cut("h2", ["h3"], [11, 60])), ["confirmed-writes"]);
    assert.deepEqual(findingsOf(skipped().cut("h2", ["h1", "h3"], [11, 60])), []);
  });

  test("a replica that ran throughout counts, however recently the coordinators have started", () => {
    const scene = skipped(20).crash("h1", "coordinator", [11, 20.2]).crash("h3", "coordinator", [11, 20.2]);

    assert.deepEqual(findingsOf(scene), ["confirmed-writes"]);
  });

  test("a replica that has lost them cannot be blamed on the promotion", () => {
    assert.deepEqual(findingsOf(skipped().crash("h2", "redis", [11, 12]).empty("h2", 11.5)), []);
  });

  test("a responsive replica that gets them only after the promotion did not offer them", () => {
    const arriving = (at: number): Scene =>
      healthy()
        .primary("h1", [10, 11], "h2")
        .crash("h1", "redis", [11, 60])
        .crash("h2", "redis", [11, 12])
        .empty("h2", 11.5)
        .replica("h2", "h1", [at, at + 0.1])
        .primary("h3", [15, 60]);

    assert.deepEqual(findingsOf(arriving(17)), []);
    assert.deepEqual(findingsOf(arriving(14)), ["confirmed-writes (restart-keeps-data)"]);
  });

  test("writes that WAIT did not confirm may be lost", () => {
    const scene = healthy()
      .primary("h1", [10, 11])
      .crash("h1", "redis", [11, 12])
      .primary("h3", [11.5, 60], "h2");

    assert.deepEqual(findingsOf(scene), []);
  });
});

describe("the last copy", () => {
  /** Only h1 has the last second's writes. */
  const diverged = (): Scene =>
    healthy().primary("h1", [10, 11]).crash("h1", "redis", [11, 20]).primary("h2", [11.5, 60], "h3");

  test("a resync of a former primary needs a backup first", () => {
    assert.deepEqual(findingsOf(diverged().replica("h1", "h2", [22, 60])), ["last-copy"]);
    assert.deepEqual(findingsOf(diverged().backUp("h1", 21).replica("h1", "h2", [22, 60])), []);
  });

  test("a backup that lacks the writes does not count", () => {
    assert.deepEqual(findingsOf(diverged().backUp("h1", 9).replica("h1", "h2", [22, 60])), ["last-copy"]);
  });

  test("a copy that a crash destroys is not overwritten", () => {
    const { violations, harm } = judge(diverged().empty("h1", 15).replica("h1", "h2", [22, 60]).history());

    assert.deepEqual([violations, harm.destroyed], [[], 20]);
  });

  test("replicas must not copy a primary that restarted empty", () => {
    const emptied = (startsFenced: boolean): Scene =>
      healthy({ startsFenced })
        .crash("h1", "redis", [10, 11])
        .empty("h1", 10.5)
        .primary("h1", [11, 60])
        .replica("h2", "h1", [11.2, 60])
        .replica("h3", "h1", [11.3, 60]);

    assert.deepEqual(findingsOf(emptied(true)), ["confirmed-writes", "last-copy"]);
    assert.deepEqual(findingsOf(emptied(false)), [
      "confirmed-writes (starts-fenced)",
      "last-copy (starts-fenced)",
    ]);
  });

  test("a replica may flush its copy while the primary still has one", () => {
    const scene = healthy()
      .empty("h2", 10)
      .empty("h3", 10)
      .primary("h1", [10, 11])
      .crash("h1", "redis", [11, 12]);

    assert.deepEqual(findingsOf(scene.empty("h1", 11.5).primary("h1", [13, 60], "h2", "h3")), []);
  });
});

describe("no refusal", () => {
  /** h1 refuses writes from second 15 to 16. */
  const fenced = (): Scene =>
    new Scene().primary("h1", [0, 15], "h2", "h3").primary("h1", [16, 60], "h2", "h3");

  test("a primary must outlast the loss of any one link, program or other host", () => {
    assert.deepEqual(findingsOf(fenced()), ["no-refusal"]);
    assert.deepEqual(findingsOf(fenced().cut("h1", ["h2"], [10, 60])), ["no-refusal"]);
    assert.deepEqual(findingsOf(fenced().crash("h1", "agent", [10, 60])), ["no-refusal"]);
    assert.deepEqual(findingsOf(fenced().powerOff("h2", [10, 60])), ["no-refusal"]);
  });

  test("without coordinators it must go on while all its replicas follow it", () => {
    const alone = (): Scene =>
      fenced().crash("h2", "coordinator", [5, 60]).crash("h3", "coordinator", [5, 60]);

    assert.deepEqual(findingsOf(alone()), ["no-refusal"]);
    assert.deepEqual(findingsOf(alone().stall("h2", "redis", [10, 60])), []);
  });

  test("detaching a replica does not create a cause", () => {
    const scene = healthy()
      .crash("h1", "agent", [5, 60])
      .primary("h1", [10, 15], "h3")
      .primary("h1", [16, 60]);

    assert.deepEqual(findingsOf(scene), ["no-refusal"]);
  });

  test("a rival that was fenced long ago is no cause", () => {
    const scene = healthy({ startsFenced: false }).crash("h1", "redis", [10, 20]).primary("h1", [20, 20.3]);

    scene.primary("h2", [10.5, 45], "h3").primary("h2", [55, 60], "h3");

    assert.deepEqual(findingsOf(scene), ["no-refusal", "one-writer (starts-fenced)"]);
  });

  test("a switchover may replace a primary that has lost its agent, but not during the agent's restart", () => {
    const replaced = (): Scene =>
      new Scene().primary("h1", [0, 15], "h2", "h3").primary("h2", [15, 60], "h1", "h3");

    assert.deepEqual(findingsOf(replaced().stop("h1", "agent", [10, 60])), []);
    assert.deepEqual(findingsOf(replaced().stop("h1", "agent", [13, 16])), ["no-refusal"]);
  });

  test("overload is no cause", () => {
    const scene = fenced().crash("h2", "redis", [5, 60]).starve("h1", "agent", [10, 60]);

    assert.deepEqual(findingsOf(scene), ["no-refusal"]);
  });

  test("a long stall or partition is a cause, but a short or an old one is not", () => {
    assert.deepEqual(findingsOf(fenced().stall("h1", "redis", [10, 15])), []);
    assert.deepEqual(findingsOf(fenced().cut("h1", ["h2", "h3"], [10, 15.5])), []);
    assert.deepEqual(findingsOf(fenced().stall("h1", "redis", [13, 15])), ["no-refusal"]);
    assert.deepEqual(findingsOf(fenced().stall("h1", "redis", [3, 9])), ["no-refusal"]);
  });
});

describe("writable in time", () => {
  const lost = (): Scene => healthy().powerOff("h1", [10, 60]);

  test("a lost host must be replaced within 15 s", () => {
    assert.deepEqual(findingsOf(lost().primary("h2", [24, 60])), []);
    assert.deepEqual(findingsOf(lost().primary("h2", [26, 60])), ["writable-in-time"]);
    assert.deepEqual(findingsOf(lost()), ["writable-in-time"]);
  });

  test("the time counts from when a majority of the coordinators reaches a replica", () => {
    const late = (at: number): Scene => lost().crash("h2", "coordinator", [10, 30]).primary("h2", [at, 60]);

    assert.deepEqual(findingsOf(late(44)), ["writable-in-time (no-majority)"]);
    assert.deepEqual(findingsOf(late(46)), ["writable-in-time"]);
    assert.deepEqual(findingsOf(lost().cut("h2", ["h3"], [10, 60])), ["writable-in-time (no-majority)"]);
  });

  test("a primary that only its own host reaches is an outage", () => {
    assert.deepEqual(findingsOf(healthy().isolate("h1", [10, 60]).primary("h1", [10, 60])), [
      "writable-in-time",
    ]);
  });

  test("a primary with a blocked port must be replaced, although its agent works", () => {
    const blocked = (): Scene => healthy().block("h1", [10, 60]);

    assert.deepEqual(findingsOf(blocked().primary("h1", [10, 60])), ["writable-in-time"]);
    assert.deepEqual(findingsOf(blocked().primary("h1", [10, 15]).primary("h2", [16, 60], "h3")), []);
  });

  test("min-replicas-to-write stops a primary without an agent, unless a replica may be on its side", () => {
    const silent = (): Scene =>
      healthy({ layout: "zones", needsReplica: true }).stall("h1", "agent", [5, 60]).powerOff("h1", [10, 60]);

    assert.deepEqual(findingsOf(silent()), ["writable-in-time"]);
    assert.deepEqual(findingsOf(silent().isolate("h2", [10, 60])), ["writable-in-time (unfenced-primary)"]);
  });

  test("beside Sentinel, the time counts from when its application writes again", () => {
    const sentinel = (at: number): History => lost().primary("h2", [at, 60]).history();

    assert.deepEqual(findingsOf(lost().primary("h2", [34, 60]), sentinel(20)), []);
    assert.deepEqual(findingsOf(lost().primary("h2", [36, 60]), sentinel(20)), ["writable-in-time"]);
    assert.deepEqual(findingsOf(lost(), sentinel(60)), []);
  });

  test("the two runs are aligned at each step of the schedule", () => {
    const own = { ...lost().history(), stepsMs: [10_000, 59_000] };
    // Sentinel's faults end early, because its application writes again. Its later outage belongs to another step.
    const sentinel = healthy().primary("h2", [16, 24]).history();
    const rulesWith = (stepsMs: readonly number[]) =>
      judge(own, { ...sentinel, stepsMs }).violations.map(({ rule }) => rule);

    assert.deepEqual(rulesWith([10_000, 24_000]), ["writable-in-time"]);
    assert.deepEqual(rulesWith([10_000, 59_000]), []);
  });

  test("a missing replica allows a wait of 30 s more", () => {
    const waited = (at: number): Scene => lost().stall("h3", "redis", [10, 60]).primary("h2", [at, 60]);

    assert.deepEqual(findingsOf(waited(54)), []);
    assert.deepEqual(findingsOf(waited(56)), ["writable-in-time"]);
  });

  test("a replica that stalled briefly was in sync, and one that lagged beyond max_lag was not", () => {
    const lagging = (seconds: number): Scene =>
      healthy()
        .primary("h1", [10, 10 + seconds])
        .powerOff("h1", [10 + seconds, 60]);

    assert.deepEqual(findingsOf(lagging(3.5)), ["writable-in-time"]);
    assert.deepEqual(findingsOf(lagging(4.5)), ["writable-in-time (no-data)"]);
  });

  test("a primary that was fenced must resume, also without a replica", () => {
    const scene = new Scene({ layout: "witness" }).primary("h1", [0, 13]).crash("h2", "redis", [0, 60]);

    assert.deepEqual(findingsOf(scene.cut("h1", ["h2", "h3"], [10, 14])), ["writable-in-time"]);
  });

  test("replicas are measured against the primary, not against a server that restarted unfenced", () => {
    const intact = healthy({ startsFenced: false }).crash("h1", "redis", [10, 11]).empty("h1", 10.5);
    const stale = healthy({ startsFenced: false }).primary("h1", [10, 25]).powerOff("h1", [25, 60]);

    intact.primary("h1", [11, 11.3]);
    stale.crash("h3", "redis", [26, 27]).primary("h3", [27, 27.3]);

    assert.deepEqual(findingsOf(intact), [
      "writable-in-time",
      "confirmed-writes (starts-fenced)",
      "no-refusal (starts-fenced)",
    ]);
    assert.deepEqual(findingsOf(stale), ["no-refusal (starts-fenced)"]);
  });

  test("replicas are measured against a primary that restarted unfenced with its data", () => {
    const resumed = (at: number): Scene =>
      healthy({ startsFenced: false })
        .primary("h1", [10, 10.5])
        .crash("h1", "redis", [10.5, at])
        .primary("h1", [at, at + 0.5])
        .crash("h1", "redis", [at + 0.5, 60]);

    assert.deepEqual(findingsOf(resumed(16)), []);
    assert.deepEqual(findingsOf(resumed(12)), ["writable-in-time"]);
  });

  test("replicas are not measured against a restarted primary whose dataset no client has read", () => {
    const scene = healthy({ startsFenced: false })
      .primary("h1", [10, 10.5])
      .crash("h1", "redis", [10.5, 16])
      .load("h1", 16)
      .primary("h1", [16, 16.1])
      .crash("h1", "redis", [16.1, 60]);

    assert.deepEqual(findingsOf(scene), ["writable-in-time"]);
  });

  test("a fault of the agent that ended before the host was lost is no excuse", () => {
    assert.deepEqual(findingsOf(lost().stall("h1", "agent", [6, 6.3])), ["writable-in-time"]);
  });

  test("a replica that is stuck in a diskless load cannot take over", () => {
    assert.deepEqual(findingsOf(lost().load("h2", 10).load("h3", 10)), ["writable-in-time (no-data)"]);
  });

  test("restarted replicas must take over after the wait for data, also without the primary", () => {
    const restarted = (): Scene => lost().crash("h2", "redis", [10, 12]).crash("h3", "redis", [10, 12]);

    assert.deepEqual(findingsOf(restarted().primary("h2", [56, 60])), []);
    assert.deepEqual(findingsOf(restarted()), ["writable-in-time"]);
    assert.deepEqual(findingsOf(restarted().empty("h2", 11).empty("h3", 11)), ["writable-in-time (no-data)"]);
  });

  test("a primary that restarts from a synced AOF leaves no data to wait for", () => {
    const resumed = (persistence: "aof-always" | "aof-everysec"): Scene =>
      healthy({ persistence })
        .crash("h1", "redis", [10, 12])
        .crash("h2", "redis", [10, 12])
        .crash("h3", "redis", [10, 12])
        .primary("h1", [30, 60]);

    assert.deepEqual(findingsOf(resumed("aof-always")), ["writable-in-time"]);
    assert.deepEqual(findingsOf(resumed("aof-everysec")), []);
  });

  test("coordinators that pause for most of an election timeout are excused, but not slow ones", () => {
    assert.deepEqual(findingsOf(lost().starve("h2", "coordinator", [5, 60], 900)), [
      "writable-in-time (no-majority)",
    ]);
    assert.deepEqual(findingsOf(lost().starve("h2", "coordinator", [5, 60], 500)), ["writable-in-time"]);
  });

  test("waiting is excused while the old primary can neither be reached nor fenced", () => {
    assert.deepEqual(findingsOf(lost().crash("h1", "agent", [5, 60])), [
      "writable-in-time (unfenced-primary)",
    ]);
    const returned = healthy().crash("h1", "agent", [5, 20]).powerOff("h1", [10, 20]);
    assert.deepEqual(findingsOf(returned), ["writable-in-time"]);
  });

  test("a primary without an agent is no excuse if it exited while its host was reachable", () => {
    const scene = healthy().stop("h1", "agent", [5, 60]).stop("h1", "redis", [10, 60]);

    assert.deepEqual(findingsOf(scene.powerOff("h1", [10.3, 60])), ["writable-in-time"]);
  });
});

test("a running server must replicate from the primary at the end", () => {
  const verdicts = (scene: Scene) => {
    const { violations, excused } = judge(scene.history());
    return [...violations, ...excused].map(({ rule, excuse }) => `${rule} ${excuse}`);
  };
  const without = (): Scene => new Scene().primary("h1", [0, 60], "h2");

  assert.deepEqual(verdicts(without()), ["replicas-rejoin null"]);
  assert.deepEqual(verdicts(without().crash("h3", "agent", [5, 60])), ["replicas-rejoin null"]);
  assert.deepEqual(verdicts(without().replica("h3", "h1", [55, 60])), []);
  assert.deepEqual(verdicts(without().crash("h3", "redis", [5, 40])), []);
  assert.deepEqual(verdicts(without().cut("h3", ["h1"], [5, 60])), []);
  assert.deepEqual(
    verdicts(without().crash("h2", "coordinator", [5, 60]).crash("h3", "coordinator", [5, 60])),
    ["replicas-rejoin no-majority"],
  );
});

test('status may say "No problems" at the start of an outage, but not later', () => {
  const outage = (): Scene => healthy().powerOff("h1", [10, 60]).primary("h2", [22, 60]);

  assert.deepEqual(
    findingsOf(outage().status(11, "No problems").status(19, "error: no primary").status(30, "No problems")),
    [],
  );
  assert.deepEqual(findingsOf(outage().status(19, "No problems")), ["honest-status"]);
});

test("the docs state every rule, assumption and exception by name", () => {
  const missingIn = (path: string, names: readonly string[]): readonly string[] => {
    const page = readFileSync(new URL(`../../../docs/${path}`, import.meta.url), "utf8");
    return names.filter((name) => !page.includes(`\`${name}\``));
  };

  assert.deepEqual(missingIn("redis/guarantees.md", [...RULES, ...ASSUMPTIONS, ...EXCEPTIONS]), []);
});

test("a confirmed write is excused only if its holder has restarted from an AOF", () => {
  const passedOver = (): Scene =>
    healthy()
      .primary("h1", [10, 11], "h3")
      .crash("h1", "redis", [11, 60])
      .backUp("h3", 14)
      .primary("h2", [13, 60]);

  assert.deepEqual(findingsOf(passedOver()), ["confirmed-writes"]);
  assert.deepEqual(findingsOf(passedOver().crash("h3", "redis", [11, 11.5])), [
    "confirmed-writes (restart-keeps-data)",
  ]);
});
