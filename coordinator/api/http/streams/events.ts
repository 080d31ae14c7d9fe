import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

import type { Caller, Grant } from "../../../../common/auth/roles.js";
import { ClusterduckError, invalidArgument } from "../../../../common/errors.js";
import { parseEventType } from "../../../../common/events/type-filter.js";
import { parseEventPosition } from "../../../../common/events/position.js";
import type { EventPosition } from "../../../../common/events/position.js";
import { nextTurn } from "../../../../common/async/next-turn.js";
import { DAY_MS } from "../../../../common/text/duration.js";
import type { EventRecord } from "../../../state/model.js";
import type { CredentialWatcher } from "../../access/credential-watcher.js";
import type { ControlContext } from "../../context.js";
import { assertEventsRetained, eventsAfter, firstEventBatch } from "../../events/event-cursor.js";
import { nodeTimelinesOf } from "../../status/history.js";
import { changeMessagesOf } from "./change-message.js";
import type { EventSubscription } from "./change-message.js";
import { openEventStream, wantsStream } from "./server-sent-events.js";
import { EventFeed } from "./event-feed.js";
import type { EventFeedOptions } from "./event-feed.js";
import { freshnessHeaders } from "../freshness-headers.js";
import { unknownParameter } from "../parse-request.js";
import { sendProblem } from "../problem-details.js";
import { requireVisibleCluster } from "../../rpc/arguments.js";

type Query = Readonly<Record<string, string | readonly string[] | undefined>>;

const SUBSCRIBERS_MAX = 5_000;

export type EventRoutesOptions = EventFeedOptions & {
  /** Authorizes and rate limits a request. @throws ClusterduckError if it is denied. */
  readonly authorize: (request: FastifyRequest, reply: FastifyReply) => Caller;
  readonly credentialWatcher: Pick<CredentialWatcher, "watch">;
};

/** Adds `/events` (past and live changes) and `/history` (the timeline of node states). */
export function addEventRoutes(server: FastifyInstance, options: EventRoutesOptions): void {
  const { context, authorize, credentialWatcher } = options;
  const feed = new EventFeed(options);
  server.addHook("onClose", async () => feed.close());

  server.get("/events", { exposeHeadRoute: false }, async (request, reply) => {
    const query = request.query as Query;
    assertKnownParameters(query, ["cluster", "type", "since"]);
    const caller = authorize(request, reply);
    const subscription = readSubscription(query, context, caller);
    const { state } = context.replica;
    const input = request.headers["last-event-id"] ?? query["since"];
    const isStream = wantsStream(request);
    const defaultSince = { index: isStream ? state.index : 0, ordinal: Infinity };
    const since = input === undefined ? defaultSince : readSince(input);
    try {
      if (input !== undefined)
        assertEventsRetained(state, since, "Reload the current state, then subscribe from its index");
    } catch (thrown) {
      return sendProblem(reply, thrown, 410);
    }
    if (!isStream) {
      reply.headers(freshnessHeaders(context)).type("application/json");
      return reply.send(await serializeChanges(eventsAfter(state.events, since), subscription, context));
    }
    if (feed.subscriberCount >= SUBSCRIBERS_MAX)
      throw new ClusterduckError(
        "OVERLOADED",
        `This coordinator has reached its limit of ${SUBSCRIBERS_MAX} event streams`,
        {
          hint: "Connect to another coordinator",
        },
      );
    const raw = openEventStream(reply, caller, credentialWatcher);
    raw.once("close", () => feed.remove(raw));
    feed.add(raw, subscription, since);
    return reply;
  });

  server.get("/history", async (request, reply) => {
    const query = request.query as Query;
    assertKnownParameters(query, ["cluster", "since"]);
    const { cluster, clusters } = readSubscription(query, context, authorize(request, reply));
    const sinceMs = query["since"] === undefined ? context.clock.wallMs() - DAY_MS : readTime(query["since"]);
    const timelines = nodeTimelinesOf(context.replica.state, { cluster, sinceMs }).filter(
      (timeline) => clusters === null || clusters.includes(timeline.cluster),
    );
    return reply.headers(freshnessHeaders(context)).type("application/json").send(JSON.stringify(timelines));
  });
}

/** Builds a JSON array in batches, and yields to the event loop between them. */
async function serializeChanges(
  events: readonly EventRecord[],
  subscription: EventSubscription,
  context: ControlContext,
): Promise<string> {
  const texts: string[] = [];
  for (let rest = events; rest.length > 0;) {
    const batch = firstEventBatch(rest);
    texts.push(...changeMessagesOf(batch, subscription, context).map((change) => JSON.stringify(change)));
    rest = rest.slice(batch.length);
    if (rest.length > 0) await nextTurn();
  }
  return `[${texts.join(",")}]`;
}

/** Builds a subscription from the query. @throws ClusterduckError NOT_FOUND, INVALID_ARGUMENT */
function readSubscription(query: Query, context: ControlContext, grant: Grant): EventSubscription {
  const cluster = readClusterParameter(query);
  if (cluster !== "") requireVisibleCluster(grant, context, cluster);
  const { role, clusters } = grant;
  return {
    cluster,
    types: [query["type"] ?? []].flat().map(parseEventType).sort(),
    role: role === "operator" ? "viewer" : role,
    clusters,
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function assertKnownParameters(query: Query, names: readonly string[]): void {
  const unknownName = Object.keys(query).find((name) => !names.includes(name));
  if (unknownName !== undefined) throw unknownParameter(unknownName, names);
}

/** Empty if the query names no cluster. @throws ClusterduckError INVALID_ARGUMENT */
export function readClusterParameter({ cluster = "" }: Query): string {
  if (typeof cluster === "string") return cluster;
  throw invalidArgument(`cluster ${JSON.stringify(cluster)}`, "one cluster name");
}

function readSince(input: string | readonly string[]): EventPosition {
  const position = typeof input === "string" ? parseEventPosition(input) : null;
  if (position === null)
    throw invalidArgument(`since ${JSON.stringify(input)}`, "a log index or an event ID");
  return position;
}

function readTime(input: string | readonly string[]): number {
  const ms = typeof input === "string" && /^\d{4}-\d\d-\d\dT/.test(input) ? Date.parse(input) : Number.NaN;
  if (Number.isNaN(ms))
    throw invalidArgument(`since ${JSON.stringify(input)}`, "a time like 2026-03-05T03:10:00Z");
  return ms;
}
