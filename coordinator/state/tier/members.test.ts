import assert from "node:assert/strict";
import { test } from "node:test";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import type { CommandResult } from "../model.js";
import { StateMachine } from "../machine.js";

const DAY_MS = 86_400_000;

test("a coordinator that lost its disk cannot rejoin under its old ID, and the error says what to do", () => {
  const tier = startTier();
  tier.propose(joining("c2", "disk-1"));

  const result = tier.propose(joining("c2", "disk-2"));

  assert.match(refusalOf(result), /lost its data .*coordinators remove c2.*different coordinator\.id/);
  assert.equal(tier.machine.view.members.get("c2")?.diskId, "disk-1");
});

test("the leader may change its disk ID, because it has the log from a restored snapshot", () => {
  const tier = startTier();
  tier.propose(joining("c2", "disk-1"));

  assert.deepEqual(tier.propose({ ...joining("c2", "disk-2"), isLeader: true }), { isAccepted: true });
  assert.equal(tier.machine.view.members.get("c2")?.diskId, "disk-2");
});

test("the id of a removed coordinator is never used again", () => {
  const tier = startTier();
  tier.propose(joining("c2", "disk-1"));
  tier.propose({ type: "removeMember", memberId: "c2" });

  assert.match(refusalOf(tier.propose(joining("c2", "disk-1"))), /was removed at .*its ID cannot be reused/);
  assert.deepEqual(tier.propose({ type: "removeMember", memberId: "c2" }), { isAccepted: true });
  assert.match(
    refusalOf(tier.propose({ type: "removeMember", memberId: "c9" })),
    /Coordinator "c9" not found/,
  );
});

test("each rejoin needs a removal first and gets a higher index, which updates and snapshots keep", () => {
  const tier = startTier();
  const rejoin = (diskId: string) => tier.propose({ ...joining("c2", diskId), isRejoin: true });
  const index = () => restoreMachine(snapshotOf(tier.machine)).view.members.get("c2")?.rejoinIndex;
  tier.propose(joining("c2", "disk-1"));
  assert.match(refusalOf(rejoin("disk-2")), /different data directory/);

  for (const diskId of ["disk-2", "disk-3"]) {
    tier.propose({ type: "removeMember", memberId: "c2" });
    rejoin(diskId);
    const admittedAt = tier.machine.view.index;
    rejoin(diskId);
    tier.propose(joining("c2", diskId));

    assert.equal(index(), admittedAt);
    assert.match(refusalOf(tier.propose(joining("c2", "disk-1"))), /different data directory/);
  }
});

test("a member can update its record without being added again", () => {
  const tier = startTier();
  tier.propose(joining("c2", "disk-1"));

  tier.propose({ ...joining("c2", "disk-1"), member: { ...memberOf("c2", "disk-1"), version: "9.9.9" } });

  assert.equal(tier.machine.view.members.get("c2")?.version, "9.9.9");
  assert.deepEqual(
    tier.machine.view.events.map(({ type }) => type),
    ["coordinator.added"],
  );
});

test("the first join secret stays, and members, secret and tokens survive a snapshot", () => {
  const tier = startTier();
  tier.propose({ type: "setJoinSecret", secret: "one" });
  tier.propose({ type: "setJoinSecret", secret: "two" });
  tier.propose(tokenFor("c2", "t1"));
  tier.propose({ ...joining("c2", "d2"), token: { id: "t1" } });

  const restored = restoreMachine(snapshotOf(tier.machine)).view;

  assert.equal(restored.joinSecret, "one");
  assert.deepEqual(restored.members, tier.machine.view.members);
  assert.deepEqual(restored.joinTokens, tier.machine.view.joinTokens);
  assert.equal(restored.joinTokens.get("t1")?.end?.kind, "used");
});

