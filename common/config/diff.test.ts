import assert from "node:assert/strict";
import { test } from "node:test";
import { diffConfig } from "./diff.js";
import { parseConfigText } from "./load.js";

const read = (text: string) => parseConfigText(text, "a.yaml", {}).replicated;

test("the same configuration has no differences, whatever the order in the file", () => {
  const before = read("clusters: {a: {type: http, nodes: [h:1, h:2]}, b: {type: tcp}}");
  const after = read("clusters: {b: {type: tcp}, a: {nodes: [h:2, h:1], type: http}}");

  assert.deepEqual(diffConfig(before, after), []);
});

test("nodes are compared by address, checks and triggers by id, in a stable order", () => {
  const before = read(`
clusters:
  web: {type: http, nodes: [h:1, {addr: h:2, weight: 1}, h:3], health_checks: [{type: http}]}
`);
  const after = read(`
clusters:
  web: {type: http, nodes: [h:11, h:1, {addr: h:2, weight: 5}], health_checks: [{type: http, every: 2s}], policy: {quorum: 2}}
`);

  const changes = diffConfig(before, after);

  assert.deepEqual(
    changes.map(({ kind, path }) => `${kind} ${path}`),
    [
      "change clusters.web.health_checks.http.every",
      'add clusters.web.nodes."h:11"',
      'change clusters.web.nodes."h:2".weight',
      'remove clusters.web.nodes."h:3"',
      "change clusters.web.policy.quorum",
    ],
  );
  assert.deepEqual(changes[2], {
    kind: "change",
    path: 'clusters.web.nodes."h:2".weight',
    before: 1,
    after: 5,
  });
});

test("a change of proxy type is reported key by key, with the YAML key names", () => {
  const balancer = (keys: string) =>
    read(`clusters: {s: {type: http, nodes: [h:1]}}\nbalancers: {edge: {clusters: s, bind: ":80", ${keys}}}`);

  const changes = diffConfig(
    balancer("type: haproxy, mode: file, path: /h.cfg, stats_socket: /h.sock, reload: none"),
    balancer("type: envoy"),
  );

  const summary = changes.map(({ kind, path }) => `${kind} ${path.replace("balancers.edge.", "")}`);
  for (const expected of ["change type", "remove path", "remove stats_socket", "add connect_timeout"])
    assert.ok(summary.includes(expected), `${expected}: ${summary.join(", ")}`);
  assert.ok(changes.every(({ path }) => path !== "balancers.edge"));
});

test("an added or removed cluster is one difference that includes its contents", () => {
  const config = read(
    "clusters: {web: {type: http, nodes: [h:1]}}\nbalancers: {lb: {type: haproxy, clusters: web}}",
  );

  const added = diffConfig({ clusters: {}, balancers: {} }, config);

  assert.deepEqual(
    added.map(({ kind, path }) => `${kind} ${path}`),
    ["add balancers.lb", "add clusters.web"],
  );
  assert.equal((added[1]?.after as { type: string }).type, "http");
  assert.deepEqual(
    diffConfig(config, { clusters: {}, balancers: {} }).map(({ kind }) => kind),
    ["remove", "remove"],
  );
});

test("values have the keys and units of the file, also inside a list or a new trigger", () => {
  const cluster = (size: string, timeout: string, more = "") =>
    read(`
clusters:
  web:
    type: http
    health_checks: [{type: http, max_body: ${size}, slow: ${timeout}}]
    triggers: [{name: old, on: nodes, do: {type: shell, commands: a, timeout: ${timeout}}}, ${more}]
`);
  const shell = { type: "shell", commands: ["a"], inherit_env: false, retries: 0 };
  const added = "{name: new, on: active, throttle: 5s, do: {type: webhook, url: 'https://h/hunter'}}";

  const changes = diffConfig(cluster("1MiB", "1s"), cluster("64KiB", "90s", added));

  assert.deepEqual(
    changes.map(({ path, before, after }) => [path.replace("clusters.web.", ""), before, after]),
    [
      ["health_checks.http.max_body", "1MiB", "64KiB"],
      ["health_checks.http.slow", "1s", "1m30s"],
      [
        "triggers.new",
        null,
        {
          on: ["active"],
          throttle: "5s",
          run_on: "leader",
          do: [{ type: "webhook", url: "(secret)", timeout: "15s", retries: 10 }],
        },
      ],
      ["triggers.old.do", [{ ...shell, timeout: "1s" }], [{ ...shell, timeout: "1m30s" }]],
    ],
  );
});

test("setting or unsetting an option is a change, so that scripts which watch for removals keep working", () => {
  const config = (cluster: string, trigger: string, balancer: string) =>
    read(`
clusters: {web: {type: http, ${cluster} triggers: [{name: t, on: nodes, ${trigger} do: {type: shell, commands: a}}]}}
balancers: {lb: {type: haproxy, clusters: web, path: /a.cfg, reload: none, ${balancer}}}
`);
  const bare = config("", "", "");
  const full = config(
    "purge_unavailable: 1h,",
    "throttle: 5s, env: {A: b},",
    "options: [a], stats_socket: /s",
  );
  const plan = (changes) => changes.map(({ kind, path }) => `${kind} ${path}`);
  const expected = (variable: string) => [
    "change balancers.lb.options",
    "change balancers.lb.stats_socket",
    "change clusters.web.purge_unavailable",
    `${variable} clusters.web.triggers.t.env.A`,
    "change clusters.web.triggers.t.throttle",
  ];

  assert.deepEqual(plan(diffConfig(bare, full)), expected("add"));
  assert.deepEqual(plan(diffConfig(full, bare)), expected("remove"));
});
