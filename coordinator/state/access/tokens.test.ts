import assert from "node:assert/strict";
import { test } from "node:test";
import { longTest } from "../../../test/support/effort.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { FEATURE_LEVEL } from "../features.js";
import { StateMachine } from "../machine.js";

const NODE = { cluster: "web", addr: "a:1" };
const TOKEN = {
  id: "t1",
  name: "phone",
  hash: "00",
  role: "viewer",
  clusters: null,
  expiresAtMs: 1e12,
} as const;

test("accepted and rejected API requests are in the audit log, and survive a snapshot", () => {
  const { machine, apply } = tier();

  apply({ type: "removeNode", node: NODE, reason: "gone" }, 'api:client "alice" at 10.0.0.1');
  apply({ type: "addAccessToken", token: TOKEN }, 'api:user "root"');
  apply({ type: "rotate", clusters: [] }, "leader");

  const { audit, refusals } = restoreMachine(snapshotOf(machine)).view;
  const trail = [...refusals, ...audit];
  assert.deepEqual(
    trail.map(({ by, what, isRefused }) => [by, what, isRefused]),
    [
      ['client "alice" at 10.0.0.1', "remove node web/a:1", true],
      ['user "root"', 'make access token t1 ("phone", viewer)', false],
    ],
  );
  assert.match(trail[0]?.why ?? "", /web/);
});

test("from feature level 17, the audit log records an acknowledgement, and distinguishes a rollback from its undo", () => {
  const recorded = (level: number) => {
    const { machine, apply } = tier(level);
    apply({ type: "acknowledgeIncident", id: "7", untilMs: 60_000 }, "api:anna");
    apply({ type: "moveRollout", balancer: "edge", revision: 1, step: { kind: "settled" } }, "api:anna");
    return machine.view.refusals.map(({ what }) => what);
  };

  assert.deepEqual(recorded(17), [
    "acknowledge incident 7 until 1970-01-01T00:01:00.000Z",
    "undo the rollback of balancer edge",
  ]);
  assert.deepEqual(recorded(16), ["roll back balancer edge"]);
});

test("rejected requests do not evict changes from the audit log", () => {
  const { machine, apply } = tier();
  apply({ type: "addAccessToken", token: TOKEN }, 'api:user "root"');
  const note = { by: "guest", what: "x", why: "", isRefused: true, count: 9 };

  for (let round = 0; round < 12; round++)
    apply({ type: "noteAccess", notes: Array(1_000).fill(note) }, "coordinator:c1");

  assert.equal(machine.view.audit.length, 1);
  assert.ok(machine.view.refusals.length <= 2_000);
});

longTest("ten thousand requests from one caller do not evict other callers' audit records", () => {
  const { machine, apply } = tier();
  const [other, phone] = ['api:client "alice" at 10.0.0.1:9', 'api:token "phone" at 10.0.0.7'];
  apply({ type: "addAccessToken", token: TOKEN }, other);
  apply({ type: "removeNode", node: NODE, reason: "" }, other);

  for (let port = 1; port <= 10_100; port++) {
    apply({ type: "removeNode", node: NODE, reason: "" }, `${phone}:${port}`);
    apply({ type: "removeNode", node: { ...NODE, addr: `a:${port}` }, reason: "" }, `${phone}:${port}`);
    apply({ type: "revokeAccess", id: "t1" }, `${phone}:${port}`);
  }

  const { audit, refusals } = machine.view;
  const ofOther = [...audit, ...refusals].filter(({ by }) => by.startsWith("client"));
  assert.deepEqual(
    ofOther.map(({ what }) => what),
    ['make access token t1 ("phone", viewer)', "remove node web/a:1"],
  );
  assert.ok(audit.length > 9_000 && audit.length <= 10_000 && audit.every(({ isRefused }) => !isRefused));
  assert.ok(refusals.length > 1_800 && refusals.length <= 2_000);
  assert.equal(refusals.at(-1)?.what, "remove node web/a:10100");
  assert.deepEqual(restoreMachine(snapshotOf(machine)).view.audit, audit);
});

test("a rejection that is repeated within a minute is one record with a count", () => {
  const { machine, apply } = tier();
  const repeat = (port: number) =>
    apply({ type: "removeNode", node: NODE, reason: "" }, `api:guest at 10.0.0.7:${port} via c2`);

  for (let port = 1; port <= 70_000; port += 1_000) repeat(port);
  apply({ type: "noteAccess", notes: [] }, "x", 60_000);
  repeat(1);

  const { audit, refusals } = machine.view;
  assert.deepEqual(audit, []);
  assert.deepEqual(
    refusals.map(({ by, count }) => [by, count]),
    [
      ["guest at 10.0.0.7 via c2", 70],
      ["guest at 10.0.0.7 via c2", 1],
    ],
  );
});

test("below feature level 8, rejected commands are recorded among the changes", () => {
  const { machine, apply } = tier(7);

  for (let at = 0; at < 3; at++) apply({ type: "removeNode", node: NODE, reason: "" }, "api:guest at ::1:9");

  assert.deepEqual([machine.view.audit.length, machine.view.refusals.length], [3, 0]);
});

test("revoking is idempotent for a token, works for any session ID, and fails for an unknown token", () => {
  const { machine, apply } = tier();
  apply({ type: "addAccessToken", token: TOKEN }, "x");

  apply({ type: "revokeAccess", id: "t1" }, "x");
  const revokedAtMs = machine.view.accessTokens.get("t1")?.revokedAtMs;
  apply({ type: "revokeAccess", id: "t1" }, "x");

  assert.notEqual(revokedAtMs, null);
  assert.equal(machine.view.accessTokens.get("t1")?.revokedAtMs, revokedAtMs);
  assert.ok(apply({ type: "revokeAccess", id: "session-1" }, "x").isAccepted);
  assert.ok(machine.view.revokedSessions.has("session-1"));
  assert.ok(!apply({ type: "revokeAccess", id: "t2" }, "x").isAccepted);
});

longTest("expired tokens are evicted to make space for new ones, but valid tokens are not", () => {
  const { machine, apply } = tier();
  const make = (id: string, expiresAtMs: number) => [
    apply({ type: "addAccessToken", token: { ...TOKEN, id, expiresAtMs } }, "x").isAccepted,
    apply({ type: "addJoinToken", token: { id, coordinatorId: "c4", expiresAtMs } }, "x").isAccepted,
  ];

  const expired = Array.from({ length: 1_500 }, (_, at) => make(`over-${at}`, 1)).flat();
  const valid = Array.from({ length: 1_000 }, (_, at) => make(`working-${at}`, 1e12)).flat();
  const more = make("more", 1e12);

  assert.ok([...expired, ...valid].every(Boolean));
  assert.deepEqual(more, [false, false]);
  assert.deepEqual([machine.view.accessTokens.size, machine.view.joinTokens.size], [1_000, 1_000]);
});

function tier(level = FEATURE_LEVEL) {
  const machine = new StateMachine();
  let index = 0;
  const apply = (command: Command, by: string, laterMs = 0) => {
    index++;
    const atMs = index + laterMs;
    return machine.apply({ index, term: 1, payload: encodeCommand({ atMs, by, command }) }).result;
  };
  apply({ type: "raiseFeatureLevel", level, version: "1" }, "x");
  return { machine, apply };
}
