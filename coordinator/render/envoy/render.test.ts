import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { ENVOY_GOLDEN, envoyConfig, envoyGoldenViews } from "../../../test/support/envoy-golden.js";
import { clusterSlice, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { XDS_KINDS } from "../../../common/model/envoy-resources.js";
import { renderEnvoy } from "./render.js";

for (const [name, view] of Object.entries(envoyGoldenViews)) {
  test(`renders ${name} as in test/golden/envoy/${name}.json`, () => {
    const rendering = renderEnvoy(view);

    assert.equal(rendering.kind, "rendered");
    const text = rendering.files[0]?.text ?? "";
    const path = join(ENVOY_GOLDEN, `${name}.json`);
    if (process.env["UPDATE_GOLDEN"] === "1") {
      mkdirSync(ENVOY_GOLDEN, { recursive: true });
      writeFileSync(path, text);
    }
    assert.equal(text, readFileSync(path, "utf8"));
  });
}

test("a node change alters only the endpoints of its cluster", () => {
  const partsWith = (place: "in" | "out"): Readonly<Record<string, unknown>> => {
    const nodes = [nodeSlice("10.0.0.1:80", { place }), nodeSlice("10.0.0.2:80")];
    const rendering = renderEnvoy(viewOf(envoyConfig(), [clusterSlice(nodes)]));
    assert.equal(rendering.kind, "rendered");
    assert.equal(rendering.routable.has("web/10.0.0.1:80"), place === "in");
    return JSON.parse(rendering.files[0]?.text ?? "") as Readonly<Record<string, unknown>>;
  };

  const [before, after] = [partsWith("in"), partsWith("out")];

  assert.notDeepEqual(before["endpoints"], after["endpoints"]);
  assert.deepEqual({ ...before, endpoints: null }, { ...after, endpoints: null });
});

test("unsupported node settings produce warnings, and hostile text cannot alter the JSON structure", () => {
  const hostile = 'x"}],"evil":[{"a":"';
  const nodes = [
    nodeSlice("10.0.0.1:80", { attributes: { cookie: "a", weight: 70_000, sni: hostile, ssl: true } }),
    nodeSlice("[fe80::1%eth0]:80"),
    nodeSlice("10.0.0.3:80", { attributes: { maxconn: 5 } }),
  ];

  const rendering = renderEnvoy(viewOf(envoyConfig(), [clusterSlice(nodes)]));

  assert.equal(rendering.kind, "rendered");
  for (const word of [
    /"cookie"/,
    /10.0.0.1:80.* "weight" is ignored: got 70000/,
    /does not support IPv6 zones/,
    /maxconn is ignored/,
  ])
    assert.ok(
      rendering.warnings.some((warning) => word.test(warning)),
      String(word),
    );
  const text = rendering.files[0]?.text ?? "";
  assert.deepEqual(Object.keys(JSON.parse(text) as object), [...XDS_KINDS]);
});

test("a cluster without nodes is refused unless the operator allows it", () => {
  assert.equal(renderEnvoy(viewOf(envoyConfig(), [clusterSlice([])])).kind, "refused");
  assert.equal(renderEnvoy(viewOf(envoyConfig({ mayBeEmpty: true }), [clusterSlice([])])).kind, "rendered");
});
