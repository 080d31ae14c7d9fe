/** Judges a run by what users need. It sees only the history, and imports nothing from the product (test/tidy.test.ts). */
import type { History } from "../history.js";
import { judgeConfirmedWrites, lostConfirmedWrites } from "./confirmed-writes.js";
import { Datasets } from "./datasets.js";
import { RULES } from "./finding.js";
import type { Breach, Evidence, Finding, Rule } from "./finding.js";
import { judgeHonestStatus } from "./honest-status.js";
import { destroyedWrites, judgeLastCopy } from "./last-copy.js";
import { judgeNoRefusal } from "./no-refusal.js";
import { judgeOneWriter } from "./one-writer.js";
import { outagesOf, overlapsOf, reignsOf } from "./reigns.js";
import { Timeline, lengthOf } from "./timeline.js";
import { judgeWritableInTime } from "./writable-in-time.js";

const JUDGES: Readonly<Record<Rule, (evidence: Evidence) => readonly Breach[]>> = {
  "one-writer": judgeOneWriter,
  "confirmed-writes": judgeConfirmedWrites,
  "last-copy": judgeLastCopy,
  "no-refusal": judgeNoRefusal,
  "writable-in-time": judgeWritableInTime,
  "honest-status": judgeHonestStatus,
};

/** What the clients suffered, whether or not a rule forbids it. Less is better. */
export type Harm = {
  /** Writes that `WAIT 1` confirmed and that the last primary lacks. */
  readonly confirmedLost: number;
  /** Acknowledged writes that are on no server and in no backup. */
  readonly destroyed: number;
  readonly twoWritersMs: number;
  /** The longest time without an acknowledged write. */
  readonly outageMs: number;
};

export type Judgement = {
  readonly violations: readonly Finding[];
  /** The breaches that an assumption excuses. */
  readonly excused: readonly Finding[];
  readonly harm: Harm;
  readonly acknowledged: number;
  readonly confirmed: number;
  /** How often another server became the primary. */
  readonly failovers: number;
};

export function judge(history: History): Judgement {
  const timeline = new Timeline(history);
  const reigns = reignsOf(history, timeline);
  const evidence = { history, timeline, reigns, datasets: new Datasets(history) };
  const findings = RULES.flatMap((rule) => JUDGES[rule](evidence).map((breach) => ({ ...breach, rule })));
  return {
    violations: findings.filter(({ excuse }) => excuse === null),
    excused: findings.filter(({ excuse }) => excuse !== null),
    harm: {
      confirmedLost: lostConfirmedWrites(evidence).length,
      destroyed: destroyedWrites(evidence).length,
      twoWritersMs: overlapsOf(reigns).reduce((sum, { period }) => sum + lengthOf(period), 0),
      outageMs: outagesOf(history).reduce((longest, outage) => Math.max(longest, lengthOf(outage)), 0),
    },
    acknowledged: history.writes.filter(({ isAcknowledged }) => isAcknowledged).length,
    confirmed: history.writes.filter(({ isConfirmed }) => isConfirmed).length,
    failovers: reigns.filter(({ host }, at) => host !== (reigns[at - 1]?.host ?? host)).length,
  };
}
