import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../common/config/load.js";
import { DAY_MS } from "../../common/text/duration.js";
import { IncidentTier } from "../../test/support/incident-tier.js";
import type { NodeCertificateCondition } from "../state/tier/model.js";
import { dueAlerts } from "./due-alerts.js";

test("an expiring certificate is resent to Alertmanager until it is renewed, and its resolution for 5 minutes", () => {
  const yaml =
    "{notifications: {alerts: {via: alertmanager, url_file: /url}}, clusters: {web: {type: tcp, nodes: ['10.0.0.1:443']}}}";
  const tier = new IncidentTier(
    ...Object.values(parseConfigText(yaml, "/duck.yaml", {}).replicated.clusters),
  );
  const condition: NodeCertificateCondition = {
    kind: "nodeCertificate",
    coordinator: "",
    cluster: "web",
    endsAtMs: tier.atMs + 9 * DAY_MS,
    sinceMs: tier.atMs,
    addrs: ["10.0.0.1:443"],
    nodes: 1,
  };
  const dueIn = (laterMs: number) =>
    dueAlerts(tier.machine.view, tier.atMs + laterMs).map(({ alert }) => alert);

  tier.propose({ type: "noteCondition", condition, isOver: false });
  tier.pass(1_000);
  const [firing, ...others] = dueIn(0);
  assert.deepEqual([firing?.end, others], [{ expiresInMs: 300_000 }, []]);
  assert.deepEqual(dueIn(DAY_MS), [firing]);

  const resolvedAtMs = tier.atMs;
  tier.propose({ type: "noteCondition", condition, isOver: true });
  tier.pass(1_000);
  assert.deepEqual(
    dueIn(0).map(({ labels, end }) => [labels, end]),
    [[firing?.labels, { resolvedAtMs }]],
  );
  assert.deepEqual(dueIn(300_000), []);
});
