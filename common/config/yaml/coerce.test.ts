import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { longTest } from "../../../test/support/effort.js";
import { parseConfigText, readDaemonSections } from "../load.js";
import { mergeConfigs } from "./merge.js";
import type { FileConfig } from "../model.js";
import { formatWarnings } from "../problems/problem.js";
import { maskSecrets, unmaskSecrets } from "../secrets/masks.js";
import { withoutPassphrase } from "../secrets/without-passphrase.js";
import { editableYaml } from "./document.js";

const parse = (text: string, env: Readonly<Record<string, string>> = {}): FileConfig =>
  parseConfigText(text, "/etc/duck.yaml", env);
const warningsOf = (text: string): string[] => formatWarnings(parse(text), "f");
const clustersOf = (text: string): string[] => Object.keys(parse(text).replicated.clusters).sort();

const SPELLINGS = "0123 1.10 1e3 0x1F 0o17 +1 1_000 -0 .5 12345678901234567890 .inf .NaN 2026-01-31 no".split(
  " ",
);

/** A file that uses `value` everywhere that text is accepted. An unquoted FALSE would turn the cookie off. */
const everywhere = (value: string): string => `
clusters:
  a:
    type: redis
    nodes:
      - addr: h:1
        cookie: ${value === "FALSE" ? '"FALSE"' : value}
        comment: ${value}
    health_checks:
      - type: http
        headers:
          X-Key: ${value}
        expect_body: ${value}
        basic_auth:
          username: ${value}
          password: ${value}
      - type: basic
        password: ${value}
        commands:
          - - ECHO
            - ${value}
          - command: GET a
            expect: ${value}
          - command: GET a
            expect:
              equals: ${value}
      - type: grpc
        metadata:
          key: ${value}
    triggers:
      - on: nodes
        env:
          PIN: ${value}
        do:
          type: webhook
          url: https://h/
          secret: ${value}
agent:
  zone: ${value}
  labels:
    rack: ${value}
  commands:
    c:
      - sleep
      - ${value}
`;

test("unquoted text keeps its spelling wherever text is expected", () => {
  for (const text of [...SPELLINGS, "True", "FALSE"])
    assert.deepEqual(parse(everywhere(text)), parse(everywhere(`"${text}"`)), text);
});

longTest("text keeps its spelling through aliases, variables and defaults", () => {
  for (const text of [...SPELLINGS, "True"]) {
    const { replicated } = parse(everywhere(`"${text}"`));

    assert.deepEqual(parse(`x-v: &v ${text}\n${everywhere("*v")}`).replicated, replicated, text);
    assert.deepEqual(parse(everywhere("${V}"), { V: text }).replicated, replicated, text);
    assert.deepEqual(parse(everywhere(`\${V:-${text}}`)).replicated, replicated, text);
  }
});

test("merged keys, JSON and keys that look like numbers keep their spelling", () => {
  const merged =
    "x-l: &l {a: 01, b: 02}\nagent: {labels: {<<: [*l, {a: 03}], b: 2, 1.10: x, 007: y, null: z}}";

  assert.deepEqual(parse(merged).agent.labels, { a: "01", b: "2", "1.10": "x", "007": "y", null: "z" });
  assert.deepEqual(parse("%YAML 1.1\n---\nagent: {labels: {a: no, b: 2026-01-31}}").agent.labels, {
    a: "no",
    b: "2026-01-31",
  });
  assert.deepEqual(parse('{"agent":{"labels":{"a":1.10}}}').agent.labels, { a: "1.10" });
  assert.deepEqual(
    parse("clusters: {007: {type: tcp}}\nbalancers: {b: {type: haproxy, clusters: [007]}}").replicated
      .balancers["b"]?.clusters,
    ["007"],
  );
});

test("custom attributes stay numbers and flags unless that changes their text", () => {
  const { agent } = parse(
    "agent: {nodes: [{cluster: a, addr: h:1, rack: 007, v: 1.10, n: 7, ssl: True, id: !!int 010}]}",
  );

  assert.deepEqual(agent.nodes[0]?.attributes, { rack: "007", v: "1.10", n: 7, ssl: true, id: 10 });
});

test("null is text in a list or from a variable; as a label, it is empty and causes a warning", () => {
  const text = "agent:\n  commands: {c: [ls, ~, NULL]}\n  labels:\n    a: ${V}\n    b: null\n    c:\n";

  const { agent, warnings } = parse(text, { V: "null" });

  assert.deepEqual(agent.commands["c"]?.command, ["ls", "~", "NULL"]);
  assert.deepEqual(agent.labels, { a: "null", b: "", c: "" });
  assert.deepEqual(
    warnings?.map(({ path }) => path),
    ["agent.labels.b"],
  );
});

