/** Rule 3: the last copy of an acknowledged write is never overwritten. A copy that vanishes in a crash is not overwritten. */
import type { Write } from "../history.js";
import { isUnattended } from "./assumptions.js";
import type { Copy } from "./datasets.js";
import { countWrites } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";

export function judgeLastCopy(evidence: Evidence): readonly Breach[] {
  const { datasets, timeline } = evidence;
  const overwrites = new Map<string, { readonly copy: Copy; readonly writes: Write[] }>();
  for (const write of destroyedWrites(evidence)) {
    const [last] = datasets
      .copiesOf(write.id)
      .map((copy) => ({
        copy,
        exitMs: timeline.exitOf(copy.host, { fromMs: copy.lastSeenMs, untilMs: copy.missedMs }),
      }))
      .map(({ copy, exitMs }) => ({
        copy,
        isCrash: exitMs !== undefined,
        atMs: Math.max(copy.lastSeenMs, exitMs ?? 0),
      }))
      .sort((left, right) => right.atMs - left.atMs);
    if (last === undefined || last.isCrash) continue;
    const key = `${last.copy.host} ${last.copy.missedMs}`;
    if (!overwrites.has(key)) overwrites.set(key, { copy: last.copy, writes: [] });
    overwrites.get(key)?.writes.push(write);
  }
  return [...overwrites.values()].map(({ copy, writes }) => ({
    atMs: copy.missedMs,
    text: `a sync replaced the last copy of ${countWrites(writes.length)} on ${copy.host}, without a backup`,
    excuse: beganUnattended(evidence, copy) ? "starts-fenced" : null,
  }));
}

/** The acknowledged writes that are in no final dataset and in no backup. */
export function destroyedWrites({ history, datasets }: Evidence): readonly Write[] {
  return history.writes.filter(({ id, isAcknowledged }) => isAcknowledged && !datasets.isKept(id));
}

/** Whether the sync began, and sent its data, while the overwritten server or its source could not be fenced yet. */
export function beganUnattended(evidence: Evidence, { host, lastSeenMs, missedMs }: Copy): boolean {
  const read = evidence.history.reads.findLast(
    (each) => each.host === host && each.endedMs <= missedMs && each.source !== null,
  );
  const atMs = lastSeenMs - LIMITS.reactionMs;
  return [host, read?.source ?? host].some(
    (each) => isUnattended(evidence, each, lastSeenMs) || isUnattended(evidence, each, atMs),
  );
}
