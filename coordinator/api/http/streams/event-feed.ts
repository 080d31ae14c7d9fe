import type { MessageInitShape } from "@bufbuild/protobuf";

import type { Grant } from "../../../../common/auth/roles.js";
import type { Clock } from "../../../../common/async/clock.js";
import type { EventPosition } from "../../../../common/events/position.js";
import type { Plain } from "../../../../common/wire/plain.js";
import { GetStatusResponseSchema } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import type { EventRecord } from "../../../state/model.js";
import type { ControlContext } from "../../context.js";
import { eventsAfter, firstEventBatch } from "../../events/event-cursor.js";
import { changeMessagesOf, toRedactedPlain } from "./change-message.js";
import type { EventSubscription } from "./change-message.js";
import { untilRoundMs } from "../../../../common/async/repeat.js";

/** The part of an HTTP response that the feed writes to. */
export type EventSubscriber = {
  write(chunk: Buffer): unknown;
  /** Bytes that are buffered but not sent yet. */
  readonly writableLength: number;
  destroy(): unknown;
};

export type EventFeedOptions = {
  readonly context: ControlContext;
  /** Returns the `/status` response for callers that may see these clusters (all if null). */
  readonly status: (clusters: Grant["clusters"]) => Promise<StatusView>;
};

type StatusView = MessageInitShape<typeof GetStatusResponseSchema>;

const HEARTBEAT_MS = 1_000;
/** Changes within this window are sent together. The window grows while changes keep arriving. */
const COALESCE_MIN_MS = 16;
const COALESCE_MAX_MS = 128;
/** Minimum time between two status refreshes. */
const STATUS_EVERY_MS = 250;
/** A subscriber with more unsent bytes than this is disconnected. */
const BACKLOG_BYTES_MAX = 256 * 1024;
/** Status fields that change even when nothing happens: ages, counters and measurements. */
const VOLATILE_FIELDS: ReadonlySet<string> = new Set([
  ...["uptimeSeconds", "asOf", "commitIndex", "appliedIndex", "ageMs", "heartbeatAgeMs", "latencyMs"],
  ...["selfDoubt", "selfDoubtCause", "lastHeardAt", "matchIndex", "connections", "traffic"],
]);

/** Subscribers with identical subscriptions, which all get the same bytes. */
type Channel = {
  readonly subscription: EventSubscription;
  readonly subscribers: Map<EventSubscriber, SubscriberState>;
  pending: string[];
  /** Number of messages flushed so far. */
  flushedCount: number;
  status: { readonly text: string; readonly fingerprint: string };
};

type SubscriberState = {
  /** The disconnect threshold. It includes the initial replay, so that the replay alone cannot exceed it. */
  readonly backlogBytesMax: number;
  /** Sequence number of its first message from the channel. Earlier ones were part of its replay. */
  readonly firstSequence: number;
};

/** Writes per event loop turn, so that decisions run in between. A thousand take tens of milliseconds. */
const WRITES_PER_TURN = 50;

/** A channel's messages from `firstSequence` on, and the subscribers that have not received them yet. */
type Broadcast = {
  readonly firstSequence: number;
  readonly texts: readonly string[];
  readonly chunk: Buffer;
  readonly subscribers: Channel["subscribers"];
  readonly remaining: EventSubscriber[];
};

const NO_STATUS: Channel["status"] = { text: "", fingerprint: "" };

/**
 * Broadcasts server-sent events. Each message is serialized once per channel, not per subscriber. A slow subscriber is
 * disconnected, and resumes from its last log index at any coordinator.
 */
export class EventFeed {
  readonly #options: EventFeedOptions;
  readonly #clock: Clock;
  readonly #channels = new Map<string, Channel>();
  /** Subscribers that resume from an index that this coordinator has not applied yet. */
  readonly #ahead = new Map<
    EventSubscriber,
    { readonly subscription: EventSubscription; readonly after: EventPosition }
  >();
  /** Subscribers that are replaying a long history in batches. */
  readonly #behind = new Set<EventSubscriber>();
  readonly #unsubscribe: readonly (() => void)[];
  readonly #broadcasts: Broadcast[] = [];
  #newestIndex: number;
  #flushedAtMs = -Infinity;
  #coalesceMs = COALESCE_MIN_MS;
  #cancelFlush: (() => void) | null = null;
  #cancelHeartbeat: () => void;
  #statusRefreshedAtMs = -Infinity;
  #isRefreshingStatus = false;
  #cancelStatusRefresh: (() => void) | null = null;