test("numbers stay numbers where the schema expects a number or any JSON value", () => {
  const checks =
    "[{type: http, every: 1e3, fall: 0x10, http_version: 2.0}, {type: module, module: m, options: {a: 1.10, b: no}}]";

  const { replicated, warnings } = parse(`clusters: {a: {type: http, health_checks: ${checks}}}`);

  const [http, module] = replicated.clusters["a"]?.checks ?? [];
  assert.deepEqual([http?.everyMs, http?.fall, http?.options["http_version"]], [1_000, 16, "2"]);
  assert.deepEqual(module?.options["options"], { a: 1.1, b: "no" });
  assert.deepEqual(
    warnings?.map(({ path }) => path),
    ["clusters.a.health_checks[1].options.a"],
  );
});

test("yes, no, on, off and quoted values are accepted for flags and numbers", () => {
  const file = (node: string, rest: string): string =>
    `clusters: {a: {type: redis, nodes: [{addr: h:1, ${node}}], ${rest}}}`;

  assert.deepEqual(
    parse(file('backup: yes, check: Off, spare: "true", weight: "10"', "failover: no, failsafe: NO")),
    parse(file("backup: true, check: false, spare: true, weight: 10", "failover: off, failsafe: false")),
  );
  assert.throws(() => parse(file('weight: "10 "', "")), /expected a number/);
  assert.throws(() => parse("agent: {log_dir: true}"), /expected text, found true/);
  assert.throws(() => parse("agent: {zone: false}"), /expected text, found false/);
});

test("every optional listener can be switched off", () => {
  for (const off of ["off", "false", "no"]) {
    const { coordinator, agent } = parse(
      `coordinator: {sentinel: ${off}, http: ${off}}\nagent: {sentinel: ${off}, agent_check: ${off}, dns: ${off}}`,
    );

    const listeners = [coordinator.sentinel, coordinator.http, agent.sentinel, agent.agentCheck, agent.dns];
    assert.deepEqual(listeners, [null, null, null, null, null], off);
  }
});

test("a duration without a unit stays milliseconds, with a warning if it looks like seconds", () => {
  const text = "clusters: {a: {type: http, health_checks: [{type: http, every: 30, slow: '5'}]}}";

  assert.equal(parse(text).replicated.clusters["a"]?.checks[0]?.everyMs, 30);
  assert.deepEqual(warningsOf(text), [
    "f:1:64: clusters.a.health_checks[0].every: a number without a unit is milliseconds: did you mean 30s? If not, write 30ms",
    "f:1:74: clusters.a.health_checks[0].slow: a number without a unit is milliseconds: did you mean 5s? If not, write 5ms",
  ]);
  assert.match(warningsOf("clusters: {a: {type: tcp, purge_unavailable: 3600}}").join(), /3600s/);
  assert.deepEqual(warningsOf(text.replace("30", "1000").replace("'5'", "250")), []);
  assert.deepEqual(warningsOf("transports: [{type: raft, heartbeat_interval: 50}]"), []);
});

test("a misspelt key of a node gets a warning, and other attributes get none", () => {
  const node = (keys: string): string => `clusters: {a: {type: tcp, nodes: [{addr: h:1, ${keys}}]}}`;

  const meant = warningsOf(node("Disabled: true, disable: true, wieght: 5, max-conns: 1"));

  assert.deepEqual(
    meant.map((warning) => /"(\w+)"\?$/.exec(warning)?.[1]),
    ["disabled", "disabled", "weight", "max_conns"],
  );
  assert.deepEqual(
    warningsOf(node("rack: a, zone: b, role: c, minconn: 1, slowstart: 1s, resolvers: d")),
    [],
  );
});

test("a top-level x- key only holds anchors", () => {
  const text = `
x-defaults: &defaults {type: http, nodes: [h:1]}
x-parts: {type: http, health_checks: &checks [{type: http}]}
x-action: &action {type: shell, commands: "echo \${UNSET}"}
x-note: anything
clusters:
  web: {<<: *defaults, health_checks: *checks, triggers: [{on: nodes, do: *action}]}
`;

  assert.deepEqual(clustersOf(text), ["web"]);
  assert.deepEqual(warningsOf(text), []);
});

