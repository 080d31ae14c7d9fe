import type { MessageInitShape } from "@bufbuild/protobuf";

import type { Grant } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import type { EventPosition } from "../../../common/events/position.js";
import { GetStatusResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { EventRecord } from "../../state/model.js";
import type { ControlContext } from "../context.js";
import { eventsAfter, firstEntries } from "../events/event-cursor.js";
import { changesOf, plainFor } from "./change-message.js";
import type { Wish } from "./change-message.js";
import { fingerprintOf } from "./fingerprint.js";

/** Where a reader's messages go: the part of an HTTP response that matters here. */
export type Reader = {
  write(chunk: Buffer): unknown;
  /** Bytes that it has not taken yet. */
  readonly writableLength: number;
  destroy(): unknown;
};

export type FeedOptions = {
  readonly context: ControlContext;
  /** The answer of `/status` for those who may see these clusters; null: all. */
  readonly status: (clusters: Grant["clusters"]) => Promise<StatusView>;
};

type StatusView = MessageInitShape<typeof GetStatusResponseSchema>;

const BEAT_MS = 1_000;
/** Changes that follow each other so closely are sent together: the more there are, the longer it is. Milliseconds. */
const GATHER_MIN_MS = 16;
const GATHER_MAX_MS = 128;
/** Between two looks at the status. Milliseconds. */
const STATUS_EVERY_MS = 250;
/** A reader that leaves more than this lying has to come again. Bytes. */
const WAITING_MAX = 256 * 1024;

/** Readers with the same wish, who get the same bytes. */
type Channel = {
  readonly wish: Wish;
  readonly readers: Map<Reader, Place>;
  /** Messages that are to be sent next. */
  waiting: string[];
  /** Messages sent so far. */
  sent: number;
  status: { readonly text: string; readonly fingerprint: string };
};

type Place = {
  /** Bytes that it may leave lying: a late one has to get through the past before it can be called slow. */
  readonly lyingMax: number;
  /** How many of its channel's messages are part of the past that it began with. */
  readonly begins: number;
};

/** Written in one go; deciding comes between them. A thousand take some tens of milliseconds. */
const WRITTEN_AT_ONCE = 50;

/** Messages of a channel from the one with number `first` on, and who has still to get them. */
type Outgoing = {
  readonly first: number;
  readonly texts: readonly string[];
  readonly chunk: Buffer;
  readonly readers: Channel["readers"];
  readonly left: Reader[];
};

const NO_STATUS: Channel["status"] = { text: "", fingerprint: "" };

/**
 * What happens, for many readers at once: every message is made once, whoever reads it. One that reads too slowly is
 * dropped, and resumes with the last index that it has, here or at another coordinator.
 */
export class EventFeed {
  readonly #options: FeedOptions;
  readonly #clock: Clock;
  readonly #channels = new Map<string, Channel>();
  /** They know more than this coordinator does yet. */
  readonly #ahead = new Map<Reader, { readonly wish: Wish; readonly since: EventPosition }>();
  /** They are told a long past, in turns. */
  readonly #behind = new Set<Reader>();
  readonly #unsubscribe: readonly (() => void)[];
  readonly #outgoing: Outgoing[] = [];
  #newestIndex: number;
  #sentAtMs = -Infinity;
  #gatherMs = GATHER_MIN_MS;
  #cancelSend: (() => void) | null = null;
  #cancelBeat: () => void;
  #lookedAtMs = -Infinity;
  #isLooking = false;

  constructor(options: FeedOptions) {
    const { replica, clock } = options.context;
    this.#options = options;
    this.#clock = clock;
    this.#newestIndex = replica.state.index;
    this.#unsubscribe = [
      replica.onApplied(({ position, events }) => this.#take(position.index, events)),
      // Among its events are those of the entries that never came here one by one.
      replica.onReplaced(() => {
        const { index, events } = replica.state;
        this.#take(index, eventsAfter(events, { index: this.#newestIndex, ordinal: Infinity }));
      }),
    ];
    this.#cancelBeat = clock.after(BEAT_MS, () => this.#beat());
  }

  get readerCount(): number {
    return [...this.#channels.values()].reduce(
      (sum, { readers }) => sum + readers.size,
      this.#ahead.size + this.#behind.size,
    );
  }

  /** What comes after a place; the status first, unless that is long ago. Ends with `remove`. */
  add(reader: Reader, wish: Wish, since: EventPosition): void {
    const { context } = this.#options;
    if (since.index > this.#newestIndex) {
      this.#ahead.set(reader, { wish, since });
      return;
    }
    const events = eventsAfter(context.replica.state.events, since);
    const first = firstEntries(events);
    const past = changesOf(first, wish, context).map(changeText).join("");
    if (first.length < events.length) {
      reader.write(Buffer.from(past));
      return this.#goOnSoon(reader, wish, first.at(-1)?.index ?? 0);
    }
    const key = JSON.stringify(wish);
    const channel = this.#channels.get(key) ?? {
      wish,
      readers: new Map<Reader, Place>(),
      waiting: [],
      sent: 0,
      status: NO_STATUS,
    };
    this.#channels.set(key, channel);
    const text = Buffer.from(`retry: 1000\n\n${channel.status.text}${this.#beatText()}${past}`);
    const begins = channel.sent + channel.waiting.length;
    channel.readers.set(reader, { lyingMax: reader.writableLength + text.length + WAITING_MAX, begins });
    reader.write(text);
    if (channel.status === NO_STATUS) void this.#lookAtStatus({ isUrgent: true });
  }

  remove(reader: Reader): void {
    this.#ahead.delete(reader);
    this.#behind.delete(reader);
    for (const [key, { readers }] of this.#channels) {
      if (readers.delete(reader) && readers.size === 0) this.#channels.delete(key);
    }
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#cancelBeat();
    this.#cancelSend?.();
  }

  #goOnSoon(reader: Reader, wish: Wish, index: number): void {
    this.#behind.add(reader);
    setImmediate(() => {
      if (!this.#behind.delete(reader)) return;
      // It comes again, and is told that something is missing.
      if (this.#options.context.replica.state.eventsLostTo > index) reader.destroy();
      else this.add(reader, wish, { index, ordinal: Infinity });
    });
  }

  #take(index: number, events: readonly EventRecord[]): void {
    this.#newestIndex = index;
    if (events.length > 0) {
      for (const channel of this.#channels.values()) {
        const changes = changesOf(events, channel.wish, this.#options.context);
        channel.waiting.push(...changes.map(changeText));
      }
    }
    for (const [reader, { wish, since }] of this.#ahead) {
      if (since.index > index) continue;
      this.#ahead.delete(reader);
      this.add(reader, wish, since);
    }
    if (this.#channels.size > 0) this.#sendSoon();
  }

  #sendSoon(): void {
    if (this.#cancelSend !== null) return;
    const restMs = Math.max(0, this.#sentAtMs + this.#gatherMs - this.#clock.monotonicMs());
    this.#gatherMs =
      restMs > 0 ? Math.min(GATHER_MAX_MS, this.#gatherMs * 2) : Math.max(GATHER_MIN_MS, this.#gatherMs / 2);
    // Never at once: what the entry means for proxies comes first.
    this.#cancelSend = this.#clock.after(restMs, () => {
      this.#cancelSend = null;
      this.#sentAtMs = this.#clock.monotonicMs();
      this.#sendIfFree();
      void this.#lookAtStatus();
    });
  }

  /** What comes while the last message is still being written goes together, after it. */
  #sendIfFree(): void {
    if (this.#outgoing.length === 0) this.#send();
  }

  #send(): void {
    const isBusy = this.#outgoing.length > 0;
    for (const channel of this.#channels.values()) {
      const { waiting: texts, readers, sent: first } = channel;
      if (texts.length === 0) continue;
      const chunk = Buffer.from(texts.join(""));
      this.#outgoing.push({ first, texts, chunk, readers, left: [...readers.keys()] });
      channel.waiting = [];
      channel.sent += texts.length;
    }
    if (!isBusy) this.#write();
  }

  /** In order: whoever waits for one message gets none before it. */
  #write(): void {
    for (let written = 0; written < WRITTEN_AT_ONCE; written++) {
      while (this.#outgoing[0]?.left.length === 0) this.#outgoing.shift();
      const [first] = this.#outgoing;
      if (first === undefined) {
        if ([...this.#channels.values()].some(({ waiting }) => waiting.length > 0)) this.#sendSoon();
        return;
      }
      const reader = first.left.pop();
      const place = reader && first.readers.get(reader);
      // It may have gone meanwhile.
      if (reader === undefined || place === undefined) continue;
      const known = place.begins - first.first;
      if (reader.writableLength > place.lyingMax) reader.destroy();
      else reader.write(known > 0 ? Buffer.from(first.texts.slice(known).join("")) : first.chunk);
    }
    setImmediate(() => this.#write());
  }

  #beat(): void {
    this.#cancelBeat = this.#clock.after(BEAT_MS, () => this.#beat());
    if (this.#channels.size === 0) return;
    const text = this.#beatText();
    // Together with what waits: it is the writing that takes time.
    for (const channel of this.#channels.values()) channel.waiting.push(text);
    this.#sendIfFree();
    void this.#lookAtStatus();
  }

  #beatText(): string {
    const { log } = this.#options.context;
    const at = new Date(this.#clock.wallMs()).toISOString();
    return messageText("beat", { at, index: this.#newestIndex, leaderId: log.leadership().leaderId ?? "" });
  }

  /** Sends it when something else than its ages and counters has changed. */
  async #lookAtStatus({ isUrgent } = { isUrgent: false }): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const isTooSoon = !isUrgent && nowMs - this.#lookedAtMs < STATUS_EVERY_MS;
    if (this.#isLooking || this.#channels.size === 0 || isTooSoon) return;
    this.#isLooking = true;
    this.#lookedAtMs = nowMs;
    try {
      const views = new Map<string, StatusView>();
      for (const channel of this.#channels.values()) {
        const { clusters } = channel.wish;
        const key = JSON.stringify(clusters);
        const view = views.get(key) ?? (await this.#options.status(clusters));
        views.set(key, view);
        const status = plainFor(channel.wish, GetStatusResponseSchema, view);
        const fingerprint = fingerprintOf(status);
        if (fingerprint === channel.status.fingerprint) continue;
        channel.status = { fingerprint, text: messageText("status", status) };
        channel.waiting.push(channel.status.text);
      }
      // What is about to be sent takes it along.
      if (this.#cancelSend === null) this.#sendIfFree();
    } catch {
      // The beat goes on, and the next look is a second away.
    } finally {
      this.#isLooking = false;
    }
  }
}

function changeText(change: { readonly index: number }): string {
  return `id: ${change.index}\n${messageText("change", change)}`;
}

function messageText(event: string, data: unknown): string {
  return `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
}