  constructor(options: EventFeedOptions) {
    const { replica, clock } = options.context;
    this.#options = options;
    this.#clock = clock;
    this.#newestIndex = replica.state.index;
    this.#unsubscribe = [
      replica.onApplied(({ position, events }) => this.#publish(position.index, events)),
      // A snapshot contains the events of entries that were never applied here individually.
      replica.onReplaced(() => {
        const { index, events, eventsLostTo } = replica.state;
        if (eventsLostTo > this.#newestIndex) this.#disconnectBefore(eventsLostTo);
        this.#publish(index, eventsAfter(events, { index: this.#newestIndex, ordinal: Infinity }));
      }),
    ];
    this.#cancelHeartbeat = clock.after(HEARTBEAT_MS, () => this.#heartbeat());
  }

  get subscriberCount(): number {
    return [...this.#channels.values()].reduce(
      (sum, { subscribers }) => sum + subscribers.size,
      this.#ahead.size + this.#behind.size,
    );
  }

  /** Sends the status and the changes that follow `after`, until `remove`. A long history precedes the status. */
  add(subscriber: EventSubscriber, subscription: EventSubscription, after: EventPosition): void {
    const { context } = this.#options;
    if (after.index > this.#newestIndex) {
      this.#ahead.set(subscriber, { subscription, after });
      return;
    }
    const events = eventsAfter(context.replica.state.events, after);
    const batch = firstEventBatch(events);
    const replay = changeMessagesOf(batch, subscription, context).map(changeText).join("");
    if (batch.length < events.length) {
      subscriber.write(Buffer.from(replay));
      return this.#continueReplay(subscriber, subscription, batch.at(-1)?.index ?? 0);
    }
    const key = JSON.stringify(subscription);
    const channel = this.#channels.get(key) ?? {
      subscription,
      subscribers: new Map<EventSubscriber, SubscriberState>(),
      pending: [],
      flushedCount: 0,
      status: NO_STATUS,
    };
    this.#channels.set(key, channel);
    const text = Buffer.from(`retry: 1000\n\n${channel.status.text}${this.#heartbeatText()}${replay}`);
    const firstSequence = channel.flushedCount + channel.pending.length;
    channel.subscribers.set(subscriber, {
      backlogBytesMax: subscriber.writableLength + text.length + BACKLOG_BYTES_MAX,
      firstSequence,
    });
    subscriber.write(text);
    if (channel.status === NO_STATUS) void this.#refreshStatus({ isUrgent: true });
  }

  remove(subscriber: EventSubscriber): void {
    this.#ahead.delete(subscriber);
    this.#behind.delete(subscriber);
    for (const [key, { subscribers }] of this.#channels) {
      if (subscribers.delete(subscriber) && subscribers.size === 0) this.#channels.delete(key);
    }
  }

  close(): void {
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#cancelHeartbeat();
    this.#cancelFlush?.();
    this.#cancelStatusRefresh?.();
  }

