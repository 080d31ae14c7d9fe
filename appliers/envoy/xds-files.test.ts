import assert from "node:assert/strict";
import { test } from "node:test";

import { envoyConfig } from "../../test/support/envoy-golden.js";
import { clusterSlice, nodeSlice, viewOf } from "../../test/support/haproxy-views.js";
import { renderEnvoy } from "../../coordinator/render/envoy/render.js";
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
  for (const step of after) {
    for (const { text } of step)
      for (const [, path = ""] of text.matchAll(/"path_config_source": \{"path": "([^"]+)"/g))
        assert.ok(written.has(path), `${path} is named too early`);
    for (const { path } of step) written.add(path);
  }
  assert.equal(written.size, 6);
});

test("withEndpoints replaces the endpoints of an earlier rendering and keeps the rest", () => {
  const good = renderWith("in");

  const text = withEndpoints(good, renderWith("out", { algorithm: "leastconn" }));

  assert.equal(text, renderWith("out"));
});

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
