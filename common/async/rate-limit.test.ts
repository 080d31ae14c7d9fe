import assert from "node:assert/strict";
import { test } from "node:test";
import { TokenBucket } from "./rate-limit.js";

const LIMIT = { perSecond: 10, burst: 3 };

function takeAll(bucket: TokenBucket, nowMs: number): number {
  let taken = 0;
  while (bucket.take(nowMs)) taken++;
  return taken;
}

test("the bucket starts full, refills at its rate and never holds more than a burst", () => {
  const bucket = new TokenBucket(LIMIT);

  const taken = [0, 50, 100, 300, 60_000].map((nowMs) => takeAll(bucket, nowMs));

  assert.deepEqual(taken, [3, 0, 1, 2, 3]);
});

test("reservations beyond the burst wait in order, and one that would wait too long is refused", () => {
  const bucket = new TokenBucket(LIMIT);

  const waits = Array.from({ length: 8 }, () => bucket.reserve(1_000, 400));

  assert.deepEqual(waits, [0, 0, 0, 100, 200, 300, 400, null]);
  assert.equal(bucket.reserve(1_500, 400), 0);
  assert.equal(bucket.reserve(60_000, 400), 0);
});

test("a charge may overdraw the bucket, and the refill pays the debt first", () => {
  const bucket = new TokenBucket(LIMIT);

  bucket.charge(0, 13);

  assert.equal(bucket.available(0), -10);
  assert.equal(bucket.take(1_000), false);
  assert.equal(bucket.take(1_100), true);
});

test("a new limit keeps the tokens, up to the new burst", () => {
  const bucket = new TokenBucket(LIMIT);
  bucket.take(0);

  bucket.limit = { perSecond: 1, burst: 10 };
  assert.equal(bucket.available(1_000), 3);
  bucket.limit = { perSecond: 1, burst: 1 };
  assert.equal(bucket.available(1_000), 1);
});