test("a real cluster whose name starts with x- stays a cluster", () => {
  const copy = "clusters: {b: {<<: *a, nodes: [h:2]}}";

  assert.deepEqual(clustersOf("clusters: {x-a: &a {type: tcp}}"), ["x-a"]);
  assert.deepEqual(clustersOf("x-a: {type: tcp}"), ["x-a"]);
  assert.deepEqual(clustersOf(`x-a: &a {type: tcp, nodes: [h:1]}\n${copy}`), ["b", "x-a"]);
  assert.deepEqual(clustersOf("x-a: &a {type: tcp}\nbalancers: {lb: {type: haproxy, clusters: x-a}}"), [
    "x-a",
  ]);
  assert.match(warningsOf("x-a: {type: tcp}").join(), /x-a: is read as a cluster/);
  assert.throws(
    () => parse('x-a: {type: tcp, nodes: [{addr: h:1, comment: "${UNSET}"}]}'),
    /UNSET is not set/,
  );
});

test("~ is the home directory, unless a directory named ~ already has the data", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "duck-config-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const dataDir = (): string =>
    parseConfigText("coordinator: {data_dir: ~/duck}", join(folder, "a.yaml"), { HOME: "/home/a" })
      .coordinator.dataDir;

  assert.equal(dataDir(), "/home/a/duck");
  mkdirSync(join(folder, "~/duck"), { recursive: true });
  assert.equal(dataDir(), "/home/a/duck");
  writeFileSync(join(folder, "~/duck/log"), "");
  assert.equal(dataDir(), join(folder, "~/duck"));
});

test("the coordinator and agent sections of an invalid file keep their spelling", (context) => {
  const folder = mkdtempSync(join(tmpdir(), "duck-config-"));
  context.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "a.yaml"), "x-a: &a {state_dir: 007}\nagent: {<<: *a}\nclusters: [${UNSET}\n");

  writeFileSync(join(folder, "deep.yaml"), `agent: {state_dir: 007}\nclusters: ${"[".repeat(200)}`);

  for (const name of ["a.yaml", "deep.yaml"])
    assert.equal(readDaemonSections(join(folder, name), {}).agent.stateDir, join(folder, "007"), name);
});

test("masking and unmasking secrets keeps their spelling, also behind anchors", () => {
  const text = `
x-password: &password 0123
x-headers: &headers {X-Key: 1.10, X-Other: 123}
clusters:
  a:
    type: redis
    health_checks: [{type: basic, password: *password}, {type: http, headers: {<<: *headers}}]
`;

  const shown = maskSecrets(text, "key");

  assert.doesNotMatch(shown.replaceAll(/masked-secret-\w+/g, ""), /123|1\.1/);
  assert.equal(unmaskSecrets(shown, [text], "key"), text);
});

test("a passphrase is removed from the shared text if it is merged in or looks like a number", () => {
  const text = "x-raft: &raft {passphrase: 01234567890123456789}\ntransports: [{<<: *raft, type: raft}]";

  assert.deepEqual(parse(text).coordinator.raft.passphrase, { text: "01234567890123456789" });
  assert.doesNotMatch(withoutPassphrase(text), /0123/);
});

test("editing a text keeps the spelling of the values that did not change", () => {
  const document = editableYaml("a: [ 0123, 1.10, 1e3, +1, 0X1f, 12345678901234567890, True, ~ ]\n007: 1\n");

  document.setIn(["007"], 2);

  assert.equal(
    document.toString(),
    'a: [ 0123, 1.10, 1e3, +1, 0X1f, 12345678901234567890, True, ~ ]\n"007": 2\n',
  );
});

longTest("merging a file with other changes keeps spellings, with any number of aliases", () => {
  const copies = Array.from({ length: 200 }, (_, index) => `  c${index}: *d\n`).join("");
  const file = (own: string, other: string, shared = "tcp"): string =>
    `x-d: &d {type: ${shared}}\nclusters:\n${copies}  a: {type: tcp, nodes: [{addr: h:1, v: ${own}}]}\n  b: {type: tcp, nodes: [{addr: h:1, v: ${other}}]}\n`;

  for (const shared of ["tcp", "http"]) {
    const merged = mergeConfigs({
      base: file("1", "1.1"),
      ours: file("01", "1.1"),
      theirs: file("1", "1.10", shared),
    });

    assert.ok(merged.kind === "merged");
    assert.deepEqual(parse(merged.text).replicated, parse(file("01", "1.10", shared)).replicated);
  }
});
