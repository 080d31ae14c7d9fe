/** What the judge requires with `wait_replicas`: no avoidable loss, no needless wait, and a status that explains the wait. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Scene } from "../scene.js";
import type { Setup } from "../schedule.js";
import { judge } from "./judge.js";

const WAIT = { replicas: 1, isAof: false, isDeclared: true } as const;

/** The findings of one rule: "violation", or the assumption that excuses it. */
function verdicts(scene: Scene, rule = "wait-replicas"): readonly string[] {
  const { violations, excused } = judge(scene.history());
  return [...violations, ...excused]
    .filter((each) => each.rule === rule)
    .map(({ excuse }) => excuse ?? "violation");
}

/** Only h2 confirms the ten writes of the eleventh second. Then h1 stops writing. */
function h3Behind(setup: Partial<Setup> = {}): Scene {
  return new Scene({ wait: WAIT, ...setup }).primary("h1", [0, 10], "h2", "h3").primary("h1", [10, 11], "h2");
}

describe("wait-replicas", () => {
  const bothDown = (setup: Partial<Setup> = {}): Scene =>
    h3Behind(setup).crash("h1", "redis", [11, 40]).crash("h2", "redis", [11, 30]);

  test("a promotion must wait for a server that has the writes, however long it is away", () => {
    const hasty = bothDown().primary("h3", [20, 60]).backUp("h2", 31).replica("h2", "h3", [32, 60]);

    const { violations, losses } = judge(hasty.history());

    assert.deepEqual(
      violations.map(({ text }) => text),
      ["h3 became the primary without 10 writes that WAIT 1 had confirmed and h1 held"],
    );
    assert.deepEqual(losses, { despiteSurvivor: 10, afterUnfencedStart: 0, withoutSurvivor: 0 });
    assert.deepEqual(verdicts(bothDown().primary("h2", [31, 60], "h3")), []);
  });

  test("a primary that lacks the writes is a violation even if a later one has them again", () => {
    assert.deepEqual(verdicts(bothDown().primary("h3", [20, 25]).primary("h2", [31, 60], "h3")), [
      "violation",
    ]);
  });

  test("writes that every holder has lost in its own restart are counted separately", () => {
    const scene = bothDown().empty("h1", 12).empty("h2", 12).primary("h3", [41, 60], "h1", "h2");

    const { violations, losses } = judge(scene.history());

    assert.deepEqual(violations, []);
    assert.deepEqual(losses, { despiteSurvivor: 0, afterUnfencedStart: 0, withoutSurvivor: 10 });
  });

  test("one survivor is enough, also if it is the primary", () => {
    assert.deepEqual(verdicts(bothDown().empty("h2", 12).primary("h3", [31, 60], "h2")), ["violation"]);
  });

  test("a holder that loses its data after the promotion does not excuse it", () => {
    const scene = h3Behind().crash("h1", "redis", [11, 40]).empty("h1", 12).primary("h3", [20, 60]);

    assert.deepEqual(verdicts(scene.crash("h2", "redis", [25, 26]).empty("h2", 25.5)), ["violation"]);
  });

  test("a copy that a sync has replaced is a violation, also if no primary follows", () => {
    const scene = h3Behind().crash("h1", "redis", [11, 12]).empty("h1", 11.5).backUp("h2", 13);

    assert.deepEqual(verdicts(scene.replica("h2", "h1", [14, 60])), ["violation"]);
  });

  test("waiting until the end loses nothing", () => {
    const { harm, endsWaiting, unwritableMs } = judge(bothDown().empty("h1", 12).history());

    assert.deepEqual([harm.confirmedLost, endsWaiting, Math.round(unwritableMs / 1_000)], [0, true, 49]);
  });

  test("a replaced primary must not get its writes confirmed", () => {
    const scene = h3Behind().primary("h3", [10, 60]).stall("h1", "agent", [5, 20]);

    assert.deepEqual(verdicts(scene), ["violation"]);
  });

  test("with N = 2, a write that one replica has is not confirmed", () => {
    const behind = (...confirming: readonly ("h2" | "h3")[]): Scene =>
      new Scene({ layout: "zones", wait: { ...WAIT, replicas: 2 } })
        .primary("h1", [0, 10], "h2", "h3", "h4", "h5")
        .primary("h1", [10, 11], ...confirming)
        .primary("h4", [12, 60]);

    assert.deepEqual(verdicts(behind("h2")), []);
    assert.deepEqual(verdicts(behind("h2", "h3")), ["violation"]);
  });

  test("flush-before-load is the replica's own loss only if its source had the writes", () => {
    const flushed = (disklessLoad: Setup["disklessLoad"]): Scene =>
      h3Behind({ disklessLoad })
        .empty("h2", 11.5)
        .crash("h1", "redis", [12, 13])
        .empty("h1", 12.5)
        .primary("h3", [20, 60]);
    const fromEmpty = h3Behind({ disklessLoad: "flush-before-load" })
      .crash("h1", "redis", [11, 12])
      .empty("h1", 11.5);

    assert.deepEqual(verdicts(flushed("flush-before-load")), []);
    assert.deepEqual(verdicts(flushed("swapdb")), ["violation"]);
    assert.deepEqual(verdicts(fromEmpty.replica("h2", "h1", [14, 60]).primary("h3", [20, 60])), [
      "violation",
    ]);
  });

  describe("an unfenced restart", () => {
    /** h1 returns empty, and accepts writes for half a second. */
    const unfenced = (startsFenced = false): Scene =>
      h3Behind({ startsFenced }).crash("h1", "redis", [11, 12]).empty("h1", 11.5).primary("h1", [12, 12.5]);

    test("excuses its own writes, and the copies that it overwrites", () => {
      const copied = unfenced().replica("h2", "h1", [12.2, 12.5]).primary("h3", [20, 60]);

      assert.deepEqual(verdicts(unfenced().primary("h2", [13, 60])), ["starts-fenced"]);
      assert.deepEqual(judge(copied.history()).losses.despiteSurvivor, 0);
      assert.deepEqual(verdicts(unfenced(true).primary("h2", [13, 60])), ["violation"]);
    });

    test("does not excuse a later promotion that passes a holder", () => {
      assert.deepEqual(verdicts(unfenced().primary("h3", [20, 60])), ["violation", "starts-fenced"]);
    });

    test("of a holder does not excuse the promotion of another server", () => {
      assert.deepEqual(verdicts(bothDown({ startsFenced: false }).primary("h3", [30.5, 60])), ["violation"]);
    });
  });
});

