/** Reduces a failing schedule to the faults that it needs. */
import { faultNumbers, withOnly } from "./schedule.js";
import type { Shrinkable } from "./schedule.js";

/** Leaves out one fault at a time, the last one first, until the schedule passes without any single one of the rest. */
export async function shrink<Schedule extends Shrinkable>(
  schedule: Schedule,
  stillFails: (candidate: Schedule) => Promise<boolean>,
): Promise<Schedule> {
  let kept = faultNumbers(schedule);
  const untried = new Set(kept.toReversed());
  for (const number of untried) {
    const others = kept.filter((each) => each !== number);
    untried.delete(number);
    if (others.length === 0 || !(await stillFails(withOnly(schedule, others)))) continue;
    kept = others;
    // A fault may have been needed only because of the one that is gone.
    for (const each of kept.toReversed()) untried.add(each);
  }
  return withOnly(schedule, kept);
}
