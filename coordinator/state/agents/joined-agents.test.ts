import assert from "node:assert/strict";
import { test } from "node:test";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { agentChores } from "../../decide/housekeeping.js";
import type { Command } from "../commands.js";
import { encodeCommand } from "../codec.js";
import { FEATURE_LEVEL } from "../features.js";
import { StateMachine } from "../machine.js";
import type { CommandResult } from "../model.js";

const DAY_MS = 86_400_000;

function tierWith(names = "web-*", uses = 2) {
  const machine = new StateMachine();
  const apply = (command: Command, atMs = 1_000): CommandResult => {
    const index = machine.view.index + 1;
    const payload = encodeCommand({ atMs, by: 'api:agent "x" at 10.0.0.7:1', command });
    return machine.apply({ index, term: 1, payload }).result;
  };
  apply({ type: "raiseFeatureLevel", level: 11, version: "1.0.0" });
  const token = { id: "t1", coordinatorId: "", expiresAtMs: DAY_MS, agents: { names, uses, used: 0 } };
  apply({ type: "addJoinToken", token });
  const join = (agentId: string, fingerprint: string, atMs = 1_000, endsAtMs = 90 * DAY_MS): CommandResult =>
    apply(
      { type: "certifyAgent", agentId, certificate: { fingerprint, endsAtMs }, shown: { token: "t1" } },
      atMs,
    );
  return { machine, apply, join };
}

function refusalOf(result: CommandResult): string {
  assert.ok(!result.isAccepted, "it was accepted");
  return result.message;
}

test("a join token limits the number and the names of agents, and can expire or be revoked", () => {
  const { machine, join, apply } = tierWith();

  assert.match(refusalOf(join("db-1", "aa")), /for agents named "web-\*", but this agent's ID is "db-1"/);
  assert.ok(join("web-1", "aa").isAccepted);
  assert.match(refusalOf(join("web-2", "bb", DAY_MS)), /expired at/);
  const { machine: other, join: joinOther } = tierWith("*", 1);
  assert.ok(joinOther("a", "aa").isAccepted);
  assert.match(refusalOf(joinOther("b", "bb")), /has no uses left \(it was valid for 1 agent\)/);
  assert.equal(other.view.joinTokens.get("t1")?.end?.kind, "used");

  assert.equal(machine.view.joinTokens.get("t1")?.agents?.used, 1);
  assert.ok(apply({ type: "revokeJoinToken", tokenId: "t1" }).isAccepted);
  assert.match(refusalOf(join("web-3", "cc")), /was revoked/);
});

test("an agent may retry its join, but another agent cannot take its name", () => {
  const { machine, join } = tierWith("*", 2);

  join("web-1", "aa");
  const again = join("web-1", "aa");
  const thief = join("web-1", "bb");

  assert.ok(again.isAccepted);
  assert.match(refusalOf(thief), /Agent "web-1" already exists: .*--id.*duckctl agents remove web-1/);
  assert.equal(machine.view.joinTokens.get("t1")?.agents?.used, 1);
  // Even with a short-lived certificate, this join takes the token's last use.
  assert.ok(join("web-2", "cc", 1_000, 2_000).isAccepted);
  assert.match(refusalOf(join("web-2", "dd", 1_999)), /it was valid for 2 agents\)/);
});

test("the name of an agent with a CA-signed certificate is taken too", () => {
  const { apply, join } = tierWith();
  const agent = { id: "web-1", bootId: "b", host: "web-1", zone: "", labels: {}, version: "1", proxies: [] };
  apply({ type: "agentFound", agent });

  assert.match(refusalOf(join("web-1", "aa")), /Agent "web-1" already exists on web-1/);
});

test("only a token for its exact name lets a lost agent with an expired certificate join again", () => {
  const agent = { id: "web-1", bootId: "b", host: "web-1", zone: "", labels: {}, version: "1", proxies: [] };
  const rejoins = ({
    names = "web-1",
    level = FEATURE_LEVEL,
    atMs = 3_000,
    isLost = true,
    hasJoined = true,
  }) => {
    const { apply, join } = tierWith(names);
    apply({ type: "raiseFeatureLevel", level, version: "1.0.0" });
    if (hasJoined) join("web-1", "aa", 1_000, 2_000);
    apply({ type: "agentFound", agent });
    if (isLost) apply({ type: "agentLost", agentId: "web-1", bootId: "b", cause: "" });
    // Any join drops the expired certificates that are not needed.
    const certificate = { fingerprint: "cc", endsAtMs: DAY_MS };
    apply({ type: "certifyAgent", agentId: "web-2", certificate, shown: { isSharedToken: true } }, atMs);
    return join("web-1", "bb", atMs).isAccepted;
  };

  assert.ok(rejoins({}));
  for (const change of [
    { names: "web-*" },
    { level: 21 },
    { atMs: 1_500 },
    { isLost: false },
    { hasJoined: false },
  ])
    assert.ok(!rejoins(change), JSON.stringify(change));
});

test("a renewal keeps the current certificate valid, and an agent can renew only its own", () => {
  const { machine, join, apply } = tierWith();
  join("web-1", "aa");
  join("web-2", "bb");
  const renew = (agentId: string, from: string, fingerprint: string, days = 91) =>
    apply({
      type: "certifyAgent",
      agentId,
      certificate: { fingerprint, endsAtMs: days * DAY_MS },
      shown: { certificate: from },
    });

  assert.match(refusalOf(renew("web-1", "bb", "xx")), /certificate of agent "web-1" is not registered/);
  assert.ok(renew("web-1", "aa", "a2").isAccepted);
  assert.match(refusalOf(renew("web-1", "aa", "a3")), /in the last 24 hours/);
  // The agent failed to save that certificate, and renews again.
  assert.ok(renew("web-1", "aa", "a3", 92).isAccepted);

  const known = machine.view.joinedAgents.get("web-1") ?? [];
  assert.deepEqual(
    known.map(({ fingerprint }) => fingerprint),
    ["a3", "aa"],
  );
});

