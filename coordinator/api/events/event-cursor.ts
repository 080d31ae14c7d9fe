/** Finds positions in the retained event history, which is sorted by log index and ordinal. */
import { ClusterduckError } from "../../../common/errors.js";
import { isAfter, formatEventPosition } from "../../../common/events/position.js";
import type { EventPosition } from "../../../common/events/position.js";
import type { EventRecord, StateView } from "../../state/model.js";

/** A batch of this size blocks the event loop for a few milliseconds. */
const BATCH_SIZE = 250;

export function eventsAfter(events: readonly EventRecord[], position: EventPosition): readonly EventRecord[] {
  return events.slice(countUpTo(events, position));
}

/** The first `BATCH_SIZE` events, extended to the end of a log entry. */
export function firstEventBatch(events: readonly EventRecord[]): readonly EventRecord[] {
  const index = events[BATCH_SIZE]?.index;
  return index === undefined ? events : events.slice(0, countUpTo(events, { index, ordinal: Infinity }));
}

/** The number of events at or before `position`, by binary search. */
export function countUpTo(events: readonly EventRecord[], position: EventPosition): number {
  let from = 0;
  let to = events.length;
  while (from < to) {
    const middle = (from + to) >> 1;
    if (isAfter(events[middle] as EventRecord, position)) to = middle;
    else from = middle + 1;
  }
  return from;
}

/** Checks that a client can resume at `position`. @throws ClusterduckError NOT_FOUND if later events were evicted. */
export function assertEventsRetained(
  { events, eventsLostTo }: Pick<StateView, "events" | "eventsLostTo">,
  position: EventPosition,
  hint = `List the retained events: duckctl events --since ${eventsLostTo}`,
): void {
  const { index, ordinal } = position;
  const [oldest] = events;
  // The oldest retained log entry may have lost only some of its events.
  const isNextRetained = oldest?.index === index && oldest.ordinal <= ordinal + 1;
  if (index > eventsLostTo || (index === eventsLostTo && (ordinal === Infinity || isNextRetained))) return;
  const sinceText = oldest === undefined ? "" : ` (${new Date(oldest.atMs).toISOString()})`;
  const message = `Some events after ${formatEventPosition(position)} have been discarded: the history is complete after log index ${eventsLostTo}${sinceText}`;
  throw new ClusterduckError("NOT_FOUND", message, { hint });
}

/**
 * Checks that `position` is not beyond the end of the log, as it can be after a snapshot restore. The state must be up
 * to date.
 * @throws ClusterduckError NOT_FOUND
 */
export function assertPositionExists({ index }: Pick<StateView, "index">, position: EventPosition): void {
  if (position.index <= index) return;
  const message = `Event ${formatEventPosition(position)} does not exist: the log ends at index ${index}. The coordinators may have been restored from an older snapshot`;
  throw new ClusterduckError("NOT_FOUND", message, {
    hint: `List recent events: duckctl events --since 1h`,
  });
}

/** Unix milliseconds from which the history is complete, or 0 if no event was ever discarded. */
export function eventsRetainedSinceMs({
  events,
  eventsLostTo,
}: Pick<StateView, "events" | "eventsLostTo">): number {
  return eventsLostTo === 0 ? 0 : (events[0]?.atMs ?? 0);
}
