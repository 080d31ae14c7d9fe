import assert from "node:assert/strict";
import { test } from "node:test";
import type { LogStatus } from "../log/replicated-log.js";
import { refuseOutsider, verifySender } from "../log/transport/peer-auth.js";
import type { MemberRecord } from "../state/tier/model.js";
import { memberRosterOf } from "./member-roster.js";

function rosterWith(record: Partial<MemberRecord>, passphrase: string | null = "secret") {
  return memberRosterOf({
    log: { status: () => ({ members: [{ id: "c1", raftId: "c1" }] }) as unknown as LogStatus },
    state: { members: new Map([["c2", record as MemberRecord]]), joinSecret: "shared" },
    file: { introducedTo: [], membershipKey: "" },
    passphrase: passphrase === null ? null : { bind: (key) => Buffer.concat([key, Buffer.from(passphrase)]) },
  });
}

test("all former Raft IDs of a rejoined coordinator stay removed", () => {
  const roster = rosterWith({ rejoinIndex: 40, removedAtMs: null });
  const ids = ["c2", "c2~9", "c2~40", "c2~41"];

  assert.deepEqual(ids.filter(roster.isRemoved), ["c2", "c2~9"]);
  assert.deepEqual(ids.filter(roster.isMember), ["c2~40"]);
});

test("a member that missed a rejoin accepts the new Raft ID only with the current passphrase", () => {
  const removed = { removedAtMs: 1 };
  const proof = rosterWith(removed).proofFor("c2~40");

  refuseOutsider("c2~40", proof, rosterWith(removed));
  for (const passphrase of ["changed", null])
    assert.throws(() => refuseOutsider("c2~40", proof, rosterWith(removed, passphrase)), /not a member/);
});

test("a rejoined coordinator keeps its certificate, and rejects messages for its former Raft ID", () => {
  const own = { memberId: "c1~7", clusterId: "t" };
  const sender = { clusterId: "t", from: "c2~40", to: "c1~7" };
  const identity = { role: "member", name: "c2", cluster: "prod" } as const;

  verifySender(own, sender, identity);
  assert.throws(() => verifySender(own, sender, { ...identity, name: "c3" }), /was issued to "c3"/);
  assert.throws(() => verifySender(own, { ...sender, to: "c1" }, identity), /Rejected messages/);
});
