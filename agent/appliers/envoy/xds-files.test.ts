import assert from "node:assert/strict";
import { test } from "node:test";

import { envoyConfig } from "../../../test/support/envoy-golden.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { renderEnvoy } from "../../../coordinator/render/envoy/render.js";
import { listenerEndpointsOf } from "./applier.js";
import { toXdsFiles, withEndpoints } from "./xds-files.js";

const place = { path: "/etc/envoy/envoy.yaml", balancer: "edge" };

test("a node change alters one file, and each file is written before it is referenced", () => {
  const before = toXdsFiles(renderWith("in"), place);
  const after = toXdsFiles(renderWith("out"), place);

  const changed = after.flat().filter(({ text }, at) => before.flat()[at]?.text !== text);

  assert.deepEqual(
    changed.map(({ path }) => path),
    ["/etc/envoy/envoy.yaml.d/endpoints-web.json"],
  );
  const written = new Set<string>();
  let references = 0;
  for (const step of after) {
    for (const { text } of step)
      for (const [, path = ""] of text.matchAll(/"path_config_source": \{"path": "([^"]+)"/g)) {
        assert.ok(written.has(path), `${path} is named too early`);
        references++;
      }
    for (const { path } of step) written.add(path);
  }
  assert.ok(references > 0);
  assert.equal(written.size, 6);
});

test("withEndpoints replaces the endpoints of an earlier rendering and keeps the rest", () => {
  const good = renderWith("in");

  const text = withEndpoints(good, renderWith("out", { algorithm: "leastconn" }));

  assert.equal(text, renderWith("out"));
});

test("routes are written after a new cluster, and before a cluster is removed", () => {
  const orderOf = (from: readonly string[], to: readonly string[]): readonly string[] => {
    const current = toXdsFiles(renderRoutesTo(from), place)
      .flat()
      .find(({ path }) => path.endsWith("/clusters.json"));
    return toXdsFiles(renderRoutesTo(to), place, current?.text)
      .map((step) =>
        step.flatMap(({ path }) => /\/(routes|clusters|listeners)\b/.exec(path)?.[1] ?? []).join(),
      )
      .filter((step) => step !== "");
  };

  assert.deepEqual(orderOf(["shop"], ["shop", "api"]), ["clusters", "routes", "listeners"]);
  assert.deepEqual(orderOf(["shop", "api"], ["shop"]), ["routes", "clusters", "listeners"]);
});

test("the address of a listener is found, with and without routes", () => {
  assert.deepEqual(listenerEndpointsOf(renderWith("in")), [{ host: "0.0.0.0", port: 443 }]);
  assert.deepEqual(listenerEndpointsOf(renderRoutesTo(["shop"])), [
    { host: "127.0.0.1", port: 80 },
    { host: "::1", port: 81 },
  ]);
});

function renderRoutesTo(clusters: readonly string[]): string {
  const routes = clusters.map((cluster) => ({ path: `/${cluster}`, cluster }));
  const frontends = { edge: { bind: ["127.0.0.1:80", "[::1]:81"], options: [], routes } };
  const slices = clusters.map((name) => clusterSlice([nodeSlice("10.0.0.1:80")], { name }));
  const rendering = renderEnvoy(viewOf(envoyConfig({ deliver: "local", clusters, frontends }), slices));
  assert.equal(rendering.kind, "rendered");
  return rendering.files[0]?.text ?? "";
}

function renderWith(place: "in" | "out", changes: Parameters<typeof envoyConfig>[0] = {}): string {
  const rendering = renderEnvoy(
    viewOf(
      envoyConfig({
        deliver: "local",
        frontends: { web: { bind: [":443 ssl crt /etc/site.pem"], options: [] } },
        ...changes,
      }),
      [clusterSlice([nodeSlice("10.0.0.1:80", { place }), nodeSlice("10.0.0.2:80")])],
    ),
  );
  assert.equal(rendering.kind, "rendered");
  return rendering.files[0]?.text ?? "";
}

test("last good settings with a panic mode get no endpoint that is out of rotation", () => {
  const textOf = (value: number, ...statuses: readonly string[]): string =>
    JSON.stringify({
      clusters: [{ name: "web", common_lb_config: { healthy_panic_threshold: { value } } }],
      endpoints: [
        {
          cluster_name: "web",
          endpoints: [{ lb_endpoints: statuses.map((health_status) => ({ health_status })) }],
        },
      ],
    });

  const merged = withEndpoints(textOf(1), textOf(0, "DRAINING", "HEALTHY", "UNHEALTHY"));

  assert.deepEqual(JSON.parse(merged), JSON.parse(textOf(1, "HEALTHY")));
});
