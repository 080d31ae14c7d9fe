import assert from "node:assert/strict";
import { test } from "node:test";

import type { Certificate } from "../../../common/tls/certificate.js";
import { conditionKey } from "../../state/tier/conditions.js";
import type { ConditionRecord, MemberRecord } from "../../state/tier/model.js";
import { machineReplica } from "../../../test/support/machine-replica.js";
import { systemClock } from "../../../common/async/clock.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import { emptyState } from "../../state/state.js";
import { nextConditionCommand } from "./condition-watch.js";
import type { AgentCertificateInfo, ConditionInputs } from "./condition-watch.js";
import type { MemberHealth } from "./tier-health.js";

const DAY_MS = 86_400_000;
const NOW_MS = 1_000 * DAY_MS;
const INPUTS: ConditionInputs = {
  id: "c1",
  isLeader: true,
  members: [],
  ownCertificate: null,
  caCertificates: [],
  agents: [],
  wallMs: NOW_MS,
};

function health(id: string, state: MemberHealth["state"], silentMs: number): MemberHealth {
  const rest = { role: "voter", address: "", isSelf: false, unheardMs: null, matchIndex: null } as const;
  return { id, state, silentMs, ...rest };
}

function certificate(commonName: string, endsInDays: number): Certificate {
  const [notBeforeMs, notAfterMs] = [NOW_MS - 300 * DAY_MS, NOW_MS + endsInDays * DAY_MS];
  return { identity: null, commonName, notBeforeMs, notAfterMs } as unknown as Certificate;
}

/** Applies commands until the log is up to date. Returns what was reported, and the recorded conditions. */
function reconcile(inputs: Partial<ConditionInputs>, known: readonly ConditionRecord[] = []) {
  const conditions = new Map(known.map((each) => [conditionKey(each), each]));
  const members = new Map(
    ["c1", "c2"].map((id) => [id, { id, removedAtMs: null } as unknown as MemberRecord]),
  );
  const told: string[] = [];
  for (let round = 0; round < 10; round++) {
    const command = nextConditionCommand({ ...emptyState(), conditions, members }, { ...INPUTS, ...inputs });
    if (command?.type !== "noteCondition") return { told, known: [...conditions.values()] };
    const key = conditionKey(command.condition);
    told.push(`${command.isOver ? "over" : "begun"}: ${key}`);
    if (command.isOver) conditions.delete(key);
    else conditions.set(key, command.condition);
  }
  return assert.fail(`there is always more to tell: ${told.join(", ")}`);
}

test("the leader records a member that is missing for ten seconds, and its return", () => {
  assert.deepEqual(reconcile({ members: [health("c2", "missing", 9_000)] }).told, []);
  assert.deepEqual(reconcile({ isLeader: false, members: [health("c2", "missing", 60_000)] }).told, []);

  const gone = reconcile({ members: [health("c2", "missing", 10_000)] });
  assert.deepEqual(gone.told, ["begun: coordinator c2"]);
  assert.deepEqual(reconcile({ members: [health("c2", "missing", 1_000)] }, gone.known).told, []);
  assert.deepEqual(reconcile({ members: [health("c2", "unknown", 0)] }, gone.known).told, []);
  assert.deepEqual(reconcile({ members: [health("c2", "answers", 0)] }, gone.known).told, [
    "over: coordinator c2",
  ]);
});

test("a missing coordinator that is not a member is not recorded", () => {
  assert.deepEqual(reconcile({ members: [health("c9", "missing", 60_000)] }).told, []);
});

test("the leader records an agent's expiring certificate, and resolves it only when the agent presents a new one", () => {
  const agent = (endsInDays: number, isConnected = true) =>
    ({ id: "a1", isConnected, certificate: certificate("a1", endsInDays) }) satisfies AgentCertificateInfo;

  const ending = reconcile({ agents: [agent(5)] });

  assert.deepEqual(ending.told, ['begun: certificate agent "a1"']);
  assert.deepEqual(reconcile({ isLeader: false, agents: [agent(5)] }).told, []);
  for (const away of [[], [agent(5, false)]])
    assert.deepEqual(reconcile({ agents: away }, ending.known).told, []);
  assert.deepEqual(reconcile({ agents: [agent(365)] }, ending.known).told, ['over: certificate agent "a1"']);
});

test("an agent that reconnects without TLS has no expiring certificate", () => {
  const { known } = reconcile({
    agents: [{ id: "a1", isConnected: true, certificate: certificate("a1", 5) }],
  });

  assert.deepEqual(reconcile({ agents: [{ id: "a1", isConnected: true }] }, known).known, []);
});

test("a failing renewal is recorded with its current cause, and has one event", async () => {
  const replica = machineReplica(systemClock);
  await replica.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" }, "leader");

  for (const problem of ["no CA key", "disk full"]) {
    const inputs = {
      ...INPUTS,
      ownCertificate: certificate("c1", 5),
      renewal: { problem },
      recordsProblems: true,
    };
    const command = nextConditionCommand(replica.state, inputs);
    assert.ok(command !== null, problem);
    await replica.propose(command, "coordinator:c1");

    assert.match(JSON.stringify([...replica.state.conditions.values()]), new RegExp(problem));
    assert.equal(nextConditionCommand(replica.state, inputs), null);
  }
  assert.equal(replica.state.events.filter(({ type }) => type === "certificate.ending").length, 1);
});

test("each coordinator records its own expiring certificate, and the leader records the CA's", () => {
  const [ownCertificate, authority] = [certificate("c1", 5), certificate("CA", 5)];

  const follower = reconcile({ isLeader: false, ownCertificate, caCertificates: [authority] });
  const leader = reconcile({ ownCertificate, caCertificates: [authority] });

  assert.deepEqual(follower.told, ['begun: certificate "c1"']);
  assert.deepEqual(leader.told, ['begun: certificate "c1"', 'begun: certificate "CA"']);
  const renewed = {
    ownCertificate: certificate("c1", 365),
    caCertificates: [authority, certificate("CA", 3_650)],
  };
  assert.deepEqual(reconcile({ ...renewed, isLeader: false }, leader.known).told, ['over: certificate "c1"']);
  assert.deepEqual(reconcile(renewed, leader.known).told, [
    'over: certificate "c1"',
    'over: certificate "CA"',
  ]);
  assert.deepEqual(reconcile({ id: "c2", isLeader: false }, leader.known).told, []);
});
