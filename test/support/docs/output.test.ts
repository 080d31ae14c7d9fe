import assert from "node:assert/strict";
import { test } from "node:test";

import { mismatch } from "./output.js";

test("values that vary between runs are ignored, but other differences are not", () => {
  const page = ["web/127.0.0.1:8081 is down since 4s: process exited", "  cut 12 (term 1)"];

  assert.equal(
    mismatch(page, "web/127.0.0.1:8081 is down since 1m3s: process exited\n cut 9 (term 44)\n"),
    null,
  );
  assert.notEqual(
    mismatch(page, "web/127.0.0.1:8082 is down since 4s: process exited\n cut 12 (term 1)\n"),
    null,
  );
  assert.notEqual(mismatch(page, "web/127.0.0.1:8081 is down since 4s: process exited\n"), null);
});

test("`...` matches any number of lines, and `…` matches text within a line", () => {
  assert.equal(mismatch(["a", "...", "z"], "a\nz\n"), null);
  assert.equal(mismatch(["a", "...", "z"], "a\nb\nc\nz\n"), null);
  assert.notEqual(mismatch(["a", "...", "z"], "a\nb\n"), null);
  assert.notEqual(mismatch(["a"], "a\nb\n"), null);
  assert.equal(mismatch(["error: … refused"], "error: connection refused\n"), null);
  assert.notEqual(mismatch(["error: … refused"], "error:\nrefused\n"), null);
});

test("table padding and the values of hashes are ignored", () => {
  assert.equal(mismatch(["edge  0123abcd4567  local"], "edge   fedcba987654   local\n"), null);
  assert.notEqual(mismatch(["edge  0123abcd4567  local"], "edge   -   local\n"), null);
});

test("output matches although more than a minute has passed", () => {
  assert.equal(mismatch(["resolved after 4 s"], "resolved after 1 min 4 s\n"), null);
  assert.equal(mismatch(["All are healthy."], "All are healthy. Nothing has changed for 1 min.\n"), null);
});
