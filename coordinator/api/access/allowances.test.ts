import assert from "node:assert/strict";
import { test } from "node:test";
import { ADMIN_GRANT, GUEST_GRANT } from "../../../common/auth/roles.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { Allowances } from "./allowances.js";

const guestAt = (from: string) => ({ ...GUEST_GRANT, name: "guest", from });
const aliceAt = (from: string) => ({ ...ADMIN_GRANT, name: 'client "alice"', from });
const TOO_MUCH = { code: "OVERLOADED" };

test("whoever asks too often waits, whatever port it comes from, and nobody else does", async () => {
  const clock = new VirtualClock();
  const allowances = new Allowances(clock);

  for (let port = 1; port <= 5_000; port++) allowances.request(aliceAt(`10.0.0.1:${port}`));

  assert.throws(() => allowances.request(aliceAt("10.0.0.1:9999")), TOO_MUCH);
  allowances.request(aliceAt("10.0.0.2:1"));
  allowances.request(guestAt("10.0.0.1:1"));
  for (let count = 0; count < 9_000; count++)
    allowances.request({ ...ADMIN_GRANT, name: 'user "root"', from: "" });
  await clock.advance(1_000);
  allowances.request(aliceAt("10.0.0.1:9999"));
});

test("guests, of whom nobody knows who they are, may a tenth of that", () => {
  const allowances = new Allowances(new VirtualClock());
  const guest = guestAt("127.0.0.1:1");

  for (let count = 0; count < 500; count++) allowances.request(guest);
  assert.throws(() => allowances.request(guest), TOO_MUCH);
});

test("streams that nobody ends leave room for other answers", () => {
  const allowances = new Allowances(new VirtualClock());
  const guest = guestAt("127.0.0.1:1");

  for (let count = 0; count < 150; count++) allowances.stream(guest);
  assert.throws(() => allowances.stream(guest), TOO_MUCH);

  for (let count = 0; count < 50; count++) allowances.answer(guest);
  assert.throws(() => allowances.answer(guest), TOO_MUCH);
});

test("large answers and open streams count as well", async () => {
  const clock = new VirtualClock();
  const allowances = new Allowances(clock);
  const alice = aliceAt("10.0.0.1:1");

  const ends = Array.from({ length: 1_500 }, () => allowances.stream(alice));
  assert.throws(() => allowances.stream(alice), TOO_MUCH);
  ends[0]?.();
  ends[0]?.();
  allowances.stream(alice);
  assert.throws(() => allowances.stream(alice), TOO_MUCH);

  allowances.sent(alice, 300 * 1024 * 1024);
  assert.throws(() => allowances.request(alice), TOO_MUCH);
  await clock.advance(10_000);
  allowances.request(alice);
});
