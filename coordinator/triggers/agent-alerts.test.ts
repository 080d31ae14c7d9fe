import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../common/config/load.js";
import { IncidentTier } from "../../test/support/incident-tier.js";
import { dueAlerts } from "./due-alerts.js";

test("lost agents are resent as one alert until the last returns, and its resolution for 5 minutes", () => {
  const yaml =
    "{notifications: {alerts: {via: alertmanager, url_file: /url}}, clusters: {db: {type: tcp, nodes: ['127.0.0.1:1']}, web: {type: tcp, nodes: ['127.0.0.1:1']}}}";
  const tier = new IncidentTier(
    ...Object.values(parseConfigText(yaml, "/duck.yaml", {}).replicated.clusters),
  );
  const reportedMs = tier.atMs;
  const labels = { alertname: "ClusterduckAgentLost", reported: new Date(reportedMs).toISOString() };
  const dueAfter = (...agents: string[]) => {
    const condition = { kind: "lostAgents", coordinator: "", reportedMs, agents } as const;
    tier.propose({ type: "noteCondition", condition, isOver: agents.length === 0 });
    tier.pass(1_000);
    return dueAlerts(tier.machine.view, tier.atMs).map(({ alert }) => [alert.labels, alert.end]);
  };

  assert.deepEqual(dueAfter("a", "b"), [[labels, { expiresInMs: 300_000 }]]);
  assert.deepEqual(dueAfter("b"), [[labels, { expiresInMs: 300_000 }]]);
  assert.deepEqual(dueAfter(), [[labels, { resolvedAtMs: reportedMs + 2_000 }]]);
  assert.deepEqual(dueAlerts(tier.machine.view, tier.atMs + 300_000), []);
});
