import { InvalidArgumentError, Option } from "commander";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { formatAge, parseDuration } from "../../../common/text/duration.js";
import { EVENT_TYPES } from "../../../common/events/catalogue.js";
import { eventSubjectOf } from "../../../common/events/cloud-event.js";
import { isAfter, formatEventPosition, parseEventPosition } from "../../../common/events/position.js";
import type { EventPosition } from "../../../common/events/position.js";
import { oneLine } from "../../../common/text/sanitize.js";
import { toPlain } from "../../../common/wire/plain.js";
import type { PlainObject } from "../../../common/wire/plain.js";
import { EventSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Event } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../../io.js";
import { paint } from "../../output/paint.js";
import { formatTimestamp, printData, printStreamed } from "../../output/print.js";
import { isTransientError, waitBeforeReconnect } from "../../client/reconnect.js";
import type { CliSession } from "../../client/session.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

type EventOptions = {
  readonly follow?: true;
  readonly since: Since | null;
  readonly type?: readonly string[];
  readonly cluster?: string;
};

/** Event type prefixes: `agent` matches `agent.lost` and `agent.found`. */
const TYPE_PREFIXES = [...new Set(EVENT_TYPES.map((type) => type.replace(/\..*/, "")))];

/** `duckctl events`: lists or follows events. */
export function defineEvents(events: DuckctlCommand, context: CommandContext): void {
  events
    .option("-f, --follow", "stream new events until Ctrl-C")
    .addOption(
      new Option(
        "--since <when>",
        "start at a time (1h, 2026-01-31T19:24:05Z; UTC by default) or after an event ID",
      )
        .argParser((text: string) => parseSince(text, context.io.nowMs()))
        .default(null, "all retained events"),
    )
    .addOption(
      new Option("--type <types>", "only these types, separated by commas; agent matches all agent events")
        .choices(TYPE_PREFIXES)
        // Overrides the parser of `choices` to accept lists and full type names. The coordinator validates them.
        .argParser((text: string) => text.split(",").map((type) => type.trim())),
    )
    .option("--cluster <cluster>", "only this cluster")
    .sessionAction((session, options: EventOptions) => showEvents(session, options));
}

type Since = EventPosition | { readonly atMs: number };

const TIME_PATTERN = /^\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)?(?<zone>Z|[+-]\d\d:\d\d)?$/i;
const CLOCK_SKEW_MAX_MS = 60_000;

/** Parses an event id, a time or an age. @throws InvalidArgumentError */
export function parseSince(text: string, nowMs: number): Since {
  const trimmed = text.trim();
  const cursor = parseEventPosition(trimmed);
  if (cursor !== null) return cursor;
  const atMs = TIME_PATTERN.test(trimmed) ? parseTime(trimmed) : nowMs - parseAge(trimmed);
  if (atMs <= nowMs + CLOCK_SKEW_MAX_MS) return { atMs };
  throw new InvalidArgumentError(`that time is ${formatAge(atMs - nowMs)} in the future.`);
}

/** A time without a zone is UTC, like all times that duckctl prints. */
function parseTime(text: string): number {
  const isDateOnly = text.length === "2026-01-31".length;
  const zone = isDateOnly || TIME_PATTERN.exec(text)?.groups?.["zone"] !== undefined ? "" : "Z";
  const atMs = Date.parse(`${text.replace(" ", "T")}${zone}`);
  if (!Number.isNaN(atMs)) return atMs;
  throw new InvalidArgumentError("that is not a valid date or time.");
}

function parseAge(text: string): number {
  try {
    return parseDuration(text);
  } catch {
    throw new InvalidArgumentError(
      "expected an age (1h, 90m, 2d), a time (2026-01-31T19:24:05Z) or an event ID (4711.0).",
    );
  }
}

