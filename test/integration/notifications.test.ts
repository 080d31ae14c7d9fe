/** People are told of an incident: here by a real Alertmanager, which they ask. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

type Alert = {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: { readonly summary: string; readonly description: string };
};

test("Alertmanager has one alert from the first failure until all is well, and nobody sees where it is", async (t) => {
  const alertmanager = await startAlertmanager(t);
  const alerts = async (): Promise<readonly Alert[]> =>
    (await (await fetch(`${alertmanager}/api/v2/alerts`)).json()) as readonly Alert[];
  const [one, two] = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all([one.stop(), two.stop()]));
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: http
    nodes: ["${one.addr}", "${two.addr}"]
    health_checks: [{type: http, url: /health, every: 100ms, timeout: 500ms}]
    incidents: {wait: 100ms, settle: 100ms}
    triggers:
      - name: people
        do: {type: notify, via: alertmanager, url: "${alertmanager}", labels: {team: shop}}
`,
  });
  atEnd(t, () => tier.stop());
  await succeed(tier, "wait", "nodes", "web", "--timeout", "1m");

  await one.stop();

  const alert = await until(async () => (await alerts())[0] ?? null, "an alert");
  const [id = ""] = (await succeed(tier, "incidents", "list", "-o", "name")).split("\n");
  assert.deepEqual(alert.labels, {
    ...{ alertname: "ClusterduckIncident", cluster: "web", incident: id, team: "shop" },
  });
  assert.equal(alert.annotations.summary, "web: 1 of 2 nodes down");
  assert.match(
    alert.annotations.description,
    new RegExp(`^${one.addr} of web has been down since .* 1 of 2 nodes is healthy\\.$`),
  );
  assert.match(await succeed(tier, "incidents", "ack"), /^Incident \d+, open: .*\n\S+ looks after it\.\n/);
  assert.ok(!(await succeed(tier, "config", "show")).includes(alertmanager));

  const again = await startWebServer(one.port);
  atEnd(t, () => again.stop());

  await until(async () => (await alerts()).length === 0, "no alert any more");
  const shown = await succeed(tier, "incidents", "show");
  assert.match(shown, /^Incident \d+, over: web is healthy again after /);
  assert.match(
    shown,
    /opened: told people\n(?:.*\n)*.*acknowledged: told people\n(?:.*\n)*.*over: told people\n/,
  );
});

/** Its URL. */
async function startAlertmanager(t: TestContext): Promise<string> {
  const folder = await temporaryFolder(t);
  const port = await freePort();
  const config = join(folder, "alertmanager.yml");
  writeFileSync(config, "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n");
  const child = spawn(
    "prometheus-alertmanager",
    [
      ...[`--config.file=${config}`, `--storage.path=${folder}`, "--cluster.listen-address="],
      `--web.listen-address=127.0.0.1:${port}`,
    ],
    { stdio: "ignore" },
  );
  atEnd(t, () => void child.kill("SIGKILL"));
  const url = `http://127.0.0.1:${port}`;
  await until(
    () =>
      fetch(`${url}/-/ready`).then(
        ({ ok }) => ok,
        () => false,
      ),
    "Alertmanager answers",
  );
  return url;
}
