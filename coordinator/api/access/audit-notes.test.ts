import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../../common/logging/logger.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { machineReplica } from "../../../test/support/machine-replica.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import { AuditNotes } from "./audit-notes.js";

test("a flood of denials from one caller does not hide another caller's denial", async () => {
  const { clock, replica, notes, logged } = await setUp();
  const refuse = (by: string, what: string) => notes.add({ by, what, why: "", isRefused: true });

  for (let at = 0; at < 5_000; at++) refuse(`another website at 10.0.0.${at % 200}`, `GET /${at}`);
  for (let at = 0; at < 30; at++) refuse("guest at 127.0.0.1", `disable ${at}`);
  refuse('token "viewer" at 127.0.0.1', "setNodeIntent web/a:1");
  await clock.advance(60_000);

  const { refusals } = replica.state;
  const recordsOf = (who: string) => refusals.filter(({ by }) => by.startsWith(who));
  const totalOf = (who: string) => recordsOf(who).reduce((sum, { count }) => sum + count, 0);
  assert.deepEqual(
    recordsOf("token").map(({ what, count }) => [what, count]),
    [["setNodeIntent web/a:1", 1]],
  );
  assert.ok(logged.includes('token "viewer" at 127.0.0.1'));
  assert.deepEqual([totalOf("another website"), totalOf("guest")], [5_000, 30]);
  assert.ok(refusals.length < 130, `${refusals.length} lines`);
});

test("repeats within a minute are merged into one more record, and the next minute starts a new window", async () => {
  const { clock, replica, notes } = await setUp();
  const deny = () => notes.add({ by: "guest at ::1", what: "x", why: "y".repeat(9_000), isRefused: true });

  for (let time = 0; time < 10; time++) deny();
  await clock.advance(60_000);
  deny();

  assert.deepEqual(
    replica.state.refusals.map(({ count, why }) => [count, why.length]),
    [1, 9, 1].map((count) => [count, 500]),
  );
});

test("a sign-in before a new installation has its feature level is recorded once it has, despite a flood of denials", async () => {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  const notes = new AuditNotes({ replica, id: "c1", clock, logger: silentLogger });

  notes.add({ by: "admin token at ::1", what: "sign in", why: "", isRefused: false });
  for (let at = 0; at < 1_500; at++) {
    notes.add({ by: "guest at ::1", what: `GET /${at}`, why: "", isRefused: true });
    if (at % 10 === 0) await clock.advance(60_000);
  }
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" }, "x");
  await clock.advance(120_000);

  assert.deepEqual(
    replica.state.audit.map(({ what, count }) => [what, count]),
    [["sign in", 1]],
  );
});

async function setUp() {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" }, "x");
  const logged: unknown[] = [];
  const logger = {
    ...silentLogger,
    info: (_event: string, fields: Readonly<Record<string, unknown>> = {}) => void logged.push(fields["by"]),
  };
  return { clock, replica, logged, notes: new AuditNotes({ replica, id: "c1", clock, logger }) };
}
