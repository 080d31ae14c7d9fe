import { matchesEventType } from "../../../common/events/type-filter.js";
import type { EventPosition } from "../../../common/events/position.js";
import type { Replica } from "../../replica/replica.js";
import type { EventRecord } from "../../state/model.js";
import { assertKept, countUpTo } from "./event-cursor.js";

export type EventFilter = {
  /** Empty: all clusters. */
  readonly cluster: string;
  /** Empty: all types. */
  readonly types: readonly string[];
  /** The earliest, Unix milliseconds. */
  readonly sinceMs: number;
};

/**
 * The kept events after `since` (null: all), then, when asked to follow, each new one once and in order.
 * Nothing waits for a slow reader: each event is taken from the history when its turn comes. Ends when `signal` aborts.
 * @throws ClusterduckError NOT_FOUND when events that it was to tell are no longer kept: the history went on without the reader.
 */
export async function* eventStream(
  replica: Replica,
  request: { readonly since: EventPosition | null; readonly follow: boolean; readonly filter: EventFilter },
  signal: AbortSignal,
): AsyncGenerator<EventRecord> {
  let wake: (() => void) | null = null;
  const onNews = (): void => wake?.();
  const subscriptions = request.follow ? [replica.onApplied(onNews), replica.onReplaced(onNews)] : [];
  signal.addEventListener("abort", onNews, { once: true });
  let last = request.since;
  try {
    while (!signal.aborted) {
      const { events } = replica.state;
      if (last !== null) assertKept(replica.state, last);
      const next = events[last === null ? 0 : countUpTo(events, last)];
      if (next !== undefined) {
        last = next;
        if (matches(next, request.filter)) yield next;
      } else if (!request.follow) {
        return;
      } else {
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        wake = null;
      }
    }
  } finally {
    for (const unsubscribe of subscriptions) unsubscribe();
    signal.removeEventListener("abort", onNews);
  }
}

function matches(event: EventRecord, filter: EventFilter): boolean {
  return (
    event.atMs >= filter.sinceMs &&
    (filter.cluster === "" || event.cluster === filter.cluster) &&
    (filter.types.length === 0 || filter.types.some((type) => matchesEventType(event.type, type)))
  );
}
