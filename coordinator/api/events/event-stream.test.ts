import assert from "node:assert/strict";
import { test } from "node:test";

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { nextTurn } from "../../../common/async/next-turn.js";
import { fc } from "../../../test/support/properties.js";
import type { AppliedEntry, Replica } from "../../replica/replica.js";
import { emptyState } from "../../state/state.js";
import type { EventRecord } from "../../state/model.js";
import { eventStream } from "./event-stream.js";
import type { EventFilter } from "./event-stream.js";

const ALL = { cluster: "", types: [], sinceMs: 0 };

function event(index: number, ordinal = 0, more: Partial<EventRecord> = {}): EventRecord {
  const type = "state" as const;
  return { index, term: 1, ordinal, type, atMs: 0, cluster: "web", addr: "", message: "", data: {}, ...more };
}

/** A fake replica with only an event history and its listeners. */
function replicaWith(past: readonly EventRecord[]) {
  const state = { ...emptyState(), events: [...past] };
  const listeners = new Set<(applied: AppliedEntry) => void>();
  const replaced = new Set<() => void>();
  const replica: Pick<Replica, "state" | "onApplied" | "onReplaced"> = {
    state,
    onApplied: (callback) => {
      listeners.add(callback);
      return () => void listeners.delete(callback);
    },
    onReplaced: (callback) => {
      replaced.add(callback);
      return () => void replaced.delete(callback);
    },
  };
  const emit = (...events: EventRecord[]): void => {
    state.events.push(...events);
    const position = { term: 1, index: events[0]?.index ?? 0 };
    for (const listener of listeners)
      listener({ position, command: null, result: { isAccepted: true }, events });
  };
  /** Replaces the history as a snapshot does. Earlier events are lost. */
  const replace = (...events: EventRecord[]): void => {
    state.events.splice(0, Infinity, ...events);
    const [{ index, ordinal } = event(1)] = events;
    state.eventsLostTo = ordinal === 0 ? index - 1 : index;
    for (const listener of replaced) listener();
  };
  return { replica: replica as Replica, emit, replace, listeners };
}

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

const names = (events: readonly EventRecord[]): readonly string[] =>
  events.map((each) => `${each.index}.${each.ordinal}`);

async function collect(stream: AsyncIterable<EventRecord>): Promise<readonly EventRecord[]> {
  const all: EventRecord[] = [];
  for await (const each of stream) all.push(each);
  return all;
}

test("without follow, a stream yields the events after an index and ends", async () => {
  const { replica } = replicaWith([event(1), event(2), event(2, 1), event(3)]);

  const request = { after: { index: 1, ordinal: Infinity }, follow: false, filter: ALL };
  const seen = await collect(eventStream(replica, request, new AbortController().signal));

  assert.deepEqual(names(seen), ["2.0", "2.1", "3.0"]);
});

test("with follow, no event is lost or repeated between the history and new events", async () => {
  const { replica, emit, listeners } = replicaWith([event(1), event(2)]);
  const abort = new AbortController();
  const stream = eventStream(replica, { after: null, follow: true, filter: ALL }, abort.signal);
  const seen: EventRecord[] = [];

  for await (const each of stream) {
    seen.push(each);
    // New events arrive both during and after the replay of the history.
    if (seen.length === 1) emit(event(3), event(3, 1));
    if (seen.length === 4) setImmediate(() => emit(event(4)));
    if (seen.length === 5) abort.abort();
  }

  assert.deepEqual(names(seen), ["1.0", "2.0", "3.0", "3.1", "4.0"]);
  assert.equal(listeners.size, 0);
});

test("a stream continues with the events from an installed snapshot", async () => {
  const { replica, replace, emit } = replicaWith([event(1), event(2)]);
  const abort = new AbortController();
  const seen: EventRecord[] = [];

  for await (const each of eventStream(replica, { after: null, follow: true, filter: ALL }, abort.signal)) {
    seen.push(each);
    if (seen.length === 2) setImmediate(() => replace(event(2), event(7), event(9)));
    if (seen.length === 4) setImmediate(() => emit(event(10)));
    if (seen.length === 5) abort.abort();
  }

  assert.deepEqual(names(seen), ["1.0", "2.0", "7.0", "9.0", "10.0"]);
});