function sinceRequest(since: Since | null) {
  if (since === null) return {};
  if ("atMs" in since) return { sinceTime: timestampFromMs(since.atMs) };
  // Older coordinators ignore `sinceId` and resend all events of that log entry. `streamEvents` skips those. An ID
  // without an ordinal (`4711`) has the ordinal Infinity, which means after all events of that entry.
  const sinceIndex = BigInt(since.ordinal === Infinity ? since.index : Math.max(0, since.index - 1));
  return { sinceIndex, sinceId: formatEventPosition(since) };
}

async function showEvents(session: CliSession, options: EventOptions): Promise<void> {
  const { io, format } = session;
  const isFollowing = options.follow === true;
  const isStructured = format === "json" || format === "yaml";
  const formatEvent = eventFormatter(io);
  const events: Event[] = [];
  for await (const event of streamEvents(session, options)) {
    // A finite list is printed as one document, a followed stream as one record per event.
    if (isStructured && !isFollowing) events.push(event);
    else if (isStructured) printStreamed(io, format, eventData(event));
    else if (format === "name") io.out(`${formatEventPosition(positionOf(event))}\n`);
    else io.out(formatEvent(event));
  }
  if (isStructured && !isFollowing) printData(io, format, events.map(eventData));
}

/**
 * The CloudEvent, with the flat fields that older scripts read as extension attributes. CloudEvents 1.0 allows those
 * if their names are lower-case letters or digits and their values are scalars.
 */
function eventData(event: Event): PlainObject {
  const cloudEvent = toPlain(EventSchema, event);
  return {
    ...cloudEvent,
    ...positionOf(event),
    term: Number(event.term),
    at: cloudEvent["time"] ?? null,
    cluster: event.cluster,
    addr: event.addr,
    message: event.message,
  };
}

/** Streams events. With --follow, reconnects after a failure and resumes after the last event. */
async function* streamEvents(session: CliSession, options: EventOptions): AsyncGenerator<Event> {
  const { control, call } = session;
  const isFollowing = options.follow === true;
  // Fail early if no coordinator is reachable. After this call, connection errors are retried.
  if (isFollowing) await control.getStatus({}, call);
  let { since } = options;
  while (!call.signal.aborted) {
    const request = {
      ...sinceRequest(since),
      follow: isFollowing,
      cluster: options.cluster ?? "",
      types: [...(options.type ?? [])],
    };
    try {
      // The timeout applies only to a finite listing.
      const stream = control.watchEvents(request, isFollowing ? { signal: call.signal } : call);
      for await (const { event, keptSince } of stream) {
        if (keptSince !== undefined)
          session.io.err(`Events before ${formatTimestamp(keptSince)} are no longer retained\n`);
        if (event === undefined || (since !== null && "index" in since && !isAfter(positionOf(event), since)))
          continue;
        since = positionOf(event);
        yield event;
      }
    } catch (thrown) {
      if (call.signal.aborted) return;
      if (!isFollowing || !isTransientError(thrown)) throw thrown;
    }
    if (!isFollowing) return;
    await waitBeforeReconnect(call.signal);
  }
}

function positionOf({ index, ordinal }: Event): EventPosition {
  return { index: Number(index), ordinal };
}

/** Initial column widths. A longer value widens its column for all later events. */
const TYPE_WIDTH = 18;
const SUBJECT_WIDTH = 32;

/** Formats time, index, type, subject and message in columns that stay aligned while streaming. */
function eventFormatter(io: CliIo): (event: Event) => string {
  let typeWidth = TYPE_WIDTH;
  let subjectWidth = SUBJECT_WIDTH;
  return (event) => {
    const subject = eventSubjectOf({ ...event, data: event.data ?? {} }) || "-";
    typeWidth = Math.max(typeWidth, event.type.length);
    subjectWidth = Math.max(subjectWidth, subject.length);
    const cells = [
      paint(formatTimestamp(event.at), "dim", io),
      String(event.index).padStart(INDEX_WIDTH),
      event.type.padEnd(typeWidth),
      subject.padEnd(subjectWidth),
      oneLine(event.message),
    ];
    return `${cells.join("  ")}\n`;
  };
}

const INDEX_WIDTH = 6;
