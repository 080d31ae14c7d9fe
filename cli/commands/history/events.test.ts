import assert from "node:assert/strict";
import { test } from "node:test";

import { runDuckctl } from "../../../test/support/duckctl.js";
import { parseSince } from "./events.js";

const NOW_MS = Date.UTC(2026, 0, 31, 12, 0, 0);

test("parseSince() accepts an age, a time or an event id", () => {
  const read = (text: string) => parseSince(text, NOW_MS);

  assert.deepEqual(read("4711"), { index: 4711, ordinal: Infinity });
  assert.deepEqual(read("4711.2"), { index: 4711, ordinal: 2 });
  assert.deepEqual(read("1h"), { atMs: NOW_MS - 3_600_000 });
  assert.deepEqual(read("1h30m"), { atMs: NOW_MS - 5_400_000 });
  for (const text of ["2026-01-31T10:00:00Z", "2026-01-31T12:00:00+02:00", "2026-01-31 10:00"])
    assert.deepEqual(read(text), { atMs: NOW_MS - 7_200_000 }, text);
  assert.deepEqual(read("2026-01-31"), { atMs: NOW_MS - 43_200_000 });
});

test("an invalid --since is rejected with the expected formats, before a coordinator is contacted", async () => {
  const since = (text: string) => runDuckctl(["-s", "127.0.0.1:1", "events", "--since", text]);

  for (const [text, expected] of [
    ["yesterday", /'yesterday' is invalid. expected an age \(1h, .*2026-.*an event ID/],
    ["2026-02-31T25:00:00Z", /not a valid date or time/],
    ["2999-01-01", /that time is \w+ in the future/],
    ["-1h", /expected an age|in the future/],
  ] as const) {
    const { code, err } = await since(text);
    assert.equal(code, 2, text);
    assert.match(err, expected);
  }
});
