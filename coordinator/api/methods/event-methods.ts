/** The control methods that page through the retained events, newest first, and stream them. */
import { timestampMs, timestampFromMs } from "@bufbuild/protobuf/wkt";
import { invalidArgument } from "../../../common/errors.js";
import { isAfter, parseEventPosition } from "../../../common/events/position.js";
import type { EventPosition } from "../../../common/events/position.js";
import { parseEventType } from "../../../common/events/type-filter.js";
import type { WatchEventsRequest } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { isEventVisible } from "../access/event-visibility.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { assertPositionExists, eventsRetainedSinceMs } from "../events/event-cursor.js";
import { matchesSelector, eventStream } from "../events/event-stream.js";
import { requireCluster } from "../rpc/arguments.js";
import { eventView } from "../views/event.js";

const LIMIT = { default: 100, max: 1_000 };

export function eventMethods({ replica }: ControlContext): ControlHandlers<"listEvents" | "watchEvents"> {
  return {
    listEvents: async (request, { who }) => {
      const before = parseEventPosition(request.before);
      if (request.before !== "" && before === null)
        throw invalidArgument(`before ${JSON.stringify(request.before)}`, "an event ID, such as 4711.0");
      if (request.limit > LIMIT.max) throw invalidArgument(`limit ${request.limit}`, `at most ${LIMIT.max}`);
      const selector = { cluster: request.cluster, types: request.types.map(parseEventType) };
      const { state } = replica;
      if (selector.cluster !== "") requireCluster(state, selector.cluster);
      const matching = state.events.filter(
        (event) =>
          (before === null || isAfter(before, event)) &&
          matchesSelector(event, selector) &&
          isEventVisible(who, event, state),
      );
      const newest = matching.slice(-(request.limit || LIMIT.default)).reverse();
      return { events: newest.map((event) => eventView(event, state)) };
    },

    watchEvents: async function* (request, { signal, who }) {
      const { cluster, isStale } = request;
      if (!isStale) await replica.readBarrier();
      if (cluster !== "") requireCluster(replica.state, cluster);
      const types = request.types.map(parseEventType);
      const sinceMs = request.sinceTime === undefined ? 0 : timestampMs(request.sinceTime);
      const after = startPositionOf(request);
      if (after !== null && !isStale) assertPositionExists(replica.state, after);
      const retainedSinceMs = eventsRetainedSinceMs(replica.state);
      if (sinceMs > 0 && sinceMs < retainedSinceMs) yield { keptSince: timestampFromMs(retainedSinceMs) };
      const query = { after, follow: request.follow, filter: { cluster, types, sinceMs } };
      for await (const event of eventStream(replica, query, signal))
        if (isEventVisible(who, event, replica.state)) yield { event: eventView(event, replica.state) };
    },
  };
}

/** The position after which to stream. Null means all retained events. @throws ClusterduckError INVALID_ARGUMENT */
function startPositionOf({ sinceId, sinceIndex }: WatchEventsRequest): EventPosition | null {
  if (sinceId === "") return sinceIndex === 0n ? null : { index: Number(sinceIndex), ordinal: Infinity };
  const position = parseEventPosition(sinceId);
  if (position !== null) return position;
  throw invalidArgument(`since_id ${JSON.stringify(sinceId)}`, "an event ID such as 4711.0");
}
