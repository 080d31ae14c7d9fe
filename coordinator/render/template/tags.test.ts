import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { templateWarnings } from "../../../common/template/template-warnings.js";
import { haproxyConfig } from "../../../test/support/haproxy-views.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { SINCE } from "../../state/features.js";
import { renderBalancer } from "../render.js";

const CLUSTERS = `{web: {type: redis, tags: [eu], nodes: [{addr: "a:1", tags: [seed], rack: r1}, {addr: "a:2", tags: "seeds, b"}]}}`;

function scripted(level?: number): ScriptedState {
  return new ScriptedState(CLUSTERS, level)
    .decide("web/a:1", "healthy", { role: "primary" })
    .decide("web/a:2", "healthy", { role: "replica" });
}

function render(template: string, { state } = scripted()) {
  const rendering = renderBalancer(state, haproxyConfig({ type: "template", template }));
  return rendering.kind === "refused"
    ? { error: rendering.problems.join() }
    : { text: rendering.files[0]?.text, warnings: rendering.warnings };
}

function validate(template: string): readonly string[] {
  const list = JSON.stringify({ type: "template", clusters: ["web"], template });
  return templateWarnings(
    parseConfigText(`clusters: ${CLUSTERS}\nbalancers: {list: ${list}}`, "a.yaml", {}).replicated,
  );
}

const each = (body: string): string => `{% for node in cluster.nodes %}${body}{% endfor %}`;
const portsIf = (condition: string): string => each(`{% if ${condition} %}{{ node.port }}{% endif %}`);
const portsOf = (filter: string): string => `{{ cluster.nodes | ${filter} | map: "port" | join: "" }}`;

test("a template selects nodes by tag and by role", () => {
  for (const [template, text] of [
    [each("{{ node.tags | join }};"), "eu seed primary;eu seeds b replica;"],
    ["{{ cluster.tags | join }}", "eu"],
    [portsIf('node.tags contains "seed"'), "1"],
    [portsIf('node.role == "replica"'), "2"],
    [portsOf('where: "role", "primary"'), "1"],
    [portsOf('where: "tags", "seed"'), "1"],
    [portsOf('reject: "tags", "seed"'), "2"],
    [portsOf('where: "active"'), "12"],
    [portsIf("node.attributes.rack == 'r1' or node.path == '/a' or clusters.other or unassigned"), "1"],
  ] as const) {
    assert.deepEqual(render(template), { text, warnings: [] }, template);
    assert.deepEqual(validate(template), [], template);
  }
});

test("a dead primary is not listed beside its successor", () => {
  const script = scripted().decide("web/a:1", "down").decide("web/a:2", "healthy", { role: "primary" });

  assert.equal(render(each("{{ node.role | default: 'none' }} "), script).text, "none primary ");
});

test("a property that does not exist reads as nil, with a warning", () => {
  for (const [template, expected] of [
    [portsIf('node.weight == "a"'), ""],
    [portsIf('node["weight"] != "a"'), "12"],
    [portsIf("cluster.weight.size > 0"), ""],
    [portsOf('sort: "weight"'), "12"],
    ['{{ cluster.nodes | map: "weight" | size }}', "2"],
    [each("{{ node.weight | default: 7 }}"), "77"],
    [portsIf("node.weight"), ""],
    [portsIf("node.weight == nil"), "12"],
    [portsIf("node.weight and node.weight > 1"), ""],
  ] as const) {
    const { text, warnings } = render(template);

    assert.equal(text, expected, template);
    assert.match(String(warnings), /^template: a (node|cluster) has no property "weight"/);
    assert.deepEqual(validate(template), [`balancer "list": ${String(warnings)}`]);
  }
});

test("until all coordinators are upgraded, a template renders as on the older ones", () => {
  const older = scripted(SINCE.templateTags - 1);

  assert.doesNotMatch(render("{{ clusters | json }}", older).text ?? "role", /role|eu/);
  assert.equal(render(portsIf('node.tags contains "seed"'), older).text, "");
});

test("an upgrade does not change a file that prints whole nodes", () => {
  for (const template of [
    "{{ cluster | json }}",
    each("{{ node }}{% for pair in node %}{{ pair[0] }}{% endfor %}"),
  ])
    assert.deepEqual(render(template), render(template, scripted(SINCE.templateTags - 1)));
});

test("an agent's module gets tags and roles", () => {
  const config = haproxyConfig({ type: "template", deliver: "agents", template: "{{ clusters | json }}" });
  const rendering = renderBalancer(scripted().state, config);

  assert.ok(rendering.kind === "rendered");
  assert.match(rendering.files[0]?.text ?? "", /"role":"primary","tags":\["eu","seed","primary"\]/);
});
