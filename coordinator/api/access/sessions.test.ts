import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { AccessTokenRecord } from "../../state/model.js";
import { Sessions } from "./sessions.js";
import { callerOfToken, idOfHash } from "./tokens.js";

const ALICE = { name: 'client "alice"', role: "operator", clusters: ["web"] } as const;
const DAY_MS = 86_400_000;

test("a code lets one browser in, once and within a minute, as who asked for it", async () => {
  const { sessions, clock } = tier();
  const code = sessions.createCode(ALICE);
  const late = sessions.createCode(ALICE);

  const { name, role, clusters } = sessions.begin(code);

  assert.deepEqual({ name, role, clusters }, ALICE);
  assert.throws(() => sessions.begin(code), { code: "UNAUTHENTICATED" });
  await clock.advance(60_001);
  assert.throws(() => sessions.begin(late), { code: "UNAUTHENTICATED" });
});

test("every coordinator takes a session, until it ends or is revoked", async () => {
  const { sessions, clock, state } = tier();
  const other = new Sessions({ state, clock });
  const words = sessions.begin(sessions.createCode(ALICE));
  const cookie = sessions.encodeCookie(words);

  assert.deepEqual(other.decodeCookie(cookie), words);
  state.revokedSessions.set(words.id, { untilMs: Number.MAX_SAFE_INTEGER });
  assert.equal(other.decodeCookie(cookie), null);
  state.revokedSessions.clear();
  await clock.advance(DAY_MS / 2 + 1);
  assert.equal(other.decodeCookie(cookie), null);
});

test("a session that began before the tier had a secret goes on once it has one", () => {
  const { sessions, state } = tier("");
  const words = sessions.begin(sessions.createCode(ALICE));
  const cookie = sessions.encodeCookie(words);

  state.joinSecret = "secret";

  assert.deepEqual(sessions.decodeCookie(cookie), words);
});

test("nobody writes a cookie, or changes one", () => {
  const { sessions } = tier();
  const cookie = sessions.encodeCookie(sessions.begin(sessions.createCode(ALICE)));
  const [text = "", signature = ""] = cookie.split(".");
  const words = JSON.parse(Buffer.from(text, "base64url").toString()) as object;
  const forged = Buffer.from(JSON.stringify({ ...words, role: "admin" })).toString("base64url");

  for (const bad of [`${forged}.${signature}`, text, `${text}.`, "", ".", `${cookie}AAAA`])
    assert.equal(sessions.decodeCookie(bad), null, bad);
  assert.equal(tier("another").sessions.decodeCookie(cookie), null);
});

test("a session that was begun with a token, or with a code for its holder, ends with it", () => {
  const { sessions, state, clock } = tier();
  const token = "duck_x";
  const hash = createHash("sha256").update(token).digest("hex");
  const record: AccessTokenRecord = {
    id: idOfHash(hash),
    name: "phone",
    hash,
    role: "viewer",
    clusters: null,
    by: "",
    madeAtMs: 0,
    expiresAtMs: clock.wallMs() + 90 * DAY_MS,
    revokedAtMs: null,
  };
  state.accessTokens.set(record.id, record);

  const words = sessions.begin(token);
  const cookie = sessions.encodeCookie(words);

  assert.equal(words.untilMs, clock.wallMs() + 30 * DAY_MS);
  assert.equal(sessions.decodeCookie(cookie)?.role, "viewer");
  const code = sessions.createCode(callerOfToken(record));
  const another = sessions.encodeCookie(sessions.begin(code));
  assert.equal(sessions.decodeCookie(another)?.role, "viewer");
  state.accessTokens.set(record.id, { ...record, revokedAtMs: 1 });
  assert.equal(sessions.decodeCookie(cookie), null);
  assert.equal(sessions.decodeCookie(another), null);
  assert.throws(() => sessions.begin(token), { message: /was revoked/ });
});

function tier(joinSecret = "secret") {
  const clock = new VirtualClock();
  const state = {
    clusterId: "t1",
    joinSecret,
    accessTokens: new Map<string, AccessTokenRecord>(),
    revokedSessions: new Map<string, { readonly untilMs: number }>(),
  };
  return { clock, state, sessions: new Sessions({ state, clock }) };
}
