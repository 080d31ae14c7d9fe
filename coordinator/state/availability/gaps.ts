/** Commands that record the times when no coordinator could commit state changes. See members/gap-recorder.ts. */
import { MAX_DATA_GAPS } from "../bounds.js";
import { ACCEPTED, wrongTerm, type ApplyContext } from "../context.js";
import type { DataGap } from "./model.js";
import type { CommandResult } from "../model.js";
import { stopRestartsAfterGap } from "../restarts/reconcile.js";
import { retainedSinceMs } from "./history.js";

/** The leader of `term` reports that there are no data from `fromMs` until this entry. */
type NoteGapCommand = { readonly type: "noteGap"; readonly term: number; readonly fromMs: number };

export function noteGap(context: ApplyContext, command: NoteGapCommand): CommandResult {
  const { state, term, atMs } = context;
  if (command.term !== term) return wrongTerm(context, "The gap was reported", command.term);
  const retained = state.dataGaps.filter(({ untilMs }) => untilMs > retainedSinceMs(atMs));
  const gaps = withGap(retained, { fromMs: Math.round(command.fromMs), untilMs: Math.round(atMs), term });
  state.dataGaps = gaps.length > MAX_DATA_GAPS ? mergeClosest(gaps) : gaps;
  stopRestartsAfterGap(context, atMs - command.fromMs);
  return ACCEPTED;
}

/** Appends the part of a gap that lies after the existing ones. */
export function withGap(gaps: readonly DataGap[], gap: DataGap): DataGap[] {
  const fromMs = Math.max(gap.fromMs, gaps.at(-1)?.untilMs ?? 0);
  return fromMs < gap.untilMs ? [...gaps, { ...gap, fromMs }] : [...gaps];
}

/** A coordinator had contact with a leader until `fromMs`, inside the gap that ends at `untilMs`. */
type ShortenGapCommand = { readonly type: "shortenGap"; readonly fromMs: number; readonly untilMs: number };

export function shortenGap({ state }: ApplyContext, { fromMs, untilMs }: ShortenGapCommand): CommandResult {
  state.dataGaps = state.dataGaps.flatMap((gap) => {
    if (gap.untilMs !== untilMs || fromMs <= gap.fromMs) return gap;
    return fromMs < untilMs ? { ...gap, fromMs: Math.round(fromMs) } : [];
  });
  return ACCEPTED;
}

/** Gives up the shortest time with data. Dropping a gap instead would turn it into healthy time. */
function mergeClosest(gaps: readonly DataGap[]): DataGap[] {
  const distances = gaps.map((gap, at) => (gaps[at + 1]?.fromMs ?? Infinity) - gap.untilMs);
  const at = distances.indexOf(Math.min(...distances));
  const [first, second] = gaps.slice(at, at + 2) as [DataGap, DataGap];
  // Term 0 precedes every contact, so no coordinator can shorten the merged gap.
  return gaps.toSpliced(at, 2, { fromMs: first.fromMs, untilMs: second.untilMs, term: 0 });
}
