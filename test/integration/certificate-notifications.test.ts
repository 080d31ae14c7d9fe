/** An expiring certificate of a node, from the health check to a real Alertmanager and the other receivers. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { createServer } from "node:https";

import { formatAddress } from "../../common/model/address.js";
import { startAlertmanager } from "../support/alertmanager.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startExim } from "../support/exim.js";
import { listenForTest } from "../support/listening.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

type Page = {
  readonly event_action: string;
  readonly dedup_key: string;
  readonly payload: { severity: string };
};

longTest("every receiver gets one message before the expiry and one after the renewal", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const expiring = authority.issue(["IP:127.0.0.1"], { days: 5 });
  const day = new Date(new X509Certificate(expiring.cert).validTo).toISOString().slice(0, 10);
  const server = createServer(expiring, (_, response) => response.end());
  const addr = formatAddress((await listenForTest(t, server)).address);
  const [alertmanager, exim] = await Promise.all([startAlertmanager(t), startExim(t)]);
  const { url, received } = await startReceiver(t, [respondWith(200)]);
  const bodiesOf = (via: string): readonly string[] =>
    received.filter((each) => each.url === `/${via}`).map(({ body }) => body);
  const tier = await startTestTier({
    yaml: `notifications:
  slack: {via: slack, url: "${url}/slack"}
  teams: {via: teams, url: "${url}/teams"}
  hook: {via: url, url: "${url}/url"}
  pager: {via: pagerduty, url: "${url}/pagerduty", routing_key: key}
  alerts: {via: alertmanager, url: "${alertmanager.url}", labels: {team: shop}}
  mail: {via: mail, server: "smtp://127.0.0.1:${exim.port}", from: duck, to: root}
clusters:
  web:
    type: http
    nodes: ["${addr}"]
    health_checks: [{type: http, tls: {ca_file: "${authority.caFile}"}, every: 100ms, timeout: 10s}]
    incidents: {wait: 100ms, settle: 100ms}
`,
  });
  atEnd(t, () => tier.stop());

  const alert = await until(async () => (await alertmanager.alerts())[0] ?? null, "an alert fires");
  await until(() => received.length >= 4 && exim.mails().length >= 1, "all receivers have the warning");
  const { reported, ...labels } = alert.labels;
  assert.deepEqual(labels, {
    alertname: "ClusterduckNodeCertificateExpiring",
    cluster: "web",
    expires: day,
    node: addr,
    team: "shop",
  });
  assert.ok(Date.parse(reported ?? "") > 0);
  assert.match(await succeed(tier, "nodes", "list", "web"), /healthy/);

  server.setSecureContext(authority.issue(["IP:127.0.0.1"]));

  await until(async () => (await alertmanager.alerts()).length === 0, "the alert is resolved");
  await until(() => received.length >= 8 && exim.mails().length >= 2, "all receivers have the resolution");
  const mails = exim.mails().map(({ body }) => body.replaceAll("=\n", ""));
  for (const [warning = "", resolution = "", ...more] of [
    ...["slack", "teams", "url", "pagerduty"].map(bodiesOf),
    mails,
  ]) {
    assert.ok(warning.includes(`certificate of ${addr} in web expires on ${day}`), warning);
    assert.match(resolution, /was replaced/);
    assert.deepEqual(more, []);
  }
  const pages = bodiesOf("pagerduty").map((body) => JSON.parse(body) as Page);
  assert.deepEqual(
    pages.map((page) => [page.event_action, page.dedup_key, page.payload.severity]),
    ["trigger", "resolve"].map((action) => [action, pages[0]?.dedup_key, "warning"]),
  );
  assert.equal(await succeed(tier, "incidents", "list", "-o", "name"), "");
});
