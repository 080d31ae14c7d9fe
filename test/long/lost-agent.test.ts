/** A lost agent, from its stream to a real Alertmanager, a real mail relay and the other receivers. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { startAlertmanager } from "../support/alertmanager.js";
import { atEnd } from "../support/at-end.js";
import { startExim } from "../support/exim.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

test("every receiver gets one message when an agent is lost and one when it returns", async (t) => {
  const [alertmanager, exim] = await Promise.all([startAlertmanager(t), startExim(t)]);
  const { url, received } = await startReceiver(t, [respondWith(200)]);
  const bodiesOf = (via: string) => received.filter((each) => each.url === `/${via}`).map(({ body }) => body);
  const tier = await startTestTier({
    yaml: `notifications:
  slack: {via: slack, url: "${url}/slack"}
  teams: {via: teams, url: "${url}/teams"}
  hook: {via: url, url: "${url}/url"}
  pager: {via: pagerduty, url: "${url}/pagerduty", routing_key: key}
  alerts: {via: alertmanager, url: "${alertmanager.url}"}
  mail: {via: mail, server: "smtp://127.0.0.1:${exim.port}", from: duck, to: root}
clusters: {db: {type: tcp, incidents: {settle: 100ms}}, web: {type: tcp}}
`,
  });
  atEnd(t, () => tier.stop());
  const startAgent = () => startTestAgent(t, tier, "agent: {id: lb1, dns: false, http: false}");
  const stopAgent = startAgent();
  await tier.eventually(["events"], ({ out }) => out.includes("connected for the first time"));

  await stopAgent();
  const alert = await until(async () => (await alertmanager.alerts())[0] ?? null, "an alert fires");
  await until(() => received.length >= 4 && exim.mails().length >= 1, "all receivers have the loss");
  startAgent();
  await until(async () => (await alertmanager.alerts()).length === 0, "the alert is resolved");
  await until(() => received.length >= 8 && exim.mails().length >= 2, "all receivers have the return");

  assert.equal(alert.labels["alertname"], "ClusterduckAgentLost");
  const mails = exim.mails().map(({ body }) => body.replaceAll("=\n", ""));
  for (const bodies of [mails, ...["slack", "teams", "url", "pagerduty"].map(bodiesOf)])
    assert.deepEqual(
      bodies.map((body) => /lb1 .*?is (disconnected|connected again)/.exec(body)?.[1]),
      ["disconnected", "connected again"],
    );
  const [first, second] = bodiesOf("pagerduty").map((body) => JSON.parse(body) as Record<string, string>);
  assert.deepEqual([first?.["event_action"], second?.["event_action"]], ["trigger", "resolve"]);
  assert.equal(first?.["dedup_key"], second?.["dedup_key"]);
});