describe("writable-in-time with wait_replicas", () => {
  const overdue = (scene: Scene): readonly string[] => verdicts(scene, "writable-in-time");
  const withoutPrimary = (setup: Partial<Setup> = {}): Scene =>
    h3Behind(setup).crash("h1", "redis", [11, 60]);

  test("the loss of N servers is no reason to wait, and the loss of more is", () => {
    assert.deepEqual(overdue(withoutPrimary()), ["violation"]);
    assert.deepEqual(overdue(withoutPrimary().stall("h2", "redis", [11, 60])), ["no-proof"]);
  });

  test("without the setting, the loss of more servers is no reason either", () => {
    const scene = withoutPrimary({ wait: { ...WAIT, isDeclared: false } }).stall("h2", "redis", [11, 60]);

    assert.deepEqual(overdue(scene), ["violation"]);
  });

  test("a restarted replica counts as lost until it has caught up", () => {
    assert.deepEqual(overdue(withoutPrimary().crash("h2", "redis", [9, 10])), ["no-proof"]);
    assert.deepEqual(overdue(withoutPrimary().crash("h2", "redis", [2, 3])), ["violation"]);
  });

  test("when all servers are back, only an AOF that may lack its end is a reason to wait", () => {
    const back = (setup: Partial<Setup>): Scene =>
      h3Behind(setup).crash("h1", "redis", [11, 13]).crash("h2", "redis", [11, 13]);

    assert.deepEqual(overdue(back({ persistence: "aof-everysec" })), ["no-proof"]);
    assert.deepEqual(overdue(back({ persistence: "aof-everysec", wait: { ...WAIT, isAof: true } })), [
      "violation",
    ]);
    assert.deepEqual(overdue(back({ persistence: "aof-always" })), ["violation"]);
    assert.deepEqual(overdue(back({ persistence: "rdb" })), ["violation"]);
    assert.deepEqual(overdue(back({ persistence: "aof-always" }).empty("h1", 12)), ["no-proof"]);
  });

  test("a primary that restarts ahead of lagging replicas must resume only if its AOF is durable", () => {
    const back = (persistence: Setup["persistence"]): Scene =>
      new Scene({ wait: WAIT, persistence })
        .primary("h1", [0, 10], "h2", "h3")
        .primary("h1", [10, 14.5])
        .powerOff("h1", [14.5, 14.6]);

    assert.deepEqual(overdue(back("aof-always")), ["violation"]);
    assert.deepEqual(overdue(back("aof-everysec")), ["no-proof", "no-data"]);
  });

  test("a primary has restarted even if it acknowledged a write after its crash began", () => {
    const scene = h3Behind({ persistence: "aof-everysec" })
      .crash("h1", "redis", [10.5, 20])
      .crash("h2", "redis", [11, 20]);

    assert.deepEqual(overdue(scene), ["no-proof"]);
  });

  test("the writes of an unfenced restart excuse a wait only if all datasets must be compared", () => {
    const unfenced = (): Scene =>
      h3Behind({ persistence: "rdb", startsFenced: false })
        .crash("h1", "redis", [11, 12])
        .empty("h1", 11.5)
        .primary("h1", [12, 12.2]);

    assert.deepEqual(overdue(unfenced()), ["violation"]);
    assert.deepEqual(overdue(unfenced().crash("h2", "redis", [11, 12])), ["no-proof"]);
  });
});

test("while a failover waits, status must say for which server", () => {
  const saying = (problem: string): readonly string[] =>
    verdicts(
      h3Behind()
        .crash("h1", "redis", [11, 60])
        .crash("h2", "redis", [11, 60])
        .status(40, "No primary", problem),
      "honest-status",
    );

  assert.deepEqual(saying("The failover waits for h2:6379"), []);
  assert.deepEqual(saying("h2:6379 is down: timed out waiting for a response"), ["violation"]);
  assert.deepEqual(saying("The failover waits for h3:6379"), ["violation"]);
});