test("a join token is single-use and expires, but the coordinator that used it may retry", () => {
  const tier = startTier();
  tier.propose(tokenFor("c2", "t1"));
  const token = { id: "t1" };

  assert.deepEqual(tier.propose({ ...joining("c2", "d2"), token }), { isAccepted: true });
  assert.deepEqual(tier.propose({ ...joining("c2", "d2"), token }), { isAccepted: true });
  assert.match(
    refusalOf(tier.propose({ ...joining("c2", "d3"), token })),
    /single-use and was already used by coordinator "c2" at 1970-01-02.*: create a new one/,
  );
  assert.match(refusalOf(tier.propose({ ...joining("c3", "d3"), token })), /is for coordinator "c2"/);
  tier.propose(tokenFor("c3", "t2"));
  tier.atMs = 3 * DAY_MS;
  assert.match(
    refusalOf(tier.propose({ ...joining("c3", "d3"), token: { id: "t2" } })),
    /expired at 1970-01-03/,
  );
});

test("a revoked or unknown join token is rejected", () => {
  const tier = startTier();
  tier.propose(tokenFor("c2", "t1"));

  assert.deepEqual(tier.propose({ type: "revokeJoinToken", tokenId: "t1" }), { isAccepted: true });
  assert.deepEqual(tier.propose({ type: "revokeJoinToken", tokenId: "t1" }), { isAccepted: true });

  const joinWith = (id: string): string => refusalOf(tier.propose({ ...joining("c2", "d2"), token: { id } }));
  assert.match(joinWith("t1"), /was revoked at 1970-01-02/);
  assert.match(joinWith("t9"), /do not know this join token/);
  assert.match(
    refusalOf(tier.propose({ type: "revokeJoinToken", tokenId: "t9" })),
    /Join token "t9" not found/,
  );
  assert.equal(tier.machine.view.members.size, 0);
});

test("a used join token cannot be revoked, because its coordinator is already a member", () => {
  const tier = startTier();
  tier.propose(tokenFor("c2", "t1"));
  tier.propose({ ...joining("c2", "d2"), token: { id: "t1" } });

  const refusal = refusalOf(tier.propose({ type: "revokeJoinToken", tokenId: "t1" }));

  assert.match(refusal, /was already used by coordinator "c2".*coordinators remove c2/);
});

test("join tokens are pruned some days after they expire, and their number is limited", () => {
  const tier = startTier();
  tier.propose(tokenFor("c2", "old"));
  tier.atMs = 10 * DAY_MS;
  tier.propose(tokenFor("c3", "new", 11 * DAY_MS));

  assert.deepEqual([...tier.machine.view.joinTokens.keys()], ["new"]);
  for (let at = 1; at < 1_000; at++) tier.propose(tokenFor(`c${at}`, `t${at}`, 11 * DAY_MS));
  assert.match(refusalOf(tier.propose(tokenFor("c5", "more", 11 * DAY_MS))), /limit of 1000 join tokens/);
});

function tokenFor(
  coordinatorId: string,
  id: string,
  expiresAtMs = 2 * DAY_MS,
): Extract<Command, { type: "addJoinToken" }> {
  return { type: "addJoinToken", token: { id, coordinatorId, expiresAtMs } };
}

function startTier(): {
  readonly machine: StateMachine;
  atMs: number;
  readonly propose: (command: Command) => CommandResult;
} {
  const machine = new StateMachine();
  let index = 0;
  const tier = {
    machine,
    atMs: DAY_MS,
    propose: (command: Command): CommandResult => {
      index++;
      const payload = encodeCommand({ atMs: tier.atMs, by: "leader", command });
      return machine.apply({ index, term: 1, payload }).result;
    },
  };
  return tier;
}

function memberOf(id: string, diskId: string): Extract<Command, { type: "setMember" }>["member"] {
  const raftAddress = `10.0.0.${id.slice(1)}:9910`;
  return {
    id,
    diskId,
    raftAddress,
    agentAddress: "",
    httpAddress: "",
    version: "1.0.0",
    networkIdentity: "here",
  };
}

function joining(id: string, diskId: string): Extract<Command, { type: "setMember" }> {
  return { type: "setMember", member: memberOf(id, diskId) };
}

function refusalOf(result: CommandResult): string {
  return result.isAccepted ? "accepted" : result.message;
}
