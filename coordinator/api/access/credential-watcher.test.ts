import assert from "node:assert/strict";
import { test } from "node:test";
import type { Caller } from "../../../common/auth/roles.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { AppliedEntry, Replica } from "../../replica/replica.js";
import type { AccessTokenRecord } from "../../state/access/model.js";
import { emptyState } from "../../state/state.js";
import { CredentialWatcher } from "./credential-watcher.js";

const DAY_MS = 86_400_000;
const PHONE = { name: 'token "phone"', role: "viewer", clusters: null, from: "10.0.0.1:1" } as const;

test("a stream ends when its own token or session expires", async () => {
  const { watcher, state, clock, openStreams, watch } = setUp();
  const untilMs = clock.wallMs() + 40 * DAY_MS;
  state.accessTokens.set("t1", token("t1", untilMs));
  watch("token", { ...PHONE, tokenId: "t1" });
  watch("short session", { ...PHONE, session: { id: "session-1", untilMs: clock.wallMs() + 5_000 } });
  watch("root", { ...PHONE, name: 'user "root"', from: "" });
  const stopWatching = watch("left", { ...PHONE, tokenId: "t1" });
  stopWatching();

  await clock.advance(4_000);
  assert.deepEqual(openStreams(), ["token", "short session", "root", "left"]);
  await clock.advance(2_000);
  assert.deepEqual(openStreams(), ["token", "root", "left"]);
  clock.stall(40 * DAY_MS);
  await clock.advance(1_000);
  assert.deepEqual(openStreams(), ["root", "left"]);
  watcher.close();
});

test("a stream ends immediately when its token or session is revoked", () => {
  const { watcher, state, clock, openStreams, watch, revoke } = setUp();
  const untilMs = clock.wallMs() + DAY_MS;
  for (const id of ["t1", "t2"]) state.accessTokens.set(id, token(id, untilMs));
  watch("token", { ...PHONE, tokenId: "t1" });
  watch("its session", { ...PHONE, tokenId: "t1", session: { id: "session-1", untilMs } });
  watch("another", { ...PHONE, tokenId: "t2", session: { id: "session-2", untilMs } });

  state.accessTokens.set("t1", { ...token("t1", untilMs), revokedAtMs: 1 });
  revoke("t1");
  assert.deepEqual(openStreams(), ["another"]);
  state.revokedSessions.set("session-2", { untilMs });
  revoke("session-2");
  assert.deepEqual(openStreams(), []);
  watcher.close();
});

function token(id: string, expiresAtMs: number): AccessTokenRecord {
  const grant = { role: "viewer", clusters: null } as const;
  return { id, name: "phone", hash: "", by: "", madeAtMs: 0, revokedAtMs: null, expiresAtMs, ...grant };
}

function setUp() {
  const clock = new VirtualClock();
  const state = emptyState();
  const listeners = new Set<(applied: AppliedEntry) => void>();
  const replica: Pick<Replica, "state" | "onApplied"> = {
    state,
    onApplied: (callback) => {
      listeners.add(callback);
      return () => void listeners.delete(callback);
    },
  };
  const watcher = new CredentialWatcher({ replica, clock });
  const open = new Set<string>();
  return {
    watcher,
    state,
    clock,
    openStreams: () => [...open],
    watch: (name: string, who: Caller) => {
      open.add(name);
      return watcher.watch(who, () => open.delete(name));
    },
    revoke: (id: string) => {
      const command = { type: "revokeAccess", id } as const;
      const applied = {
        position: { term: 1, index: 1 },
        command,
        result: { isAccepted: true },
        events: [],
      } as const;
      for (const listener of listeners) listener(applied);
    },
  };
}