test("a stream filters by cluster, type and time", async () => {
  const { replica } = replicaWith([
    event(1, 0, { cluster: "cache" }),
    event(2, 0, { type: "agent.lost", cluster: "" }),
    event(3, 0, { type: "nodes" }),
    event(4, 0, { atMs: 500 }),
  ]);
  const read = async (wanted: Partial<EventFilter>): Promise<readonly string[]> => {
    const request = { after: null, follow: false, filter: { ...ALL, ...wanted } };
    return names(await collect(eventStream(replica, request, new AbortController().signal)));
  };

  assert.deepEqual(await read({ cluster: "web" }), ["3.0", "4.0"]);
  assert.deepEqual(await read({ types: ["agent", "nodes"] }), ["2.0", "3.0"]);
  assert.deepEqual(await read({ sinceMs: 500 }), ["4.0"]);
});

test("a stream fails if unread events were discarded, but not if only read ones were", async () => {
  const { replica, emit, replace } = replicaWith([event(1), event(2)]);
  const { signal } = new AbortController();
  const seen: EventRecord[] = [];

  const reading = async (): Promise<void> => {
    for await (const each of eventStream(replica, { after: null, follow: true, filter: ALL }, signal)) {
      seen.push(each);
      if (seen.length === 1) emit(event(3), event(3, 1));
      if (seen.length === 3) replace(event(3, 1), event(8));
      if (seen.length === 4) replace(event(8, 1), event(9));
    }
  };

  await assert.rejects(reading, { code: "NOT_FOUND", message: /after 3\.1 .* after log index 8 \(1970/ });
  assert.deepEqual(names(seen), ["1.0", "2.0", "3.0", "3.1"]);
});

test("a stream resumes after an event in the middle of an entry", async () => {
  const { replica } = replicaWith([event(1), event(2), event(2, 1), event(2, 2), event(3)]);
  const request = { after: { index: 2, ordinal: 0 }, follow: false, filter: ALL };

  const seen = await collect(eventStream(replica, request, new AbortController().signal));

  assert.deepEqual(names(seen), ["2.1", "2.2", "3.0"]);
});

test("a client that switches coordinators gets every event once and in order, or an error about the gap", async () => {
  const history = Array.from({ length: 30 }, (_, at) => event(1 + Math.floor(at / 3), at % 3));
  const visit = fc.record({ member: fc.nat(2), entries: fc.nat(4), taken: fc.nat(8) });
  await fc.assert(
    fc.asyncProperty(fc.array(visit), fc.integer({ min: 4, max: 30 }), async (visits, retained) => {
      const applied = [0, 0, 0];
      const received: EventRecord[] = [];
      for (const { member, entries, taken } of visits) {
        const count = Math.min(30, (applied[member] ?? 0) + 3 * entries);
        applied[member] = count;
        const { replica } = replicaWith(history.slice(Math.max(0, count - retained), count));
        const eventsLostTo = history[count - retained - 1]?.index ?? 0;
        const after = received.at(-1) ?? { index: 0, ordinal: Infinity };
        const { signal } = new AbortController();
        const laggingReplica = { ...replica, state: { ...replica.state, eventsLostTo } };
        const stream = eventStream(laggingReplica, { after, follow: false, filter: ALL }, signal);
        try {
          for (let at = 0; at < taken; at++) {
            const next = await stream.next();
            if (next.done === true) break;
            received.push(next.value);
          }
        } catch {
          assert.ok(eventsLostTo >= after.index, "the gap is real");
        }
      }
      assert.deepEqual(names(received), names(history.slice(0, received.length)));
    }),
  );
});

test("no events are buffered for a client that has stopped reading", async () => {
  const { replica, emit } = replicaWith([event(1)]);
  const abort = new AbortController();
  const stream = eventStream(replica, { after: null, follow: true, filter: ALL }, abort.signal);
  await stream.next();
  const discarded = new WeakRef(event(2, 0, { message: "x".repeat(1_000) }));
  emit(discarded.deref() as EventRecord);
  (replica.state.events as EventRecord[]).splice(0, Infinity);

  await nextTurn();
  collectGarbage();

  assert.equal(discarded.deref(), undefined);
  abort.abort();
  await stream.return(undefined);
});

test("closing a stream removes its listeners", async () => {
  const { replica, listeners } = replicaWith([event(1)]);
  const { signal } = new AbortController();

  for await (const _ of eventStream(replica, { after: null, follow: true, filter: ALL }, signal)) break;

  assert.equal(listeners.size, 0);
});
