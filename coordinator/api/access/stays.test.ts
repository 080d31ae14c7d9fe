import assert from "node:assert/strict";
import { test } from "node:test";
import type { Caller } from "../../../common/auth/roles.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { AppliedEntry, Replica } from "../../replica/replica.js";
import type { AccessTokenRecord } from "../../state/model.js";
import { emptyState } from "../../state/state.js";
import { CredentialWatcher } from "./stays.js";

const DAY_MS = 86_400_000;
const PHONE = { name: 'token "phone"', role: "viewer", clusters: null, from: "10.0.0.1:1" } as const;

test("whoever follows something is put out when its token or session expires, and nobody else", async () => {
  const { stays, state, clock, present, enter } = scene();
  const untilMs = clock.wallMs() + 40 * DAY_MS;
  state.accessTokens.set("t1", token("t1", untilMs));
  enter("token", { ...PHONE, tokenId: "t1" });
  enter("short session", { ...PHONE, session: { id: "session-1", untilMs: clock.wallMs() + 5_000 } });
  enter("root", { ...PHONE, name: 'user "root"', from: "" });
  const leave = enter("left", { ...PHONE, tokenId: "t1" });
  leave();

  await clock.advance(4_000);
  assert.deepEqual(present(), ["token", "short session", "root", "left"]);
  await clock.advance(2_000);
  assert.deepEqual(present(), ["token", "root", "left"]);
  clock.stall(40 * DAY_MS);
  await clock.advance(1_000);
  assert.deepEqual(present(), ["root", "left"]);
  stays.close();
});

test("whoever follows something is put out at once when its access is revoked", () => {
  const { stays, state, clock, present, enter, revoke } = scene();
  const untilMs = clock.wallMs() + DAY_MS;
  for (const id of ["t1", "t2"]) state.accessTokens.set(id, token(id, untilMs));
  enter("token", { ...PHONE, tokenId: "t1" });
  enter("its session", { ...PHONE, tokenId: "t1", session: { id: "session-1", untilMs } });
  enter("another", { ...PHONE, tokenId: "t2", session: { id: "session-2", untilMs } });

  state.accessTokens.set("t1", { ...token("t1", untilMs), revokedAtMs: 1 });
  revoke("t1");
  assert.deepEqual(present(), ["another"]);
  state.revokedSessions.set("session-2", { untilMs });
  revoke("session-2");
  assert.deepEqual(present(), []);
  stays.close();
});

function token(id: string, expiresAtMs: number): AccessTokenRecord {
  const grant = { role: "viewer", clusters: null } as const;
  return { id, name: "phone", hash: "", by: "", madeAtMs: 0, revokedAtMs: null, expiresAtMs, ...grant };
}

function scene() {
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
  const stays = new CredentialWatcher({ replica, clock });
  const there = new Set<string>();
  return {
    stays,
    state,
    clock,
    present: () => [...there],
    enter: (name: string, who: Caller) => {
      there.add(name);
      return stays.begin(who, () => there.delete(name));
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
