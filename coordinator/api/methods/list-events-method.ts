/** The control method that pages through the retained events, newest first. */
import { ClusterduckError } from "../../../common/errors.js";
import { isAfter, parseEventPosition } from "../../../common/events/position.js";
import { parseEventType } from "../../../common/events/type-filter.js";
import { isEventVisible } from "../access/event-visibility.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { matchesSelector } from "../events/event-stream.js";
import { requireCluster } from "../rpc/lookup.js";
import { syncUnlessStale } from "../rpc/read-barrier.js";
import { eventView } from "../views/event.js";

const LIMIT = { default: 100, max: 1_000 };

export function listEventsMethod({ replica }: ControlContext): ControlHandlers<"listEvents"> {
  return {
    listEvents: async (request, { who }) => {
      const before = parseEventPosition(request.before);
      if (request.before !== "" && before === null) {
        const message = `Invalid before ${JSON.stringify(request.before)}: expected an event ID, such as 4711.0`;
        throw new ClusterduckError("INVALID_ARGUMENT", message);
      }
      if (request.limit > LIMIT.max)
        throw new ClusterduckError(
          "INVALID_ARGUMENT",
          `Invalid limit ${request.limit}: expected at most ${LIMIT.max}`,
        );
      const selector = { cluster: request.cluster, types: request.types.map(parseEventType) };
      await syncUnlessStale(replica, request);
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
  };
}
