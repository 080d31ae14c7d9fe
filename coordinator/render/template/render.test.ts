import assert from "node:assert/strict";
import { test } from "node:test";

import { clusterSlice, haproxyConfig, nodeSlice, viewOf } from "../../../test/support/haproxy-views.js";
import { renderTemplate } from "./render.js";

const NODES = [
  nodeSlice("10.0.0.1:80", { attributes: { weight: 3 } }),
  nodeSlice("10.0.0.2:80", { place: "out" }),
  nodeSlice("[2001:db8::1]:81", { place: "draining", attributes: { room: "b\n; rm" } }),
];

function render(template: string | Record<string, string>) {
  return renderTemplate(viewOf(haproxyConfig({ type: "template", template }), [clusterSlice(NODES)]));
}

function textOf(template: string): string {
  const rendering = render(template);
  assert.equal(rendering.kind, "rendered", JSON.stringify(rendering));
  return rendering.files[0]?.text ?? "";
}

test("a template can read clusters, their nodes and the nodes in rotation", () => {
  const each =
    "{% for node in cluster.nodes %}{{ node.host }} {{ node.port }} {{ node.place }}\n{% endfor %}";

  assert.equal(textOf(each), "10.0.0.1 80 in\n10.0.0.2 80 out\n2001:db8::1 81 draining\n");
  assert.equal(textOf("{{ clusters.web.active | map: 'addr' | join }}"), "10.0.0.1:80");
  assert.match(textOf("{{ cluster.active | json }}"), /"weight":3/);
  const weights = "{% for node in cluster.nodes %}{{ node.attributes.weight | default: 1 }} {% endfor %}";
  assert.equal(textOf(weights), "3 1 1 ");
});

test("undefined variables, disabled filters and control characters make rendering fail", () => {
  const refused = (template: string): string => {
    const rendering = render(template);
    assert.equal(rendering.kind, "refused", template);
    return rendering.problems.join();
  };

  assert.match(refused("{{ cluster.nodez }}"), /undefined variable: cluster.nodez, line:1/);
  assert.match(refused("{% for x in %}"), /line:1/);
  assert.match(refused("{{ cluster.nodes[2].attributes.room }}"), /"b\\n; rm" contains a control character/);
  assert.match(refused("{{ cluster.nodes[2].attributes.room | raw }}"), /undefined filter: raw/);
  assert.match(refused("{{ 'now' | date: '%s' }}"), /undefined filter: date/);
  assert.match(refused("{% include '/etc/passwd' %}"), /ENOENT|Failed to lookup/);
  assert.match(refused("{{ cluster.constructor }}"), /undefined variable/);
});

test("several templates share one generation, and each failing template is named", () => {
  const first = render({ b: "{{ cluster.name }}", a: "{{ cluster.nodes.size }}" });
  const other = render({ b: "{{ cluster.name }}", a: "other" });
  const refused = render({ a: "{{ nobody }}", b: "fine", c: "{% for %}" });

  assert.ok(first.kind === "rendered" && other.kind === "rendered" && refused.kind === "refused");
  assert.deepEqual(first.files, [
    { role: "config", name: "b", text: "web" },
    { role: "config", name: "a", text: "3" },
  ]);
  assert.notEqual(first.generation, other.generation);
  assert.deepEqual(
    refused.problems.map((problem) => problem.slice(0, 23)),
    ['error in template "a": ', 'error in template "c": '],
  );
});

test("a runaway template is aborted", () => {
  const loop = "{% for a in (1..100000) %}{% for b in (1..100000) %}{{ a }}{% endfor %}{% endfor %}";

  assert.equal(render(loop).kind, "refused");
});

test("templates select the same servers as in earlier releases", () => {
  const ports = (loop: string): string => textOf(`{% for node in ${loop} %}{{ node.port }} {% endfor %}`);

  assert.equal(ports("cluster.nodes limit: -1"), "80 80 ");
  assert.equal(ports("cluster.nodes offset: -1"), "81 ");
  assert.equal(textOf("{{ cluster.nodes | uniq: 'port' | map: 'port' | join }}"), "80 80 81");
});
