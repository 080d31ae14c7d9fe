import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { clusterSlice, nodeSlice, viewOf } from "../../test/support/haproxy-views.js";
import type { BalancerView } from "./balancer-view.js";
import { renderEnvoy } from "./envoy/render.js";
import { renderHaproxy } from "./haproxy/render.js";
import { renderNginx } from "./nginx/render.js";
import type { Rendering } from "./rendering.js";
import { renderTemplate } from "./template/render.js";

function textOf(render: (view: BalancerView) => Rendering, settings: string): string {
  const file = `clusters: {shop: {type: http}, edge-in: {type: http}}
balancers:
  lb:
    ${settings}
    mode: file
    frontends:
      edge:
        bind: [80, ":443 ssl"]
        certificates: [{file: /a.pem, hosts: shop.example.com}, {file: /b.pem, hosts: "*.example.com"}]
        routes: [{host: "*.example.com", cluster: shop}, {host: shop.example.com, path: /v1.0, cluster: edge-in, strip_prefix: true}]`;
  const balancer = parseConfigText(file, "a.yaml", {}).replicated.balancers["lb"];
  assert.ok(balancer);
  const clusters = balancer.clusters.map((name) => clusterSlice([nodeSlice("10.0.0.1:80")], { name }));
  const rendering = render(viewOf(balancer, clusters));
  assert.ok(rendering.kind === "rendered", JSON.stringify(rendering));
  assert.deepEqual(rendering.warnings, []);
  return rendering.files[0]?.text ?? "";
}

for (const [type, render, file] of [
  ["haproxy", renderHaproxy, "haproxy.cfg"],
  ["nginx", renderNginx, "nginx.conf"],
  ["envoy", renderEnvoy, "envoy.json"],
] as const) {
  test(`renders routes as in test/golden/routes/${file}`, () => {
    const text = textOf(render, `type: ${type}`);

    const path = new URL(`../../test/golden/routes/${file}`, import.meta.url);
    if (process.env["UPDATE_GOLDEN"] === "1") writeFileSync(path, text);
    assert.equal(text, readFileSync(path, "utf8"));
  });
}

test("a template gets the routes in order of precedence", () => {
  const template =
    "{% for r in frontends[0].routes %}{{ r.host }}{{ r.path }}={{ r.cluster }},{{ r.strip_prefix }} {% endfor %}";

  const text = textOf(renderTemplate, `type: template\n    template: "${template}"`);

  assert.equal(text, "shop.example.com/v1.0=edge-in,true *.example.com=shop,false ");
});
