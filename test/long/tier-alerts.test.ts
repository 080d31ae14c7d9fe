import assert from "node:assert/strict";
import { startAlertmanager } from "../support/alertmanager.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";

longTest("a new leader resends the alert that Alertmanager lost", async (t) => {
  const { url, alerts, stop, start } = await startAlertmanager(t);
  const tier = await startCoordinatorTier(t, {
    yaml: `
clusters:
  web:
    type: http
    nodes: ["127.0.0.1:${await freePort()}"]
    health_checks: [{type: http, url: /, every: 200ms}]
    incidents: {wait: 1s}
    triggers: [{do: {type: notify, via: alertmanager, url: "${url}"}}]
`,
  });
  const { labels } = await eventually("an alert", async () => (await alerts())[0] ?? null);
  const leader = await tier.leader();

  await stop();
  await start();
  await leader.program().kill();

  const resent = await eventually("the alert is back", async () => (await alerts())[0] ?? null);
  assert.deepEqual(resent.labels, labels);
});
