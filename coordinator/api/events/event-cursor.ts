import { ClusterduckError } from "../../../common/errors.js";
import { isAfter, formatEventPosition } from "../../../common/events/position.js";
import type { EventPosition } from "../../../common/events/position.js";
import type { EventRecord, StateView } from "../../state/model.js";

/** Told in one turn, with the rest of their last entry: some milliseconds. */
const EVENTS_AT_ONCE = 250;

/** The kept events that come after a place. They are in order, and there may be many. */
export function eventsAfter(events: readonly EventRecord[], place: EventPosition): readonly EventRecord[] {
  return events.slice(countUpTo(events, place));
}

/** The first of the events, in whole entries: as many as are told in one turn. */
export function firstEntries(events: readonly EventRecord[]): readonly EventRecord[] {
  const index = events[EVENTS_AT_ONCE]?.index;
  return index === undefined ? events : events.slice(0, countUpTo(events, { index, ordinal: Infinity }));
}

/** How many of the events do not come after a place. */
export function countUpTo(events: readonly EventRecord[], place: EventPosition): number {
  let from = 0;
  let to = events.length;
  while (from < to) {
    const middle = (from + to) >> 1;
    if (isAfter(events[middle] as EventRecord, place)) to = middle;
    else from = middle + 1;
  }
  return from;
}

/** Whoever has read up to a place can go on there. @throws ClusterduckError NOT_FOUND when events after it are gone. */
export function assertKept(
  { events, eventsLostTo }: Pick<StateView, "events" | "eventsLostTo">,
  place: EventPosition,
  hint = `List the retained events: duckctl events --since ${eventsLostTo}`,
): void {
  const { index, ordinal } = place;
  const [oldest] = events;
  // Of one entry some may be gone, and others there.
  const isNext = oldest?.index === index && oldest.ordinal <= ordinal + 1;
  if (index > eventsLostTo || (index === eventsLostTo && (ordinal === Infinity || isNext))) return;
  const since = oldest === undefined ? "" : ` (${new Date(oldest.atMs).toISOString()})`;
  const message = `Some events after ${formatEventPosition(place)} have been discarded: the history is complete after log index ${eventsLostTo}${since}`;
  throw new ClusterduckError("NOT_FOUND", message, { hint });
}

/**
 * For a state that is the newest.
 * @throws ClusterduckError NOT_FOUND for a place that the log has not come to: it began anew from an older copy.
 */
export function assertReached({ index }: Pick<StateView, "index">, place: EventPosition): void {
  if (place.index <= index) return;
  const message = `Event ${formatEventPosition(place)} does not exist: the log ends at index ${index}. The coordinators may have been restored from an older snapshot`;
  throw new ClusterduckError("NOT_FOUND", message, {
    hint: `List recent events: duckctl events --since 1h`,
  });
}

/** From this time on no event is missing, Unix milliseconds; 0: all are there. */
export function keptSinceMs({ events, eventsLostTo }: Pick<StateView, "events" | "eventsLostTo">): number {
  return eventsLostTo === 0 ? 0 : (events[0]?.atMs ?? 0);
}
