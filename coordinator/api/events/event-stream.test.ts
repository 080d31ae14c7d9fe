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

/** A replica of which only the events and their announcement are used. */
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
  /** As a snapshot does it; what came before the first of these is no longer kept. */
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

test("a stream that does not follow gives the past after an index, and ends", async () => {
  const { replica } = replicaWith([event(1), event(2), event(2, 1), event(3)]);

  const request = { since: { index: 1, ordinal: Infinity }, follow: false, filter: ALL };
  const seen = await collect(eventStream(replica, request, new AbortController().signal));

  assert.deepEqual(names(seen), ["2.0", "2.1", "3.0"]);
});

test("a stream that follows loses and repeats nothing between the past and what comes", async () => {
  const { replica, emit, listeners } = replicaWith([event(1), event(2)]);
  const abort = new AbortController();
  const stream = eventStream(replica, { since: null, follow: true, filter: ALL }, abort.signal);
  const seen: EventRecord[] = [];

  for await (const each of stream) {
    seen.push(each);
    // New ones arrive while the past is still being read, and after it.
    if (seen.length === 1) emit(event(3), event(3, 1));
    if (seen.length === 4) setImmediate(() => emit(event(4)));
    if (seen.length === 5) abort.abort();
  }

  assert.deepEqual(names(seen), ["1.0", "2.0", "3.0", "3.1", "4.0"]);
  assert.equal(listeners.size, 0);
});

test("a stream goes on over a snapshot with the events that it brought", async () => {
  const { replica, replace, emit } = replicaWith([event(1), event(2)]);
  const abort = new AbortController();
  const seen: EventRecord[] = [];

  for await (const each of eventStream(replica, { since: null, follow: true, filter: ALL }, abort.signal)) {
    seen.push(each);
    if (seen.length === 2) setImmediate(() => replace(event(2), event(7), event(9)));
    if (seen.length === 4) setImmediate(() => emit(event(10)));
    if (seen.length === 5) abort.abort();
  }

  assert.deepEqual(names(seen), ["1.0", "2.0", "7.0", "9.0", "10.0"]);
});

test("a stream gives only the cluster, the types and the time that were asked for", async () => {
  const { replica } = replicaWith([
    event(1, 0, { cluster: "cache" }),
    event(2, 0, { type: "agent.lost", cluster: "" }),
    event(3, 0, { type: "nodes" }),
    event(4, 0, { atMs: 500 }),
  ]);
  const read = async (wanted: Partial<EventFilter>): Promise<readonly string[]> => {
    const request = { since: null, follow: false, filter: { ...ALL, ...wanted } };
    return names(await collect(eventStream(replica, request, new AbortController().signal)));
  };

  assert.deepEqual(await read({ cluster: "web" }), ["3.0", "4.0"]);
  assert.deepEqual(await read({ types: ["agent", "nodes"] }), ["2.0", "3.0"]);
  assert.deepEqual(await read({ sinceMs: 500 }), ["4.0"]);
});

test("a stream says so when the history has gone on without its reader, and not when what is gone was read", async () => {
  const { replica, emit, replace } = replicaWith([event(1), event(2)]);
  const { signal } = new AbortController();
  const seen: EventRecord[] = [];

  const reading = async (): Promise<void> => {
    for await (const each of eventStream(replica, { since: null, follow: true, filter: ALL }, signal)) {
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
  const request = { since: { index: 2, ordinal: 0 }, follow: false, filter: ALL };

  const seen = await collect(eventStream(replica, request, new AbortController().signal));

  assert.deepEqual(names(seen), ["2.1", "2.2", "3.0"]);
});

test("whoever goes from one coordinator to another hears all once and in order, or is told that some are gone", async () => {
  const history = Array.from({ length: 30 }, (_, at) => event(1 + Math.floor(at / 3), at % 3));
  const visit = fc.record({ member: fc.nat(2), entries: fc.nat(4), taken: fc.nat(8) });
  await fc.assert(
    fc.asyncProperty(fc.array(visit), fc.integer({ min: 4, max: 30 }), async (visits, kept) => {
      const applied = [0, 0, 0];
      const heard: EventRecord[] = [];
      for (const { member, entries, taken } of visits) {
        const count = Math.min(30, (applied[member] ?? 0) + 3 * entries);
        applied[member] = count;
        const { replica } = replicaWith(history.slice(Math.max(0, count - kept), count));
        const eventsLostTo = history[count - kept - 1]?.index ?? 0;
        const since = heard.at(-1) ?? { index: 0, ordinal: Infinity };
        const { signal } = new AbortController();
        const its = { ...replica, state: { ...replica.state, eventsLostTo } };
        const stream = eventStream(its, { since, follow: false, filter: ALL }, signal);
        try {
          for (let at = 0; at < taken; at++) {
            const next = await stream.next();
            if (next.done === true) break;
            heard.push(next.value);
          }
        } catch {
          assert.ok(eventsLostTo >= since.index, "it is not told so in vain");
        }
      }
      assert.deepEqual(names(heard), names(history.slice(0, heard.length)));
    }),
  );
});

test("nothing is kept for a reader that has stopped reading", async () => {
  const { replica, emit } = replicaWith([event(1)]);
  const abort = new AbortController();
  const stream = eventStream(replica, { since: null, follow: true, filter: ALL }, abort.signal);
  await stream.next();
  const forgotten = new WeakRef(event(2, 0, { message: "x".repeat(1_000) }));
  emit(forgotten.deref() as EventRecord);
  (replica.state.events as EventRecord[]).splice(0, Infinity);

  await nextTurn();
  collectGarbage();

  assert.equal(forgotten.deref(), undefined);
  abort.abort();
  await stream.return(undefined);
});

test("leaving a stream stops listening", async () => {
  const { replica, listeners } = replicaWith([event(1)]);
  const { signal } = new AbortController();

  for await (const _ of eventStream(replica, { since: null, follow: true, filter: ALL }, signal)) break;

  assert.equal(listeners.size, 0);
});