test("removal by an operator revokes an agent's certificate, but automatic cleanup does not", () => {
  const { machine, join, apply } = tierWith();
  join("web-1", "aa");
  const agent = { id: "web-1", bootId: "b", host: "web-1", zone: "", labels: {}, version: "1", proxies: [] };
  apply({ type: "agentFound", agent });
  const remove = { type: "removeAgent", agentId: "web-1", isForGood: true } as const;

  assert.match(refusalOf(apply(remove)), /it is still connected/);
  apply({ type: "agentLost", agentId: "web-1", bootId: "b", cause: "" });
  apply({ type: "removeAgent", agentId: "web-1" });
  assert.ok(machine.view.joinedAgents.has("web-1"));

  apply({ type: "agentFound", agent });
  assert.ok(apply({ ...remove, isConnectedToo: true }).isAccepted);
  assert.ok(!machine.view.joinedAgents.has("web-1") && !machine.view.agents.has("web-1"));
  // Removal also frees the name of an agent that joined but never connected.
  join("web-2", "bb");
  assert.ok(apply({ ...remove, agentId: "web-2" }).isAccepted);
  assert.match(refusalOf(apply({ ...remove, agentId: "web-2" })), /Agent "web-2" not found/);
});

test("a join is recorded in the audit log with its token, and survives a snapshot", () => {
  const { machine, join } = tierWith();
  join("web-1", "aa");

  const lines = machine.view.audit.map(({ by, what }) => `${by}: ${what}`);
  assert.ok(lines.includes('agent "x" at 10.0.0.7:1: join as agent web-1 with token t1'), lines.join("\n"));
  assert.ok(lines.some((line) => line.endsWith('make a join token for up to 2 agents named "web-*"')));
  assert.deepEqual(restoreMachine(snapshotOf(machine)).view.joinedAgents, machine.view.joinedAgents);
});

function sharedTier() {
  const tier = tierWith();
  const certify = (agentId: string, fingerprint: string, day = 0, current?: string): CommandResult => {
    const certificate = { fingerprint, endsAtMs: (day + 90) * DAY_MS };
    const shown = current === undefined ? ({ isSharedToken: true } as const) : { certificate: current };
    return tier.apply({ type: "certifyAgent", agentId, certificate, shown }, 1_000 + day * DAY_MS);
  };
  const details = {
    bootId: "b",
    host: "h",
    zone: "z",
    labels: {},
    version: "1",
    proxies: [],
    networkIdentity: "",
  };
  const connect = (id: string) => tier.apply({ type: "agentFound", agent: { ...details, id } });
  const lose = (agentId: string) => tier.apply({ type: "agentLost", agentId, bootId: "b", cause: "gone" });
  return { ...tier, certify, connect, lose };
}

test("the shared token takes the name of its own agent only once that is lost, and revokes the old certificate", () => {
  const { machine, certify, connect, lose } = sharedTier();
  certify("a", "aa");
  connect("a");

  assert.match(refusalOf(certify("a", "bb")), /still connected on h/);
  lose("a");
  assert.ok(certify("a", "bb").isAccepted);

  assert.deepEqual(
    machine.view.joinedAgents.get("a")?.map(({ fingerprint }) => fingerprint),
    ["bb"],
  );
});

test("the shared token cannot take the name of a lost agent with a join token or a CA-signed certificate", () => {
  const { join, certify, connect, lose } = sharedTier();
  join("web-1", "aa");
  join("web-2", "bb");
  for (const id of ["web-1", "signed"]) assert.ok(connect(id).isAccepted && lose(id).isAccepted);

  for (const id of ["web-1", "web-2", "signed"])
    assert.match(refusalOf(certify(id, "cc")), /did not join with the shared token/);
  assert.match(refusalOf(certify("web-1", "cc", 200)), /did not join with the shared token/);
});

test("the shared token keeps its right to a name across renewals, an expiry and other agents' joins", () => {
  const { certify, connect, lose } = sharedTier();
  certify("a", "aa");
  connect("a");
  lose("a");
  assert.ok(certify("a", "bb", 50, "aa").isAccepted && certify("a", "cc", 100, "bb").isAccepted);
  assert.ok(certify("other", "dd", 300).isAccepted);

  assert.ok(certify("a", "ee", 300).isAccepted);
});

for (const isRecorded of [true, false])
  test(`a removed agent can join again although its ${isRecorded ? "update" : "first record"} was in flight`, () => {
    const { machine, apply, join } = tierWith();
    apply({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1.0.0" });
    const details = { id: "web-1", bootId: "b1", host: "h1", zone: "", version: "1", networkIdentity: "n" };
    const commandsFor = (labels: Record<string, string>): readonly Command[] => {
      const session = { ...details, labels, proxies: [], isConnected: true, lostCause: "" };
      return agentChores(machine.view, [session], () => 0, 0).map(({ command }) => command);
    };
    join("web-1", "aa");
    if (isRecorded) for (const command of commandsFor({})) assert.ok(apply(command).isAccepted);
    const inFlight = commandsFor({ rack: "7" });
    assert.equal(inFlight.length, 1);

    apply({ type: "removeAgent", agentId: "web-1", isForGood: true, isConnectedToo: true });
    for (const command of inFlight) apply(command);

    assert.deepEqual([...machine.view.agents.keys()], []);
    assert.ok(join("web-1", "bb").isAccepted);
  });
