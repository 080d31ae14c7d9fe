import assert from "node:assert/strict";
import { test } from "node:test";
import { LogTail } from "./log-tail.js";

test("a reader gets the buffered lines, then new ones, until it aborts", async () => {
  const tail = new LogTail();
  const stop = new AbortController();
  tail.add("old\n");
  const reader = tail.read(stop.signal);
  assert.equal((await reader.next()).value, "old");

  const waiting = reader.next();
  tail.add("new");
  assert.equal((await waiting).value, "new");

  const last = reader.next();
  stop.abort();
  assert.equal((await last).done, true);
});

test("a reader may fall 1,000 lines behind, and is closed beyond that", async () => {
  const tail = new LogTail();
  tail.add("first");
  const reader = tail.read(new AbortController().signal);
  await reader.next();

  for (let line = 0; line < 1_000; line++) tail.add(String(line));
  assert.equal((await reader.next()).value, "0");

  tail.add("1000");
  tail.add("1001");
  assert.equal((await reader.next()).done, true);
});