  #continueReplay(subscriber: EventSubscriber, subscription: EventSubscription, index: number): void {
    this.#behind.add(subscriber);
    setImmediate(() => {
      if (!this.#behind.delete(subscriber)) return;
      // The client reconnects, and then gets an error about the discarded events.
      if (this.#options.context.replica.state.eventsLostTo > index) subscriber.destroy();
      else this.add(subscriber, subscription, { index, ordinal: Infinity });
    });
  }

  /** Disconnects the subscribers that would miss discarded events. They get an error when they resume. */
  #disconnectBefore(index: number): void {
    const stale = [...this.#channels.values()].flatMap(({ subscribers }) => [...subscribers.keys()]);
    for (const [subscriber, { after }] of this.#ahead) if (after.index < index) stale.push(subscriber);
    for (const subscriber of stale) {
      this.remove(subscriber);
      subscriber.destroy();
    }
  }

  #publish(index: number, events: readonly EventRecord[]): void {
    this.#newestIndex = index;
    if (events.length > 0) {
      for (const channel of this.#channels.values()) {
        const changes = changeMessagesOf(events, channel.subscription, this.#options.context);
        channel.pending.push(...changes.map(changeText));
      }
    }
    for (const [subscriber, { subscription, after }] of this.#ahead) {
      if (after.index > index) continue;
      this.#ahead.delete(subscriber);
      this.add(subscriber, subscription, after);
    }
    if (this.#channels.size > 0) this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#cancelFlush !== null) return;
    const delayMs = Math.max(0, this.#flushedAtMs + this.#coalesceMs - this.#clock.monotonicMs());
    this.#coalesceMs =
      delayMs > 0
        ? Math.min(COALESCE_MAX_MS, this.#coalesceMs * 2)
        : Math.max(COALESCE_MIN_MS, this.#coalesceMs / 2);
    // Never send synchronously: updating the proxies has priority.
    this.#cancelFlush = this.#clock.after(delayMs, () => {
      this.#cancelFlush = null;
      this.#flushedAtMs = this.#clock.monotonicMs();
      this.#flushIfIdle();
      void this.#refreshStatus();
    });
  }

  /** Messages that arrive during a broadcast are sent together after it. */
  #flushIfIdle(): void {
    if (this.#broadcasts.length === 0) this.#flush();
  }

  #flush(): void {
    const isBusy = this.#broadcasts.length > 0;
    for (const channel of this.#channels.values()) {
      const { pending: texts, subscribers, flushedCount: firstSequence } = channel;
      if (texts.length === 0) continue;
      const chunk = Buffer.from(texts.join(""));
      this.#broadcasts.push({ firstSequence, texts, chunk, subscribers, remaining: [...subscribers.keys()] });
      channel.pending = [];
      channel.flushedCount += texts.length;
    }
    if (!isBusy) this.#writeBroadcasts();
  }

  /** Writes the queued broadcasts strictly in order, at most `WRITES_PER_TURN` per event loop turn. */
  #writeBroadcasts(): void {
    for (let written = 0; written < WRITES_PER_TURN; written++) {
      while (this.#broadcasts[0]?.remaining.length === 0) this.#broadcasts.shift();
      const [current] = this.#broadcasts;
      if (current === undefined) {
        if ([...this.#channels.values()].some(({ pending }) => pending.length > 0)) this.#scheduleFlush();
        return;
      }
      const subscriber = current.remaining.pop();
      const state = subscriber && current.subscribers.get(subscriber);
      // The subscriber may have disconnected in the meantime.
      if (subscriber === undefined || state === undefined) continue;
      const replayedCount = state.firstSequence - current.firstSequence;
      if (subscriber.writableLength > state.backlogBytesMax) subscriber.destroy();
      else
        subscriber.write(
          replayedCount > 0 ? Buffer.from(current.texts.slice(replayedCount).join("")) : current.chunk,
        );
    }
    setImmediate(() => this.#writeBroadcasts());
  }

  #heartbeat(): void {
    this.#cancelHeartbeat = this.#clock.after(untilRoundMs(this.#clock, HEARTBEAT_MS), () =>
      this.#heartbeat(),
    );
    if (this.#channels.size === 0) return;
    const text = this.#heartbeatText();
    // Send it in one write with the pending messages, because writes are the expensive part.
    for (const channel of this.#channels.values()) channel.pending.push(text);
    this.#flushIfIdle();
    void this.#refreshStatus();
  }

  #heartbeatText(): string {
    const { log } = this.#options.context;
    const at = new Date(this.#clock.wallMs()).toISOString();
    return messageText("beat", { at, index: this.#newestIndex, leaderId: log.leadership().leaderId ?? "" });
  }

  /** Sends the status if anything other than its ages and counters has changed. */
  async #refreshStatus({ isUrgent } = { isUrgent: false }): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = isUrgent ? 0 : this.#statusRefreshedAtMs + STATUS_EVERY_MS - nowMs;
    if (this.#channels.size === 0) return;
    if (this.#isRefreshingStatus || waitMs > 0) {
      // The last change of a burst, such as the end of a failover, must not wait for the next heartbeat.
      this.#cancelStatusRefresh ??= this.#clock.after(waitMs > 0 ? waitMs : STATUS_EVERY_MS, () => {
        this.#cancelStatusRefresh = null;
        void this.#refreshStatus();
      });
      return;
    }
    this.#cancelStatusRefresh?.();
    this.#cancelStatusRefresh = null;
    this.#isRefreshingStatus = true;
    this.#statusRefreshedAtMs = nowMs;
    try {
      const views = new Map<string, StatusView>();
      for (const channel of this.#channels.values()) {
        const { clusters } = channel.subscription;
        const key = JSON.stringify(clusters);
        const view = views.get(key) ?? (await this.#options.status(clusters));
        views.set(key, view);
        const status = toRedactedPlain(
          channel.subscription,
          GetStatusResponseSchema,
          view,
          this.#options.context,
        );
        const fingerprint = statusFingerprintOf(status);
        if (fingerprint === channel.status.fingerprint) continue;
        channel.status = { fingerprint, text: messageText("status", status) };
        channel.pending.push(channel.status.text);
      }
      // A scheduled flush will include the status.
      if (this.#cancelFlush === null) this.#flushIfIdle();
    } catch {
      // The next heartbeat retries in a second.
    } finally {
      this.#isRefreshingStatus = false;
    }
  }
}

function changeText(change: { readonly index: number }): string {
  return `id: ${change.index}\n${messageText("change", change)}`;
}

function messageText(event: string, data: unknown): string {
  return `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
}

/** Equal for responses that differ only in volatile fields. */
function statusFingerprintOf(status: Plain): string {
  return JSON.stringify(status, (key, value: unknown) => (VOLATILE_FIELDS.has(key) ? undefined : value));
}
