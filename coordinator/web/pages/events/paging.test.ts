import assert from "node:assert/strict";
import { test } from "node:test";

import type { Event } from "../../live/model.js";
import { PAGE_SIZE, SEARCH_SIZE, pageOf, requestSize } from "./paging.js";

const eventsOf = (count: number, messageAt: (at: number) => string): Event[] =>
  Array.from(
    { length: count },
    (_, at) => ({ id: `${count - at}.0`, type: "config", data: { message: messageAt(at) } }) as Event,
  );

function readAllPages(events: readonly Event[], text: string): readonly (readonly Event[])[] {
  const { rows, covered, hasOlder } = pageOf(events.slice(0, requestSize(text)), text);
  return hasOlder ? [rows, ...readAllPages(events.slice(covered.length), text)] : [rows];
}

test("the pages hold every matching event once, however rare the matches are", () => {
  for (const every of [1, 3, 10, 700]) {
    const events = eventsOf(1_500, (at) => (at % every === 0 ? "Disk full" : "other"));

    const pages = readAllPages(events, "disk FULL");

    assert.deepEqual(
      pages.flat(),
      events.filter((_, at) => at % every === 0),
    );
    assert.ok(pages.every((rows) => rows.length <= PAGE_SIZE));
  }
});

test("a full last page offers no older page", () => {
  const events = eventsOf(2 * PAGE_SIZE, () => "");

  assert.deepEqual(
    readAllPages(events, "").map((rows) => rows.length),
    [PAGE_SIZE, PAGE_SIZE],
  );
});

test("a search without matches reports how far it went", () => {
  const { rows, covered, hasOlder } = pageOf(
    eventsOf(requestSize("x"), () => ""),
    "x",
  );

  assert.deepEqual([rows.length, covered.length, hasOlder], [0, SEARCH_SIZE, true]);
});
