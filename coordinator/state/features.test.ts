import assert from "node:assert/strict";
import { test } from "node:test";
import { VERSION } from "../../common/version.js";
import { restoreMachine, snapshotOf } from "../../test/support/snapshots.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { commonLevel, FEATURE_LEVEL } from "./features.js";
import { StateMachine } from "./machine.js";

const raise = (level: number): Command => ({ type: "raiseFeatureLevel", level, version: "1.2.0" });

test("the feature level rises when all current members support it, and never falls", () => {
  const { machine, propose } = tier();
  propose(member("c1", 1));
  propose(member("c2", undefined));
  assert.equal(commonLevel(machine.view.members), 0);
  assert.deepEqual(propose(raise(1)).result, {
    isAccepted: false,
    code: "CONFLICT",
    message: 'Cannot raise the feature level to 1: upgrade "c2" first',
  });

  propose({ type: "removeMember", memberId: "c2" });
  assert.equal(commonLevel(machine.view.members), 1);
  assert.equal(propose(raise(1)).result.isAccepted, true);
  assert.equal(propose(raise(0)).result.isAccepted, true);

  const expected = { level: 1, version: "1.2.0" };
  assert.deepEqual(machine.view.featureLevel, expected);
  assert.deepEqual(restoreMachine(snapshotOf(machine)).view.featureLevel, expected);
});

test("a coordinator below the current feature level can neither join nor rejoin, and the error says why", () => {
  const { propose } = tier();
  propose(member("c1", 1));
  propose(raise(1));

  for (const id of ["c1", "c9"]) {
    const { result } = propose(member(id, undefined, "0.9.0"));
    assert.equal(!result.isAccepted && result.code, "VERSION_UNSUPPORTED");
    assert.match(
      result.isAccepted ? "" : result.message,
      new RegExp(
        `"${id}" runs version 0\\.9\\.0 \\(feature level 0\\).* level 1: upgrade it to version 1\\.2\\.0`,
      ),
    );
  }
});

test("the version rises with the feature level", () => {
  assert.equal(VERSION, `1.0.0-alpha.${FEATURE_LEVEL}`, "set it with: npm version --no-git-tag-version");
});

test("a refusal never recommends 1.0.0-alpha.1, the version of all builds up to level 14", () => {
  const version = "1.0.0-alpha.1";
  const { propose } = tier();
  propose(member("c1", 14, version));
  propose({ type: "raiseFeatureLevel", level: 14, version });

  const { result } = propose(member("c2", 13, version));

  assert.match(result.isAccepted ? "" : result.message, /upgrade it to version 1\.0\.0-alpha\.15 or newer/);
});

test("the state machine throws on an unsupported feature level, and names both versions", () => {
  const namesBothVersions = (thrown: unknown): boolean =>
    thrown instanceof Error &&
    thrown.message.includes(`version ${VERSION} (feature level ${FEATURE_LEVEL})`) &&
    thrown.message.includes(`feature level ${FEATURE_LEVEL + 1}, from version 1.2.0`);
  const { machine, propose } = tier();
  assert.throws(() => propose(raise(FEATURE_LEVEL + 1)), namesBothVersions);

  const [head = "", ...rest] = new TextDecoder().decode(snapshotOf(machine)).split("\n");
  const newer = {
    ...(JSON.parse(head) as object),
    featureLevel: { level: FEATURE_LEVEL + 1, version: "1.2.0" },
  };
  const snapshot = new TextEncoder().encode([JSON.stringify(newer), ...rest].join("\n"));
  assert.throws(() => restoreMachine(snapshot), namesBothVersions);
});

test("a snapshot without a feature level is read as level 0", () => {
  const [head = "", ...rest] = new TextDecoder().decode(snapshotOf(new StateMachine())).split("\n");
  const { featureLevel: _none, ...older } = JSON.parse(head) as Record<string, unknown>;
  const snapshot = new TextEncoder().encode([JSON.stringify(older), ...rest].join("\n"));

  assert.deepEqual(restoreMachine(snapshot).view.featureLevel, { level: 0, version: "" });
});

function tier() {
  const machine = new StateMachine();
  const propose = (command: Command) => {
    const payload = encodeCommand({ atMs: 1_000_000, by: "test", command });
    return machine.apply({ index: machine.view.index + 1, term: 1, payload });
  };
  return { machine, propose };
}

function member(id: string, featureLevel: number | undefined, version = "1.2.0"): Command {
  const addresses = { raftAddress: `${id}:9910`, agentAddress: "", httpAddress: "", networkIdentity: "n" };
  const level = featureLevel === undefined ? {} : { featureLevel };
  return { type: "setMember", member: { id, ...addresses, version, diskId: id, ...level } };
}
