import assert from "node:assert/strict";
import { test } from "node:test";

import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { StateMachine } from "../machine.js";
import type { ConditionRecord } from "./model.js";

const NOON_MS = Date.UTC(2026, 0, 1, 12, 0, 0);
const DAY_MS = 86_400_000;

const MISSING: ConditionRecord = { kind: "missing", coordinator: "c2", sinceMs: NOON_MS, cause: "" };
const ENDING: ConditionRecord = {
  kind: "ending",
  certificate: 'member "c2"',
  coordinator: "c2",
  endsAtMs: NOON_MS + 29 * DAY_MS,
};

function setUp() {
  const machine = new StateMachine();
  const propose = (seconds: number, command: Command) =>
    machine.apply({
      index: machine.view.index + 1,
      term: 1,
      payload: encodeCommand({ atMs: NOON_MS + seconds * 1_000, by: "test", command }),
    });
  const note = (seconds: number, condition: ConditionRecord, isOver = false) =>
    propose(seconds, { type: "noteCondition", condition, isOver });
  const messages = (): readonly string[] =>
    machine.view.events.map(({ type, message }) => `${type}: ${message}`);
  return { machine, propose, note, messages };
}

test("a coordinator's loss and its return each emit one event, however often they are reported", () => {
  const { machine, note, messages } = setUp();

  note(10, MISSING);
  note(11, { ...MISSING, sinceMs: NOON_MS + 1_000 });
  const kept = restoreMachine(snapshotOf(machine)).view.conditions;
  note(252, MISSING, true);
  note(253, MISSING, true);

  assert.deepEqual([...kept.values()], [MISSING]);
  assert.deepEqual(messages(), [
    'coordinator.lost: Coordinator "c2" has been unavailable since 12:00:00 UTC',
    'coordinator.found: Coordinator "c2" is available again after 4 min 12 s',
  ]);
  assert.equal(machine.view.conditions.size, 0);
});

test("an expiring certificate emits one event, and so does a replacement that also expires soon", () => {
  const { note, messages } = setUp();

  note(0, ENDING);
  note(1, ENDING);
  note(2, { ...ENDING, endsAtMs: ENDING.endsAtMs + DAY_MS });
  note(3, ENDING, true);

  assert.deepEqual(messages(), [
    'certificate.ending: The certificate of member "c2" expires in 29 days',
    'certificate.ending: The certificate of member "c2" expires in 29 days',
    'certificate.renewed: The certificate of member "c2" was renewed',
  ]);
});

test("removing a coordinator drops its conditions", () => {
  const { machine, propose, note } = setUp();
  const member = {
    id: "c2",
    raftAddress: "10.0.0.2:9910",
    agentAddress: "",
    httpAddress: "",
    version: "1",
    networkIdentity: "",
    diskId: "d",
  };
  propose(0, { type: "setMember", member });
  note(1, MISSING);
  note(2, ENDING);

  propose(3, { type: "removeMember", memberId: "c2" });

  assert.equal(machine.view.conditions.size, 0);
});
