import assert from "node:assert/strict";
import { test } from "node:test";

import { Listeners } from "../../../../common/async/listeners.js";
import { ADMIN_GRANT } from "../../../../common/auth/roles.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import type { AppliedEntry } from "../../../replica/replica.js";
import type { EventRecord } from "../../../state/model.js";
import { emptyState } from "../../../state/state.js";
import type { ControlContext } from "../../context.js";
import type { EventSubscription } from "./change-message.js";
import { EventFeed } from "./event-feed.js";
import type { EventFeedOptions, EventSubscriber } from "./event-feed.js";

const ALL = { ...ADMIN_GRANT, cluster: "", types: [] };

test("all subscribers, late ones too, get every change in order, and the broadcast yields to other work", async () => {
  const { feed, clock, apply, join } = setUp();
  const subscribers = Array.from({ length: 5_000 }, () => join(0));

  apply(1);
  await clock.advance(0);
  const afterOneTurn = subscribers.filter(({ received }) => received().length > 0).length;
  apply(2);
  const late = join(1);
  apply(3);
  await clock.advance(100);
  for (let turn = 0; turn < 40; turn++) await clock.settle();
  await clock.advance(100);
  for (let turn = 0; turn < 40; turn++) await clock.settle();

  assert.ok(
    afterOneTurn > 0 && afterOneTurn < subscribers.length,
    `${afterOneTurn} were written to in one turn`,
  );
  for (const { received } of subscribers) assert.deepEqual(received(), [1, 2, 3]);
  assert.deepEqual(late.received(), [2, 3]);
  feed.close();
});

test("a long history is replayed in batches, and no concurrent change is lost or duplicated", async () => {
  const { feed, clock, apply, join } = setUp();
  const all = Array.from({ length: 1_001 }, (_, at) => at + 1);
  for (const index of all.slice(0, -1)) apply(index);

  const late = join(0);
  const firstBatchSize = late.received().length;
  apply(1_001);
  for (let turn = 0; turn < 4; turn++) await clock.advance(100);

  assert.ok(firstBatchSize < 500, `${firstBatchSize} were sent in the first batch`);
  assert.deepEqual(late.received(), all);
  feed.close();
});

test("a subscriber that is ahead of this coordinator gets the next change once it is applied here", async () => {
  const { feed, clock, apply, join } = setUp();
  const ahead = join(2);

  apply(1);
  apply(2);
  await clock.advance(0);
  assert.deepEqual(ahead.received(), []);
  apply(3);
  await clock.advance(100);

  assert.deepEqual(ahead.received(), [3]);
  feed.close();
});

test("subscribers that may see the same clusters share a status that omits other clusters", async () => {
  const { feed, clock, join, statusRequests } = setUp();
  const [all, web, viewer] = [
    join(0),
    join(0, { ...ALL, clusters: ["web"] }),
    join(0, { ...ALL, clusters: ["web"], role: "viewer" }),
  ];

  await clock.advance(1_000);

  assert.match(all.text(), /"headline":"for all"/);
  for (const { text } of [web, viewer]) {
    assert.match(text(), /"headline":"for web"/);
    assert.doesNotMatch(text(), /for all/);
  }
  assert.deepEqual(statusRequests.slice(-2), ["all", "web"]);
  feed.close();
});

test("a change soon after a status refresh gets its own status, without waiting for the next heartbeat", async () => {
  const { feed, clock, apply, join } = setUp();
  const { text } = join(0);
  await clock.advance(100);

  apply(1);
  await clock.advance(300);

  assert.match(text(), /"configRevision":1\b/);
  feed.close();
});

test("the events that arrive in a snapshot are sent once and in order", async () => {
  const { feed, clock, apply, install, join } = setUp();
  const [live, ahead] = [join(0), join(3)];
  apply(1);
  apply(2);

  install(2, 4);
  install(5, 5);
  apply(6);
  await clock.advance(100);

  assert.deepEqual(live.received(), [1, 2, 3, 4, 5, 6]);
  assert.deepEqual(ahead.received(), [4, 5, 6]);
  feed.close();
});

test("a subscriber is disconnected if a snapshot lacks events that it has not received", async (t) => {
  const { feed, clock, install, join } = setUp();
  const streams = [join(0), join(3), join(4)];
  const destroys = streams.map(({ subscriber }) => t.mock.method(subscriber, "destroy", () => undefined));

  install(5, 6);
  await clock.advance(100);

  assert.deepEqual(
    streams.map(({ received }) => received()),
    [[], [], [5, 6]],
  );
  assert.deepEqual(
    destroys.map(({ mock }) => mock.callCount()),
    [1, 1, 0],
  );
  feed.close();
});

function eventAt(index: number): EventRecord {
  return {
    index,
    term: 1,
    ordinal: 0,
    type: "config",
    atMs: 0,
    cluster: "",
    addr: "",
    message: "",
    data: {},
  };
}

function setUp() {
  const clock = new VirtualClock();
  const state = emptyState();
  const listeners: ((applied: AppliedEntry) => void)[] = [];
  const replaced = new Listeners();
  const replica = {
    state,
    onApplied: (callback: (applied: AppliedEntry) => void) => {
      listeners.push(callback);
      return () => undefined;
    },
    onReplaced: replaced.add,
  };
  const log = { leadership: () => ({ leaderId: "c1", term: 1 }) };
  const context = { clock, replica, log, secrets: { mask: String } } as unknown as ControlContext;
  const statusRequests: string[] = [];
  const status: EventFeedOptions["status"] = async (clusters) => {
    const name = clusters?.join() ?? "all";
    statusRequests.push(name);
    return { headline: `for ${name}`, configRevision: BigInt(state.index) };
  };
  const feed = new EventFeed({ context, status });
  return {
    feed,
    clock,
    statusRequests,
    /** Installs a snapshot that has one event for each log index from `first` to `last`. */
    install: (first: number, last: number): void => {
      const events = Array.from({ length: last - first + 1 }, (_, at) => eventAt(first + at));
      Object.assign(state, { index: last, events, eventsLostTo: first - 1 });
      replaced.notify();
    },
    apply: (index: number): void => {
      const events = [eventAt(index)];
      state.index = index;
      state.events.push(...events);
      const applied = {
        position: { term: 1, index },
        command: null,
        result: { isAccepted: true },
        events,
      } as const;
      for (const listener of listeners) listener(applied);
    },
    join: (sinceIndex: number, subscription: EventSubscription = ALL) => {
      let text = "";
      const subscriber: EventSubscriber = {
        write: (chunk) => (text += chunk.toString()),
        writableLength: 0,
        destroy: () => assert.fail("no subscriber is slow"),
      };
      feed.add(subscriber, subscription, { index: sinceIndex, ordinal: Infinity });
      return {
        subscriber,
        text: () => text,
        received: () => [...text.matchAll(/^id: (\d+)$/gm)].map(([, index]) => Number(index)),
      };
    },
  };
}
