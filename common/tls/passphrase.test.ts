import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { fc } from "../../test/support/properties.js";
import { FailureLimiter } from "../auth/failure-limiter.js";
import type { PassphraseHandshake } from "./passphrase.js";
import {
  Challenges,
  NONCE_BYTES,
  verifyProof,
  passphraseKey,
  computeProof,
  GUESS_LIMITS,
} from "./passphrase.js";

const handshake: PassphraseHandshake = {
  joiner: { role: "member", name: "c2", cluster: "prod" },
  nonce: Buffer.alloc(NONCE_BYTES, 1),
  joinerNonce: Buffer.alloc(NONCE_BYTES, 2),
  serverFingerprint: "ab".repeat(32),
  subject: "join",
};
const key = Buffer.alloc(32, 7);

test("the key depends on the installation, but not on the passphrase's Unicode normalization", async () => {
  const [one, again, other] = await Promise.all([
    passphraseKey("d\u00fcck passphrase of the tier", "prod"),
    passphraseKey("du\u0308ck passphrase of the tier", "prod"),
    passphraseKey("d\u00fcck passphrase of the tier", "test"),
  ]);

  assert.deepEqual(one, again);
  assert.notDeepEqual(one, other);
  await assert.rejects(passphraseKey("quack", "prod"), {
    code: "CONFIG_INVALID",
    message: "Cannot use the passphrase: it has 5 characters, expected at least 16",
  });
});

test("each side accepts the other's proof, but not its own", () => {
  const [joiner, coordinator] = [
    computeProof(key, "joiner", handshake),
    computeProof(key, "coordinator", handshake),
  ];

  assert.ok(verifyProof(key, "joiner", handshake, joiner));
  assert.ok(verifyProof(key, "coordinator", handshake, coordinator));
  assert.ok(!verifyProof(key, "coordinator", handshake, joiner));
  assert.ok(!verifyProof(Buffer.alloc(32, 8), "joiner", handshake, joiner));
  assert.ok(!verifyProof(key, "joiner", handshake, joiner.subarray(1)));
  assert.ok(!verifyProof(key, "joiner", handshake, Buffer.alloc(0)));
});

test("a proof is valid only for its nonces, joiner, subject and coordinator certificate", () => {
  const proof = computeProof(key, "joiner", handshake);
  const { joiner } = handshake;
  const others: readonly PassphraseHandshake[] = [
    { ...handshake, serverFingerprint: "cd".repeat(32) },
    { ...handshake, subject: "join as another" },
    { ...handshake, nonce: Buffer.alloc(NONCE_BYTES, 3) },
    { ...handshake, joinerNonce: Buffer.alloc(NONCE_BYTES, 3) },
    { ...handshake, joiner: { ...joiner, name: "c3" } },
    { ...handshake, joiner: { ...joiner, role: "agent" } },
    { ...handshake, joiner: { ...joiner, cluster: "test" } },
  ];

  for (const other of others) assert.ok(!verifyProof(key, "joiner", other, proof), JSON.stringify(other));
});

test("nonces of the wrong length are refused, even if both sides agree on them", () => {
  const short = { ...handshake, joinerNonce: Buffer.alloc(0) };

  assert.ok(!verifyProof(key, "joiner", short, computeProof(key, "joiner", short)));
});

test("handshakes whose fields concatenate to the same text have different proofs", () => {
  const text = fc.string({ maxLength: 6 });
  fc.assert(
    fc.property(text, text, text, text, (nameOne, printOne, nameTwo, printTwo) => {
      fc.pre(nameOne !== nameTwo || printOne !== printTwo);
      const of = (name: string, serverFingerprint: string) =>
        computeProof(key, "joiner", {
          ...handshake,
          joiner: { ...handshake.joiner, name },
          serverFingerprint,
        }).toString("hex");
      assert.notEqual(of(nameOne, printOne), of(nameTwo, printTwo));
    }),
  );
});

test("a challenge can be used once, and only before it expires", () => {
  const challenges = new Challenges(randomBytes);
  const [spent, late, good] = [challenges.make(0), challenges.make(0), challenges.make(20_000)];

  assert.ok(challenges.spend(spent, 1_000));
  assert.ok(!challenges.spend(spent, 1_000));
  assert.ok(!challenges.spend(late, 31_000));
  assert.ok(challenges.spend(good, 31_000));
  assert.ok(!challenges.spend(Buffer.alloc(NONCE_BYTES), 31_000));
});

test("the oldest challenge is evicted when there are too many", () => {
  const challenges = new Challenges(randomBytes);
  const first = challenges.make(0);
  const others = Array.from({ length: 1_000 }, () => challenges.make(1));

  assert.ok(!challenges.spend(first, 2));
  assert.ok(others.every((nonce) => challenges.spend(nonce, 2)));
});

test("wrong proofs are limited to five per source and sixty in total per minute", () => {
  const limiter = new FailureLimiter(GUESS_LIMITS);
  for (let at = 0; at < 5; at++) {
    assert.equal(limiter.waitMs("c4", at * 1_000), 0);
    limiter.add("c4", at * 1_000);
  }

  assert.equal(limiter.waitMs("c4", 10_000), 50_000);
  assert.equal(limiter.waitMs("c5", 10_000), 0);
  assert.equal(limiter.waitMs("c4", 60_000), 0);
  for (let at = 0; at < 60; at++) limiter.add(`someone else ${at}`, 70_000);
  assert.equal(limiter.waitMs("c5", 70_001), 59_999);
});
