import assert from "node:assert/strict";
import { test } from "node:test";
import { ADMIN_GRANT, GUEST_GRANT } from "../../../common/auth/roles.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { CallerRateLimiter } from "./rate-limiter.js";

const guestAt = (from: string) => ({ ...GUEST_GRANT, name: "guest", from });
const aliceAt = (from: string) => ({ ...ADMIN_GRANT, name: 'client "alice"', from });
const RATE_LIMITED = { code: "OVERLOADED" };

test("a caller is rate limited across all its ports, without affecting other callers", async () => {
  const clock = new VirtualClock();
  const limiter = new CallerRateLimiter(clock);

  for (let port = 1; port <= 5_000; port++) limiter.chargeRequest(aliceAt(`10.0.0.1:${port}`));

  assert.throws(() => limiter.chargeRequest(aliceAt("10.0.0.1:9999")), RATE_LIMITED);
  limiter.chargeRequest(aliceAt("10.0.0.2:1"));
  limiter.chargeRequest(guestAt("10.0.0.1:1"));
  for (let count = 0; count < 9_000; count++)
    limiter.chargeRequest({ ...ADMIN_GRANT, name: 'user "root"', from: "" });
  await clock.advance(1_000);
  limiter.chargeRequest(aliceAt("10.0.0.1:9999"));
});

test("a guest's burst limit is a tenth of an authenticated caller's", () => {
  const limiter = new CallerRateLimiter(new VirtualClock());
  const guest = guestAt("127.0.0.1:1");

  for (let count = 0; count < 500; count++) limiter.chargeRequest(guest);
  assert.throws(() => limiter.chargeRequest(guest), RATE_LIMITED);
});

test("long-lived streams leave capacity for ordinary responses", () => {
  const limiter = new CallerRateLimiter(new VirtualClock());
  const guest = guestAt("127.0.0.1:1");

  for (let count = 0; count < 150; count++) limiter.openStream(guest);
  assert.throws(() => limiter.openStream(guest), RATE_LIMITED);

  for (let count = 0; count < 50; count++) limiter.openResponse(guest);
  assert.throws(() => limiter.openResponse(guest), RATE_LIMITED);
});

test("response bytes and open streams are limited too", async () => {
  const clock = new VirtualClock();
  const limiter = new CallerRateLimiter(clock);
  const alice = aliceAt("10.0.0.1:1");

  const closers = Array.from({ length: 1_500 }, () => limiter.openStream(alice));
  assert.throws(() => limiter.openStream(alice), RATE_LIMITED);
  closers[0]?.();
  closers[0]?.();
  limiter.openStream(alice);
  assert.throws(() => limiter.openStream(alice), RATE_LIMITED);

  limiter.chargeBytes(alice, 300 * 1024 * 1024);
  assert.throws(() => limiter.chargeRequest(alice), RATE_LIMITED);
  await clock.advance(10_000);
  limiter.chargeRequest(alice);
});
