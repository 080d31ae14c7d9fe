import assert from "node:assert/strict";
import { test } from "node:test";

import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { StateMachine } from "../machine.js";
import type { ConditionRecord } from "../model.js";

const NOON_MS = Date.UTC(2026, 0, 1, 12, 0, 0);
const DAY_MS = 86_400_000;

const MISSING: ConditionRecord = { kind: "missing", coordinator: "c2", sinceMs: NOON_MS, cause: "" };
const ENDING: ConditionRecord = {
  kind: "ending",
  certificate: 'member "c2"',
  coordinator: "c2",
  endsAtMs: NOON_MS + 29 * DAY_MS,
};

function scene() {
  const machine = new StateMachine();
  const propose = (seconds: number, command: Command) =>
    machine.apply({
      index: machine.view.index + 1,
      term: 1,
      payload: encodeCommand({ atMs: NOON_MS + seconds * 1_000, by: "test", command }),
    });
  const note = (seconds: number, condition: ConditionRecord, isOver = false) =>
    propose(seconds, { type: "noteCondition", condition, isOver });
  const told = (): readonly string[] => machine.view.events.map(({ type, message }) => `${type}: ${message}`);
  return { machine, propose, note, told };
}

test("a missing coordinator is told once, and once that it is back, whoever else has seen it", () => {
  const { machine, note, told } = scene();

  note(10, MISSING);
  note(11, { ...MISSING, sinceMs: NOON_MS + 1_000 });
  const kept = restoreMachine(snapshotOf(machine)).view.conditions;
  note(252, MISSING, true);
  note(253, MISSING, true);

  assert.deepEqual([...kept.values()], [MISSING]);
  assert.deepEqual(told(), [
    'coordinator.lost: Coordinator "c2" has been unavailable since 12:00:00 UTC',
    'coordinator.found: Coordinator "c2" is available again after 4 min 12 s',
  ]);
  assert.equal(machine.view.conditions.size, 0);
});

test("each certificate that ends soon is told once, also when the next one does", () => {
  const { note, told } = scene();

  note(0, ENDING);
  note(1, ENDING);
  note(2, { ...ENDING, endsAtMs: ENDING.endsAtMs + DAY_MS });
  note(3, ENDING, true);

  assert.deepEqual(told(), [
    'certificate.ending: The certificate of member "c2" expires in 29 days',
    'certificate.ending: The certificate of member "c2" expires in 29 days',
    'certificate.renewed: The certificate of member "c2" was renewed',
  ]);
});

test("nothing is awaited of a coordinator that was removed", () => {
  const { machine, propose, note } = scene();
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
