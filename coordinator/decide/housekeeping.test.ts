import assert from "node:assert/strict";
import { test } from "node:test";
import { aCluster, aNode, aRecord, aState } from "../../test/support/decision-fixtures.js";
import type { Command } from "../state/commands.js";
import { FEATURE_LEVEL } from "../state/features.js";
import type { AgentRecord, NodeRecord } from "../state/model.js";
import { AGENT_GRACE_MS } from "../../common/model/lost-agents.js";
import { AGENT_RETENTION_MS, agentChores, nodeChores } from "./housekeeping.js";
import type { AgentSessionInfo } from "./housekeeping.js";

const SEEN: AgentSessionInfo = {
  id: "a1",
  bootId: "b1",
  host: "h1",
  zone: "z1",
  labels: { rack: "7" },
  version: "1",
  networkIdentity: "here",
  isConnected: true,
  proxies: ["web"],
  lostCause: "",
};
const RECORD: AgentRecord = {
  id: "a1",
  bootId: "b1",
  host: "h1",
  zone: "z1",
  labels: { rack: "7" },
  version: "1",
  state: "connected",
  sinceMs: 0,
  proxies: ["web"],
  networkIdentity: "here",
};

function commands(
  record: AgentRecord | null,
  seen: readonly AgentSessionInfo[],
  awayMs = 0,
): readonly Command[] {
  const agents = new Map(record === null ? [] : [[record.id, record]]);
  const featureLevel = { level: FEATURE_LEVEL, version: "1" };
  return agentChores(
    { agents, nodes: new Map([["cache/h1:6379", {}]]), joinedAgents: new Map(), featureLevel },
    seen,
    () => 0,
    awayMs,
  ).map(({ command }) => command);
}

function chores(...args: Parameters<typeof commands>): readonly string[] {
  return commands(...args).map(({ type }) => type);
}

test("an agent is recorded when it connects, reconnects, restarts or reports new details", () => {
  assert.deepEqual(chores(null, [SEEN]), ["agentFound"]);
  assert.deepEqual(chores({ ...RECORD, state: "lost" }, [SEEN]), ["agentFound"]);
  assert.deepEqual(chores({ ...RECORD, bootId: "b0" }, [SEEN]), ["agentFound"]);
  assert.deepEqual(chores({ ...RECORD, proxies: [] }, [SEEN]), ["agentFound"]);
  assert.deepEqual(chores(RECORD, [SEEN]), []);
});

test("an agent is lost only after the grace period, even if this coordinator never saw it", () => {
  const away = { ...SEEN, isConnected: false, lostCause: "the stream broke" };

  assert.deepEqual(chores(RECORD, [away], AGENT_GRACE_MS - 1), []);
  assert.deepEqual(chores(RECORD, [away], AGENT_GRACE_MS), ["agentLost"]);
  assert.deepEqual(chores(RECORD, [], AGENT_GRACE_MS), ["agentLost"]);
  assert.deepEqual(chores({ ...RECORD, state: "lost" }, [], AGENT_GRACE_MS), []);
});

test("the log records the nodes that an agent fences, and whether it exited or may only be partitioned", () => {
  const guarding = { ...SEEN, guards: ["cache/h1:6379"] } as const;
  const away = { ...guarding, isConnected: false };
  const lost = (seen: readonly AgentSessionInfo[]): unknown => commands(RECORD, seen, AGENT_GRACE_MS)[0];
  const command = { type: "agentLost", agentId: "a1", bootId: "b1", cause: "it did not reconnect" };

  assert.deepEqual(chores(RECORD, [guarding]), ["agentFound"]);
  assert.deepEqual(chores({ ...RECORD, guards: guarding.guards }, [guarding]), []);
  assert.deepEqual(chores({ ...RECORD, guards: guarding.guards }, [SEEN]), [], "it is about to tell");
  assert.deepEqual(
    chores({ ...RECORD, guards: guarding.guards }, [{ ...SEEN, guards: ["old/h1:6379"] }]),
    [],
    "renamed",
  );
  assert.deepEqual(lost([{ ...away, hasGoneSilent: true }]), command);
  assert.deepEqual(lost([]), command);
  assert.deepEqual(lost([{ ...away, hasGoneSilent: false }]), { ...command, hasEnded: true });
});

test("overrides expire, and nodes that stay down are purged unless an operator set them aside", () => {
  const drained = { kind: "drain", reason: "", untilMs: 5_000 } as const;
  const maintained = { kind: "maintenance", reason: "", untilMs: null } as const;
  const down = { state: "down", sinceMs: 1_000 } as const;
  const state = aState(
    [aCluster({ purgeUnavailableMs: 4_000 })],
    [
      aRecord(aNode(1), { overlay: drained }),
      aRecord(aNode(2), down),
      aRecord(aNode(3), { ...down, overlay: maintained }),
      aRecord(aNode(4), { ...down, sinceMs: 4_000 }),
      aRecord(aNode(5)),
      aRecord(aNode(6)),
    ],
  );

  assert.deepEqual(nodeChores(state, 4_999), []);
  assert.deepEqual(
    nodeChores(state, 5_000).map((chore) => chore.key),
    [`overlay web/${aNode(1).addr}`, `purge web/${aNode(2).addr}`],
  );
});

test("no node is purged while most of its cluster is down", () => {
  const down = { state: "down", sinceMs: 1_000 } as const;
  const state = aState(
    [aCluster({ purgeUnavailableMs: 4_000 })],
    [aRecord(aNode(1), down), aRecord(aNode(2), down), aRecord(aNode(3))],
  );
  assert.deepEqual(nodeChores(state, 60_000), []);

  state.nodes.set("web/new", aRecord({ cluster: "web", addr: "new" }));

  assert.equal(nodeChores(state, 60_000).length, 2);
});

test("an agent that stays lost for a day is removed, unless a node that it declared may still be serving", () => {
  const declared = { source: "agent", declaredBy: "a1" } as const;
  const lost = { ...RECORD, state: "lost", sinceMs: 1_000 } as const;
  const choresWith = (agent: AgentRecord, ...nodes: NodeRecord[]): readonly unknown[] => {
    const state = aState([aCluster()], [aRecord(aNode(8)), aRecord(aNode(9)), ...nodes]);
    return nodeChores({ ...state, agents: new Map([["a1", agent]]) }, 1_000 + AGENT_RETENTION_MS).map(
      ({ command }) => command,
    );
  };
  const forgotten = [{ type: "removeAgent", agentId: "a1" }];
  const local = { cluster: "web", addr: "127.0.0.1:80" };

  assert.deepEqual(choresWith(lost), forgotten);
  assert.deepEqual(choresWith(lost, aRecord(aNode(1), { ...declared, state: "down" })), forgotten);
  assert.deepEqual(choresWith(lost, aRecord(local, { ...declared, state: "unknown" })), forgotten);
  assert.deepEqual(choresWith(lost, aRecord(aNode(1), { ...declared, state: "unknown" })), []);
  for (const key of ["guards", "formerGuards"])
    assert.deepEqual(choresWith({ ...lost, [key]: ["web/127.0.0.1:80"] }, aRecord(local)), []);
  assert.deepEqual(choresWith({ ...lost, sinceMs: 1_001 }), []);
  assert.deepEqual(choresWith({ ...lost, state: "connected" }), []);
});
