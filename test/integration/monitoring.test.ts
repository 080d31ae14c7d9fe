/** Checks the metrics against Prometheus, the alerting rules and the Grafana dashboard. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { parse } from "yaml";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { longTest } from "../support/effort.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const RULES = join(ROOT, "deploy/prometheus/clusterduck.rules.yaml");

type Dashboard = {
  readonly panels: readonly {
    readonly title: string;
    readonly targets?: readonly { readonly expr: string }[];
  }[];
};

type Rule = {
  readonly alert: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly runbook?: string };
};

test("each alert links to its own section of the troubleshooting page, which gives its severity", () => {
  const { groups } = parse(readFileSync(RULES, "utf8")) as { groups: readonly { rules: readonly Rule[] }[] };
  const page = readFileSync(join(ROOT, "docs/troubleshooting.md"), "utf8");

  const sections = [...page.matchAll(/^### (Clusterduck\w+)\n\n(\w+)\./gm)].map(
    ([, name = "", severity = ""]) => [
      name,
      severity.toLowerCase(),
      `docs/troubleshooting.md#${name.toLowerCase()}`,
    ],
  );

  const alerts = groups.flatMap(({ rules }) =>
    rules.map(({ alert, labels, annotations }) => [alert, labels.severity, annotations.runbook]),
  );
  assert.deepEqual(sections, alerts);
});

longTest("each alerting rule fires in its test scenario and in no other", async () => {
  needProgram("prometheus");
  const files = ["alerts.yaml", "alerts-days.yaml"].map((name) => join(ROOT, "test/support", name));
  await promisify(execFile)("promtool", ["test", "rules", ...files]);
});

longTest(
  "Prometheus accepts all metrics and rules, and every dashboard panel's query returns data",
  async (t) => {
    needProgram("prometheus");
    const server = await startWebServer();
    atEnd(t, () => server.stop());
    const primary = await startRedis();
    const replica = await startRedis({ config: { replicaof: `127.0.0.1 ${primary.port}` } });
    atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
    const tier = await startTestTier({
      withAgent: true,
      yaml: `
clusters:
  cache:
    type: redis
    nodes: ["${primary.addr}", "${replica.addr}"]
    health_checks: [{type: info, every: 200ms}]
  web:
    type: http
    nodes: ["${server.addr}", "127.0.0.1:9"]
    health_checks: [{type: http, url: /, every: 200ms}]
    triggers: [{on: active, do: {type: shell, commands: "true"}}]
    balancers: [{type: template, name: edge, template: "{{ cluster.name }}", path: FOLDER/list, reload: none}]
`,
    });
    atEnd(t, () => tier.stop());
    await tier.eventually(["nodes", "list"], ({ out }) => / healthy /.test(out) && / down /.test(out));
    await succeed(tier, "nodes", "disable", "web", "127.0.0.1:9");
    await succeed(tier, "wait", "nodes", "cache");
    await succeed(tier, "nodes", "promote", "cache", replica.addr);
    const source = tier.coordinator.httpAddress ?? "";
    const metrics = await (await fetch(`http://${source}/metrics`)).text();
    const checked = promisify(execFile)("promtool", ["check", "metrics"]);
    checked.child.stdin?.end(metrics);
    assert.equal((await checked).stderr, "");

    const callApi = await startPrometheus(t, source);

    const { panels } = JSON.parse(
      readFileSync(join(ROOT, "deploy/grafana/clusterduck.json"), "utf8"),
    ) as Dashboard;
    const queries = panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => ({ title, expr })));
    assert.ok(queries.length > 10);
    for (const { title, expr } of queries) {
      const query = expr.replaceAll("$cluster", ".*").replaceAll("$__rate_interval", "10s");
      await until(async () => {
        const { result } = await callApi<{ result: readonly unknown[] }>("query", { query });
        return result.length > 0;
      }, `panel "${title}" shows something: ${query}`);
    }
    const { groups } = await callApi<{ groups: readonly { rules: readonly { health: string }[] }[] }>(
      "rules",
      {},
    );
    assert.deepEqual([...new Set(groups.flatMap(({ rules }) => rules.map(({ health }) => health)))], ["ok"]);
  },
);

/**
 * Starts a real Prometheus that scrapes a coordinator. Resolves with an API client once the rules have been evaluated.
 */
async function startPrometheus(t: TestContext, target: string) {
  const folder = await temporaryFolder(t);
  const file = join(folder, "prometheus.yml");
  const config = {
    global: { scrape_interval: "1s", evaluation_interval: "1s" },
    rule_files: [RULES],
    scrape_configs: [{ job_name: "clusterduck", static_configs: [{ targets: [target] }] }],
  };
  await writeFile(file, JSON.stringify(config));
  const address = `127.0.0.1:${await freePort()}`;
  const args = [`--config.file=${file}`, `--storage.tsdb.path=${folder}/data`];
  const server = spawn("prometheus", [...args, `--web.listen-address=${address}`], { stdio: "ignore" });
  const ended = once(server, "exit");
  atEnd(t, async () => {
    server.kill("SIGKILL");
    await ended;
  });
  const callApi = async <Answer>(
    path: string,
    parameters: Readonly<Record<string, string>>,
  ): Promise<Answer> => {
    const answer = await fetch(
      `http://${address}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`,
    );
    const { status, data, error } = (await answer.json()) as { status: string; data: Answer; error?: string };
    assert.equal(status, "success", error);
    return data;
  };
  await until(async () => {
    const { groups } = await callApi<{ groups: readonly { lastEvaluation: string }[] }>("rules", {}).catch(
      () => ({
        groups: [],
      }),
    );
    return groups.length > 0 && groups.every(({ lastEvaluation }) => !lastEvaluation.startsWith("0001"));
  }, "Prometheus evaluates the rules");
  return callApi;
}
