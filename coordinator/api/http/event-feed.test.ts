import assert from "node:assert/strict";
import { test } from "node:test";

import { ADMIN_GRANT } from "../../../common/auth/roles.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { AppliedEntry } from "../../replica/replica.js";
import type { EventRecord } from "../../state/model.js";
import { emptyState } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import type { Wish } from "./change-message.js";
import { EventFeed } from "./event-feed.js";
import type { FeedOptions, Reader } from "./event-feed.js";

const ALL = { ...ADMIN_GRANT, cluster: "", types: [] };

test("many readers hear all in order, whoever joins late too, and other work comes between", async () => {
  const { feed, clock, apply, join } = scene();
  const readers = Array.from({ length: 5_000 }, () => join(0));

  apply(1);
  await clock.advance(0);
  const afterOneTurn = readers.filter(({ heard }) => heard().length > 0).length;
  apply(2);
  const late = join(1);
  apply(3);
  await clock.advance(100);
  for (let turn = 0; turn < 40; turn++) await clock.settle();
  await clock.advance(100);
  for (let turn = 0; turn < 40; turn++) await clock.settle();

  assert.ok(afterOneTurn > 0 && afterOneTurn < readers.length, `${afterOneTurn} were written to at once`);
  for (const { heard } of readers) assert.deepEqual(heard(), [1, 2, 3]);
  assert.deepEqual(late.heard(), [2, 3]);
  feed.close();
});

test("a long past is told in turns, and nothing that happens meanwhile is lost or doubled", async () => {
  const { feed, clock, apply, join } = scene();
  const all = Array.from({ length: 1_001 }, (_, at) => at + 1);
  for (const index of all.slice(0, -1)) apply(index);

  const late = join(0);
  const atOnce = late.heard().length;
  apply(1_001);
  for (let turn = 0; turn < 4; turn++) await clock.advance(100);

  assert.ok(atOnce < 500, `${atOnce} were told at once`);
  assert.deepEqual(late.heard(), all);
  feed.close();
});

test("whoever knows more than this coordinator hears what follows as soon as that is known here", async () => {
  const { feed, clock, apply, join } = scene();
  const ahead = join(2);

  apply(1);
  apply(2);
  await clock.advance(0);
  assert.deepEqual(ahead.heard(), []);
  apply(3);
  await clock.advance(100);

  assert.deepEqual(ahead.heard(), [3]);
  feed.close();
});

test("readers who may see the same clusters share a status, and others hear nothing of them", async () => {
  const { feed, clock, join, asked } = scene();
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
  assert.deepEqual(asked.slice(-2), ["all", "web"]);
  feed.close();
});

function scene() {
  const clock = new VirtualClock();
  const state = emptyState();
  const listeners: ((applied: AppliedEntry) => void)[] = [];
  const replica = {
    state,
    onApplied: (callback: (applied: AppliedEntry) => void) => {
      listeners.push(callback);
      return () => undefined;
    },
    onReplaced: () => () => undefined,
  };
  const log = { leadership: () => ({ leaderId: "c1", term: 1 }) };
  const context = { clock, replica, log } as unknown as ControlContext;
  const asked: string[] = [];
  const status: FeedOptions["status"] = async (clusters) => {
    const name = clusters?.join() ?? "all";
    asked.push(name);
    return { headline: `for ${name}` };
  };
  const feed = new EventFeed({ context, status });
  return {
    feed,
    clock,
    asked,
    apply: (index: number): void => {
      const events: EventRecord[] = [
        { index, term: 1, ordinal: 0, type: "config", atMs: 0, cluster: "", addr: "", message: "", data: {} },
      ];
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
    join: (sinceIndex: number, wish: Wish = ALL) => {
      let text = "";
      const reader: Reader = {
        write: (chunk) => (text += chunk.toString()),
        writableLength: 0,
        destroy: () => assert.fail("nobody is slow"),
      };
      feed.add(reader, wish, { index: sinceIndex, ordinal: Infinity });
      return {
        text: () => text,
        heard: () => [...text.matchAll(/^id: (\d+)$/gm)].map(([, index]) => Number(index)),
      };
    },
  };
}
