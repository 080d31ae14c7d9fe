import { matchesEventType } from "../../../common/events/type-filter.js";
import type { EventPosition } from "../../../common/events/position.js";
import type { Replica } from "../../replica/replica.js";
import type { EventRecord } from "../../state/model.js";
import { assertEventsRetained, countUpTo } from "./event-cursor.js";

export type EventSelector = {
  /** Empty matches all clusters. */
  readonly cluster: string;
  /** Empty matches all types. */
  readonly types: readonly string[];
};

export type EventFilter = EventSelector & {
  /** Earliest event time, in Unix milliseconds. */
  readonly sinceMs: number;
};

/**
 * Yields the retained events that follow position `after` (all if null). With `follow`, it then yields each new event
 * once, in order, until `signal` aborts. Events are read on demand, so nothing is buffered for a slow client.
 * @throws ClusterduckError NOT_FOUND if events were discarded before the client read them.
 */
export async function* eventStream(
  replica: Replica,
  request: { readonly after: EventPosition | null; readonly follow: boolean; readonly filter: EventFilter },
  signal: AbortSignal,
): AsyncGenerator<EventRecord> {
  let wake: (() => void) | null = null;
  const onChange = (): void => wake?.();
  const subscriptions = request.follow ? [replica.onApplied(onChange), replica.onReplaced(onChange)] : [];
  signal.addEventListener("abort", onChange, { once: true });
  let cursor = request.after;
  try {
    while (!signal.aborted) {
      const { events } = replica.state;
      if (cursor !== null) assertEventsRetained(replica.state, cursor);
      const next = events[cursor === null ? 0 : countUpTo(events, cursor)];
      if (next !== undefined) {
        cursor = next;
        if (next.atMs >= request.filter.sinceMs && matchesSelector(next, request.filter)) yield next;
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
    signal.removeEventListener("abort", onChange);
  }
}

export function matchesSelector(event: EventRecord, { cluster, types }: EventSelector): boolean {
  return (
    (cluster === "" || event.cluster === cluster) &&
    (types.length === 0 || types.some((type) => matchesEventType(event.type, type)))
  );
}
