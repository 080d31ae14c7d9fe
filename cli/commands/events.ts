import { InvalidArgumentError, Option } from "commander";
import type { Command } from "commander";
import { timestampDate, timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";

import { formatAge, parseDuration } from "../../common/text/duration.js";
import { EVENT_TYPES } from "../../common/events/catalogue.js";
import { subjectOf } from "../../common/events/cloud-event.js";
import { isAfter, placeText, readPlace } from "../../common/events/place.js";
import type { EventPlace } from "../../common/events/place.js";
import { toPlain } from "../../common/wire/plain.js";
import type { PlainObject } from "../../common/wire/plain.js";
import { EventSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Event } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../io.js";
import { oneLine } from "../output/clean.js";
import { paint } from "../output/paint.js";
import { printData, printStreamed } from "../output/print.js";
import { isTransientError, waitBeforeReconnect } from "../client/reconnect.js";
import type { CliSession } from "../client/session.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

type EventOptions = {
  readonly follow?: true;
  readonly since: Since | null;
  readonly type?: readonly string[];
  readonly cluster?: string;
};

/** Kinds of events: `agent` stands for `agent.lost` and `agent.found`. */
const TYPES = [...new Set(EVENT_TYPES.map((type) => type.replace(/\..*/, "")))];

export function defineEvents(events: Command, context: CommandContext): void {
  events
    .option("-f, --follow", "stream new events until Ctrl-C")
    .addOption(
      new Option("--since <when>", "start at a time (1h, 2026-01-31T19:24:05Z) or after an event ID")
        .argParser((text: string) => readSince(text, context.io.nowMs()))
        .default(null, "all retained events"),
    )
    .addOption(
      new Option("--type <types>", "only these types, separated by commas")
        .choices(TYPES)
        // A list, and with the full names too: the coordinator judges them.
        .argParser((text: string) => text.split(",").map((type) => type.trim())),
    )
    .option("--cluster <cluster>", "only this cluster")
    .action((options: EventOptions, command: Command) =>
      inSession(context, command, (session) => showEvents(session, options)),
    );
}

type Since = EventPlace | { readonly atMs: number };

const TIME = /^\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)?(?<zone>Z|[+-]\d\d:\d\d)?$/i;
/** By so much the clocks of two hosts may differ. Milliseconds. */
const AHEAD_MAX_MS = 60_000;

/** @throws InvalidArgumentError that says what would work. */
export function readSince(text: string, nowMs: number): Since {
  const written = text.trim();
  const place = readPlace(written);
  if (place !== null) return place;
  const atMs = TIME.test(written) ? readTime(written) : nowMs - readAgo(written);
  if (atMs <= nowMs + AHEAD_MAX_MS) return { atMs };
  throw new InvalidArgumentError(`that time is ${formatAge(atMs - nowMs)} in the future.`);
}

/** Without a zone it is UTC, as all times that duckctl prints. */
function readTime(text: string): number {
  const isDay = text.length === "2026-01-31".length;
  const zone = isDay || TIME.exec(text)?.groups?.["zone"] !== undefined ? "" : "Z";
  const atMs = Date.parse(`${text.replace(" ", "T")}${zone}`);
  if (!Number.isNaN(atMs)) return atMs;
  throw new InvalidArgumentError("that is not a valid date or time.");
}

function readAgo(text: string): number {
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
  // Coordinators that know no ids go by the index, and tell again what else came of that entry.
  const sinceIndex = BigInt(since.ordinal === Infinity ? since.index : Math.max(0, since.index - 1));
  return { sinceIndex, sinceId: placeText(since) };
}

async function showEvents(session: CliSession, options: EventOptions): Promise<void> {
  const { io, format } = session;
  const isFollowing = options.follow === true;
  const isData = format === "json" || format === "yaml";
  const formatEvent = eventFormatter(io);
  const kept: Event[] = [];
  for await (const event of follow(session, options)) {
    // A list that ends is one document; a stream is a line per event, as it comes.
    if (isData && !isFollowing) kept.push(event);
    else if (isData) printStreamed(io, format, eventData(event));
    else if (format === "name") io.out(`${placeText(placeOf(event))}\n`);
    else io.out(formatEvent(event));
  }
  if (isData && !isFollowing) printData(io, format, kept.map(eventData));
}

/**
 * The CloudEvent, with the flat fields that older scripts read as extension attributes. CloudEvents 1.0 allows those
 * if their names are lower-case letters or digits and their values are scalars.
 */
function eventData(event: Event): PlainObject {
  const cloudEvent = toPlain(EventSchema, event);
  return {
    ...cloudEvent,
    ...placeOf(event),
    term: Number(event.term),
    at: cloudEvent["time"] ?? null,
    cluster: event.cluster,
    addr: event.addr,
    message: event.message,
  };
}

/** Follows over a coordinator's restart: it resumes after the last event that it has shown. */
async function* follow(session: CliSession, options: EventOptions): AsyncGenerator<Event> {
  const { control, call } = session;
  const isFollowing = options.follow === true;
  // A stream without events does not tell whether anybody is there: from here on, whoever goes away comes back.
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
      // What ends by itself must end in time; what is followed has no end.
      const stream = control.watchEvents(request, isFollowing ? { signal: call.signal } : call);
      for await (const { event, keptSince } of stream) {
        if (keptSince !== undefined) tellKeptSince(session.io, keptSince);
        if (event === undefined || (since !== null && "index" in since && !isAfter(placeOf(event), since)))
          continue;
        since = placeOf(event);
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

function placeOf({ index, ordinal }: Event): EventPlace {
  return { index: Number(index), ordinal };
}

function tellKeptSince(io: CliIo, time: Timestamp): void {
  const since = timestampDate(time).toISOString();
  io.err(`Events before ${since} are no longer retained\n`);
}

/** Widths of what most events hold; a longer type or subject widens the column for those that follow. */
const TYPE_WIDTH = 18;
const SUBJECT_WIDTH = 32;

/** Time, index, type, subject, message, in columns that stay where they are while the stream goes on. */
function eventFormatter(io: CliIo): (event: Event) => string {
  let typeWidth = TYPE_WIDTH;
  let subjectWidth = SUBJECT_WIDTH;
  return (event) => {
    const at = event.at === undefined ? "-" : timestampDate(event.at).toISOString();
    const subject = subjectOf({ ...event, data: event.data ?? {} }) || "-";
    typeWidth = Math.max(typeWidth, event.type.length);
    subjectWidth = Math.max(subjectWidth, subject.length);
    const words = [
      paint(at, "dim", io),
      String(event.index).padStart(INDEX_WIDTH),
      event.type.padEnd(typeWidth),
      subject.padEnd(subjectWidth),
      oneLine(event.message),
    ];
    return `${words.join("  ")}\n`;
  };
}

const INDEX_WIDTH = 6;
