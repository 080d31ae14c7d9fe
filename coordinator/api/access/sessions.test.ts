import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { AccessTokenRecord } from "../../state/access/model.js";
import { Sessions } from "./sessions.js";
import { callerOfToken, idOfHash } from "./tokens.js";

const ALICE = { name: 'client "alice"', role: "operator", clusters: ["web"] } as const;
const DAY_MS = 86_400_000;

test("a sign-in code works once, within a minute, and carries the grant of its requester", async () => {
  const { sessions, clock } = setUp();
  const code = sessions.createCode(ALICE);
  const late = sessions.createCode(ALICE);

  const { name, role, clusters } = sessions.begin(code);

  assert.deepEqual({ name, role, clusters }, ALICE);
  assert.throws(() => sessions.begin(code), { code: "UNAUTHENTICATED" });
  await clock.advance(60_001);
  assert.throws(() => sessions.begin(late), { code: "UNAUTHENTICATED" });
});

test("every coordinator accepts a session until it expires or is revoked", async () => {
  const { sessions, clock, state } = setUp();
  const other = new Sessions({ state, clock, installationId: () => "t1" });
  const claims = sessions.begin(sessions.createCode(ALICE));
  const cookie = sessions.encodeCookie(claims);

  assert.deepEqual(other.decodeCookie(cookie), claims);
  state.revokedSessions.set(claims.id, { untilMs: Number.MAX_SAFE_INTEGER });
  assert.equal(other.decodeCookie(cookie), null);
  state.revokedSessions.clear();
  await clock.advance(DAY_MS / 2 + 1);
  assert.equal(other.decodeCookie(cookie), null);
});

test("a session created before the shared secret existed stays valid afterwards", () => {
  const { sessions, state } = setUp("");
  const claims = sessions.begin(sessions.createCode(ALICE));
  const cookie = sessions.encodeCookie(claims);

  state.joinSecret = "secret";

  assert.deepEqual(sessions.decodeCookie(cookie), claims);
});

test("a forged or modified cookie is rejected", () => {
  const { sessions } = setUp();
  const cookie = sessions.encodeCookie(sessions.begin(sessions.createCode(ALICE)));
  const [text = "", signature = ""] = cookie.split(".");
  const claims = JSON.parse(Buffer.from(text, "base64url").toString()) as object;
  const forged = Buffer.from(JSON.stringify({ ...claims, role: "admin" })).toString("base64url");

  for (const bad of [`${forged}.${signature}`, text, `${text}.`, "", ".", `${cookie}AAAA`])
    assert.equal(sessions.decodeCookie(bad), null, bad);
  assert.equal(setUp("another").sessions.decodeCookie(cookie), null);
});

test("a session ends with its access token, also if it was created with a code requested by that token", () => {
  const { sessions, state, clock } = setUp();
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

  const claims = sessions.begin(token);
  const cookie = sessions.encodeCookie(claims);

  assert.equal(claims.untilMs, clock.wallMs() + 30 * DAY_MS);
  assert.equal(sessions.decodeCookie(cookie)?.role, "viewer");
  const code = sessions.createCode(callerOfToken(record));
  const another = sessions.encodeCookie(sessions.begin(code));
  assert.equal(sessions.decodeCookie(another)?.role, "viewer");
  state.accessTokens.set(record.id, { ...record, revokedAtMs: 1 });
  assert.equal(sessions.decodeCookie(cookie), null);
  assert.equal(sessions.decodeCookie(another), null);
  assert.throws(() => sessions.begin(token), { message: /was revoked/ });
});

function setUp(joinSecret = "secret") {
  const clock = new VirtualClock();
  const state = {
    joinSecret,
    accessTokens: new Map<string, AccessTokenRecord>(),
    revokedSessions: new Map<string, { readonly untilMs: number }>(),
  };
  return { clock, state, sessions: new Sessions({ state, clock, installationId: () => "t1" }) };
}
