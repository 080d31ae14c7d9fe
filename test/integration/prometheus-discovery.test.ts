/** Tests `/api/v1/sd/prometheus`, also with a real Prometheus and the configuration in examples/prometheus. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { startProgram } from "../bench/support/program.js";
import type { TargetGroup } from "../../modules/discovery/coordinator/prometheus-targets.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

test("the list has every node of the clusters that the caller may see", async (t) => {
  const many = Array.from({ length: 600 }, (_, at) => `127.0.0.1:${at + 2}`);
  const tier = await startTestTier({
    yaml: `clusters: {web: {type: tcp, nodes: [{addr: "127.0.0.1:1", rack: r1, tags: [canary]}]}, shop: {type: tcp, health_checks: [], nodes: ${JSON.stringify(many)}}}`,
  });
  atEnd(t, () => tier.stop());
  const token = (
    await succeed(tier, "access", "create", "one", "--role", "viewer", "--cluster", "web")
  ).trim();
  const request = (query: string, headers = {}) =>
    fetch(`http://${tier.coordinator.httpAddress}/api/v1/sd/prometheus${query}`, { headers });
  const targets = async (query: string, headers = {}) =>
    ((await (await request(query, headers)).json()) as TargetGroup[])
      .flatMap((group) => group.targets)
      .sort();

  assert.deepEqual(await targets(""), ["127.0.0.1:1", ...many].sort());
  assert.deepEqual(await targets("?cluster=shop"), many.toSorted());
  assert.deepEqual(await targets("", { authorization: `Bearer ${token}` }), ["127.0.0.1:1"]);
  const details = async (headers = {}) =>
    (await (await request("?cluster=web", headers)).text()).match(/"r1"|canary/g);
  assert.deepEqual(await details({ authorization: `Bearer ${token}` }), ["canary", '"r1"']);
  assert.equal(await details(), null, "a guest sees no tags and attributes");
  assert.equal((await request("?cluster=wbe")).status, 404);
  assert.equal((await request("", { authorization: "Bearer wrong" })).status, 401);
});

longTest(
  "Prometheus finds the nodes, follows their state, and keeps them without a coordinator",
  async (t) => {
    const [kept, killed] = [await startWebServer(), await startWebServer()];
    for (const server of [kept, killed]) atEnd(t, () => server.stop());
    const nodes = `[{addr: "${kept.addr}", rack: r1}, {addr: "${killed.addr}", rack: r2}]`;
    const tier = await startTestTier({
      yaml: `clusters: {web: {type: tcp, nodes: ${nodes}, health_checks: [{type: tcp, every: 200ms, timeout: 30s}]}}`,
      withAgent: true,
    });
    atEnd(t, () => tier.stop());
    const folder = await temporaryFolder(t);
    const example = readFileSync(
      new URL("../../examples/prometheus/prometheus.yml", import.meta.url),
      "utf8",
    );
    const file = join(folder, "prometheus.yml");
    const token = await succeed(tier, "access", "create", "prometheus", "--role", "viewer");
    writeFileSync(join(folder, "clusterduck.token"), token);
    writeFileSync(
      file,
      example
        .replace("127.0.0.1:8484", tier.coordinator.httpAddress ?? "")
        .replace("/etc/prometheus", folder),
    );
    const address = `127.0.0.1:${await freePort()}`;
    const args = [
      `--config.file=${file}`,
      `--storage.tsdb.path=${folder}/data`,
      `--web.listen-address=${address}`,
    ];
    const prometheus = await startProgram({ command: "prometheus", args, readyWhen: null });
    atEnd(t, () => prometheus.stop());
    const targets = async () => {
      type Target = Record<"labels" | "discoveredLabels", Record<string, string>>;
      const response = await fetch(`http://${address}/api/v1/targets`);
      const { data } = (await response.json()) as { data: { activeTargets: Target[] } };
      return data.activeTargets
        .map(({ labels, discoveredLabels }) =>
          [
            labels["cluster"],
            labels["rack"],
            labels["instance"],
            discoveredLabels["__meta_clusterduck_state"],
          ].join(" "),
        )
        .sort();
    };
    const expected = (state: string) => [`web r1 ${kept.addr} healthy`, `web r2 ${killed.addr} ${state}`];
    const untilListed = (state: string) =>
      until(
        async () => isDeepStrictEqual(await targets().catch(() => []), expected(state)),
        `a node is ${state}`,
      );

    await untilListed("healthy");
    await killed.stop();
    await untilListed("down");

    const errorsBefore = prometheus.output().split("Unable to refresh").length;
    await tier.coordinator.stop();
    await until(
      () => prometheus.output().split("Unable to refresh").length > errorsBefore,
      "a refresh has failed",
    );
    assert.deepEqual(await targets(), expected("down"));
  },
);
