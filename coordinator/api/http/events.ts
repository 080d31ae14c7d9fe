import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

import type { Caller, Grant } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import { parseEventType } from "../../../common/events/type-filter.js";
import { parseEventPosition } from "../../../common/events/position.js";
import type { EventPosition } from "../../../common/events/position.js";
import { nextTurn } from "../../../common/async/next-turn.js";
import type { EventRecord } from "../../state/model.js";
import type { CredentialWatcher } from "../access/stays.js";
import type { ControlContext } from "../context.js";
import { assertKept, eventsAfter, firstEntries } from "../events/event-cursor.js";
import { lanesOf } from "../status/history.js";
import { requireCluster } from "../rpc/lookup.js";
import { changesOf } from "./change-message.js";
import type { Wish } from "./change-message.js";
import { openEventStream, wantsStream } from "./event-stream.js";
import { EventFeed } from "./event-feed.js";
import type { FeedOptions } from "./event-feed.js";
import { knownHeaders } from "./known-headers.js";
import { refusalOf, refuse } from "./refusal.js";

type Query = Readonly<Record<string, string | readonly string[] | undefined>>;

const READERS_MAX = 5_000;
const DAY_MS = 86_400_000;

export type EventsOptions = FeedOptions & {
  /** @throws ClusterduckError when somebody may not read. */
  readonly readerOf: (request: FastifyRequest, reply: FastifyReply) => Caller;
  readonly stays: Pick<CredentialWatcher, "begin">;
};

/** What has happened, and what happens. */
export function addEvents(server: FastifyInstance, options: EventsOptions): void {
  const { context, readerOf, stays } = options;
  const feed = new EventFeed(options);
  server.addHook("onClose", async () => feed.close());

  server.get("/events", { exposeHeadRoute: false }, async (request, reply) => {
    const query = request.query as Query;
    assertKnown(query, ["cluster", "type", "since"]);
    const who = readerOf(request, reply);
    const wish = readWish(query, context, who);
    const { state } = context.replica;
    const given = request.headers["last-event-id"] ?? query["since"];
    const isStream = wantsStream(request);
    const from = { index: isStream ? state.index : 0, ordinal: Infinity };
    const since = given === undefined ? from : readSince(given);
    try {
      if (given !== undefined)
        assertKept(state, since, "Reload the current state, then subscribe from its index");
    } catch (gone) {
      return refuse(reply, refusalOf(gone, 410));
    }
    if (!isStream) {
      reply.headers(knownHeaders(context)).type("application/json");
      return reply.send(await changesInTurns(eventsAfter(state.events, since), wish, context));
    }
    if (feed.readerCount >= READERS_MAX)
      throw new ClusterduckError(
        "OVERLOADED",
        `This coordinator has reached its limit of ${READERS_MAX} event streams`,
        {
          hint: "Connect to another coordinator",
        },
      );
    const raw = openEventStream(request, reply, { who, stays });
    raw.once("close", () => feed.remove(raw));
    feed.add(raw, wish, since);
    return reply;
  });

  server.get("/history", async (request, reply) => {
    const query = request.query as Query;
    assertKnown(query, ["cluster", "since"]);
    const { cluster, clusters } = readWish(query, context, readerOf(request, reply));
    const sinceMs = query["since"] === undefined ? context.clock.wallMs() - DAY_MS : readTime(query["since"]);
    const lanes = lanesOf(context.replica.state, { cluster, sinceMs }).filter(
      (lane) => clusters === null || clusters.includes(lane.cluster),
    );
    return reply.headers(knownHeaders(context)).type("application/json").send(JSON.stringify(lanes));
  });
}

/** As a list in JSON. */
async function changesInTurns(
  events: readonly EventRecord[],
  wish: Wish,
  context: ControlContext,
): Promise<string> {
  const texts: string[] = [];
  for (let rest = events; rest.length > 0;) {
    const first = firstEntries(rest);
    texts.push(...changesOf(first, wish, context).map((change) => JSON.stringify(change)));
    rest = rest.slice(first.length);
    if (rest.length > 0) await nextTurn();
  }
  return `[${texts.join(",")}]`;
}

/** @throws ClusterduckError NOT_FOUND, INVALID_ARGUMENT that list what there is. */
function readWish({ cluster = "", type = [] }: Query, { replica }: ControlContext, grant: Grant): Wish {
  if (typeof cluster !== "string") throw invalid("cluster", cluster, "one cluster name");
  if (cluster !== "") requireCluster(replica.state, cluster);
  const { role, clusters } = grant;
  return {
    cluster,
    types: [type].flat().map(parseEventType).sort(),
    role: role === "guest" ? role : "viewer",
    clusters,
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a parameter that there is not. */
export function assertKnown(query: Query, names: readonly string[]): void {
  const strange = Object.keys(query).find((name) => !names.includes(name));
  if (strange === undefined) return;
  const known = names.length === 0 ? "this endpoint takes no parameters" : `expected ${names.join(", ")}`;
  const message = `Unknown parameter ${JSON.stringify(strange)}: ${known}`;
  throw new ClusterduckError("INVALID_ARGUMENT", message);
}

function readSince(given: string | readonly string[]): EventPosition {
  const place = typeof given === "string" ? parseEventPosition(given) : null;
  if (place === null) throw invalid("since", given, "a log index or an event ID");
  return place;
}

function readTime(given: string | readonly string[]): number {
  const ms = typeof given === "string" && /^\d{4}-\d\d-\d\dT/.test(given) ? Date.parse(given) : Number.NaN;
  if (Number.isNaN(ms)) throw invalid("since", given, "a time like 2026-03-05T03:10:00Z");
  return ms;
}

function invalid(name: string, value: unknown, expected: string): ClusterduckError {
  return new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid ${name} ${JSON.stringify(value)}: expected ${expected}`,
  );
}
