import assert from "node:assert/strict";
import { test } from "node:test";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { StateMachine } from "../machine.js";

const START_MS = Date.UTC(2026, 0, 1, 12, 0, 0);

/** Seconds after noon. */
const at = (seconds: number): number => START_MS + seconds * 1_000;

function tier() {
  const machine = new StateMachine();
  const propose = (term: number, seconds: number, command: Command) =>
    machine.apply({
      index: machine.view.index + 1,
      term,
      payload: encodeCommand({ atMs: at(seconds), by: "test", command }),
    });
  const messages = (): readonly string[] =>
    machine.view.events.map(({ type, message }) => `${type}: ${message}`);
  return { machine, propose, messages };
}

const elected = (leaderId: string, term: number, seconds: number, reason = ""): Command => ({
  type: "noteLeader",
  leaderId,
  term,
  sinceMs: at(seconds),
  reason,
});
const outage = (term: number, seconds: number): Command => ({
  type: "noteOutage",
  term,
  fromMs: at(seconds),
  missing: [
    { id: "c1", fromMs: at(seconds), untilMs: at(60) },
    { id: "c3", fromMs: at(5), untilMs: null },
  ],
});

test("the leader is announced once per term, with the reason that the previous one stepped down", () => {
  const { machine, propose, messages } = tier();

  propose(2, 1, elected("c1", 2, 0));
  propose(2, 2, elected("c1", 2, 0));
  propose(3, 11, elected("c2", 3, 10, "it handed over"));
  const late = propose(3, 12, elected("c1", 2, 0));

  assert.equal(late.result.isAccepted, false);
  assert.deepEqual(messages(), [
    'leader: Coordinator "c1" was elected leader at 12:00:00 UTC (term 2)',
    'leader: Coordinator "c2" was elected leader at 12:00:10 UTC (term 3), replacing "c1": it handed over',
  ]);
  assert.deepEqual(restoreMachine(snapshotOf(machine)).view.leader, machine.view.leader);
});

test("a loss of quorum is reported once, with the period for which each coordinator was unavailable", () => {
  const { propose, messages } = tier();
  propose(2, 1, elected("c1", 2, 0));
  propose(3, 61, elected("c2", 3, 60));

  propose(3, 62, outage(3, 20));
  propose(3, 63, outage(3, 21));

  assert.deepEqual(messages().slice(2), [
    'majority: No quorum from 12:00:20 UTC to 12:01:00 UTC, so no decisions were made; unavailable coordinators: "c1" from 12:00:20 UTC to 12:01:00 UTC, "c3" since 12:00:05 UTC',
  ]);
});

test("neither a normal election nor one coordinator's partition counts as a loss of quorum", () => {
  const { propose, messages } = tier();
  propose(2, 1, elected("c1", 2, 0));
  propose(3, 23, elected("c2", 3, 22));
  propose(3, 24, outage(3, 20));
  propose(4, 81, elected("c3", 4, 80));

  // The reporter last saw c1 as leader at 20 s, but c2 was the leader in the meantime.
  propose(4, 82, outage(4, 20));

  assert.equal(messages().filter((message) => message.startsWith("majority")).length, 0);
});
