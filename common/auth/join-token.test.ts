import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeJoinToken, verifyJoinToken, signJoinToken } from "./join-token.js";

const TOKEN = { id: "t1", coordinatorId: "c4", clusterId: "k1", authority: "ab", expiresAtMs: 10_000 };

test("a join token is shell-safe, can be decoded without the secret, and is valid only with its secret until it expires", () => {
  const text = signJoinToken(TOKEN, "secret");

  assert.match(text, /^[\w.-]+$/);
  assert.deepEqual(decodeJoinToken(`${text}\n`), TOKEN);
  assert.deepEqual(verifyJoinToken(`${text}\n`, "secret", 9_999), TOKEN);
  assert.throws(() => verifyJoinToken(text, "another", 0), {
    code: "NOT_ADMITTED",
    message: /not issued by/,
  });
  assert.throws(() => verifyJoinToken(text, "", 0), { code: "NOT_ADMITTED" });
  assert.throws(() => verifyJoinToken(text, "secret", 10_000), { message: /expired at 1970-01-01T00:00:10/ });
});

test("a token that was changed anywhere is refused", () => {
  const text = signJoinToken(TOKEN, "secret");
  const forged = signJoinToken({ ...TOKEN, coordinatorId: "c5" }, "guess");

  assert.throws(() => verifyJoinToken(forged, "secret", 0), { code: "NOT_ADMITTED" });
  const spliced = [...forged.split(".").slice(0, 2), text.split(".")[2]].join(".");
  assert.throws(() => verifyJoinToken(spliced, "secret", 0), { code: "NOT_ADMITTED" });
  for (const broken of ["", "x", "duckjoin1", "duckjoin1.e30.x", text.slice(1), `${text}.x`]) {
    assert.throws(() => verifyJoinToken(broken, "secret", 0), { code: "INVALID_ARGUMENT" }, broken);
  }
});
