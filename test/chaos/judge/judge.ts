/** Judges a run by what users need. It sees only the history, and imports nothing from the product (test/tidy.test.ts). */
import type { History } from "../history.js";
import { judgeConfirmedWrites, lostConfirmedWrites } from "./confirmed-writes.js";
import { Datasets } from "./datasets.js";
import { RULES } from "./finding.js";
import type { Breach, Evidence, Finding, Rule } from "./finding.js";
import { judgeHonestStatus } from "./honest-status.js";
import { destroyedWrites, judgeLastCopy } from "./last-copy.js";
import { LIMITS } from "./limits.js";
import { judgeNoRefusal } from "./no-refusal.js";
import { judgeOneWriter } from "./one-writer.js";
import { outagesOf, overlapsOf, reignsOf } from "./reigns.js";
import { judgeReplicasRejoin } from "./replicas-rejoin.js";
import { Timeline, lengthOf } from "./timeline.js";
import { countLosses, judgeWaitReplicas, lostAtEnd } from "./wait-replicas.js";
import type { LossCounts } from "./wait-replicas.js";
import { judgeWritableInTime } from "./writable-in-time.js";

const JUDGES: Readonly<Record<Rule, (evidence: Evidence) => readonly Breach[]>> = {
  "one-writer": judgeOneWriter,
  "confirmed-writes": judgeConfirmedWrites,
  "last-copy": judgeLastCopy,
  "no-refusal": judgeNoRefusal,
  "writable-in-time": judgeWritableInTime,
  "replicas-rejoin": judgeReplicasRejoin,
  "honest-status": judgeHonestStatus,
  "wait-replicas": judgeWaitReplicas,
  invariants: ({ history: { brokenInvariant } }) =>
    brokenInvariant ? [{ ...brokenInvariant, excuse: null }] : [],
};

/** What the clients suffered, whether or not a rule forbids it. Less is better. */
export type Harm = {
  /** Confirmed writes that the last primary lacks. */
  readonly confirmedLost: number;
  /** Acknowledged writes that are on no server and in no backup. */
  readonly destroyed: number;
  readonly twoWritersMs: number;
  /** The longest time in which the application could not write. */
  readonly outageMs: number;
};

export type Judgement = {
  readonly violations: readonly Finding[];
  /** The breaches that an assumption or an exception excuses. */
  readonly excused: readonly Finding[];
  readonly harm: Harm;
  readonly acknowledged: number;
  readonly confirmed: number;
  /** The parts of `harm.confirmedLost`. */
  readonly losses: LossCounts;
  /** The sum of all outages. */
  readonly unwritableMs: number;
  /** Writes did not resume after the faults had ended. */
  readonly endsWaiting: boolean;
  /** How often another server became the primary. */
  readonly failovers: number;
};

/** @param sentinel Its run of the same schedule. Without it, a stand-in decides when writes are due. */
export function judge(history: History, sentinel?: History): Judgement {
  const timeline = new Timeline(history);
  const reigns = reignsOf(history, timeline);
  const evidence = { history, sentinel, timeline, reigns, datasets: new Datasets(history) };
  const findings = RULES.flatMap((rule) => JUDGES[rule](evidence).map((breach) => ({ ...breach, rule })));
  const lost = history.setup.wait === undefined ? lostConfirmedWrites(evidence) : lostAtEnd(evidence);
  const outages = outagesOf(history).map(lengthOf);
  return {
    violations: findings.filter(({ excuse }) => excuse === null),
    excused: findings.filter(({ excuse }) => excuse !== null),
    harm: {
      confirmedLost: lost.length,
      destroyed: destroyedWrites(evidence).length,
      twoWritersMs: overlapsOf(reigns).reduce((sum, { period }) => sum + lengthOf(period), 0),
      outageMs: outages.reduce((longest, each) => Math.max(longest, each), 0),
    },
    acknowledged: history.writes.filter(({ isAcknowledged }) => isAcknowledged).length,
    confirmed: history.writes.filter(({ isConfirmed }) => isConfirmed).length,
    losses: countLosses(evidence, lost),
    unwritableMs: outages.filter((each) => each > LIMITS.gapMs).reduce((sum, each) => sum + each, 0),
    endsWaiting: (outages.at(-1) ?? 0) > LIMITS.writableWithinMs,
    failovers: reigns.filter(({ host }, at) => host !== (reigns[at - 1]?.host ?? host)).length,
  };
}
