import type { Event } from "../../live/model.js";
import { eventLabel, eventText } from "../../text/event-label.js";

/** The most events on screen. The page holds one response at a time, so its memory does not grow. */
export const PAGE_SIZE = 50;
/** How many events one request fetches for a text search, which runs in the browser. */
export const SEARCH_SIZE = 500;

export type EventPage = {
  readonly rows: readonly Event[];
  /** The events that this page accounts for, whether or not they match. The next page starts after the last. */
  readonly covered: readonly Event[];
  readonly hasOlder: boolean;
};

/** How many events to request. The extra one shows whether there is an older page. */
export function requestSize(text: string): number {
  return (text === "" ? PAGE_SIZE : SEARCH_SIZE) + 1;
}

/** Selects the page from a response of `requestSize(text)` events, newest first. */
export function pageOf(response: readonly Event[], text: string): EventPage {
  const searched = response.slice(0, requestSize(text) - 1);
  const matches = searched.filter((event) =>
    `${eventLabel(event)} ${event.type} ${event.subject ?? ""} ${eventText(event)}`
      .toLowerCase()
      .includes(text.toLowerCase()),
  );
  const overflow = matches[PAGE_SIZE];
  const covered = overflow === undefined ? searched : searched.slice(0, searched.indexOf(overflow));
  return { rows: matches.slice(0, PAGE_SIZE), covered, hasOlder: covered.length < response.length };
}
