import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { ClusterduckError } from "../errors.js";
import { longTest } from "../../test/support/effort.js";
import { CONFIG_LIMITS } from "./defaults.js";
import { parseConfigText, readFileConfig } from "./load.js";
import { ConfigError } from "./problems/problem.js";
import { shellOf } from "../../test/support/cluster-config.js";

const parse = (text: string, env: Readonly<Record<string, string>> = {}) =>
  parseConfigText(text, "/etc/duck.yaml", env);

/** The problems of a text, as `path: message`. */
function problemsOf(text: string, env: Readonly<Record<string, string>> = {}): string[] {
  try {
    parseConfigText(text, "duck.yaml", env);
  } catch (thrown) {
    assert.ok(thrown instanceof ConfigError, String(thrown));
    assert.equal(thrown.code, "CONFIG_INVALID");
    return thrown.problems.map((problem) => `${problem.path}: ${problem.message}`);
  }
  return [];
}

function temporaryDirectory(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "duck-config-"));
  context.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

test("an invalid webhook is reported with its path and without its URL", () => {
  const withAction = (action: string): string =>
    `clusters: {a: {type: tcp, triggers: [{on: nodes, do: [{type: webhook, ${action}}]}]}}`;
  const place = "clusters.a.triggers[0].do[0]";

  assert.deepEqual(problemsOf(withAction("url: 'ftp://hunter2'")), [
    `${place}.url: is not a valid URL: use https://HOST/PATH`,
  ]);
  assert.deepEqual(problemsOf(withAction("url: 'https://a/', secret: x, secret_file: /y")), [
    `${place}: has both secret and secret_file: remove one of them`,
  ]);
  for (const wrong of ["url: 'ftp://hunter2'", "url: 'https://a/hunter2', retries: -1"]) {
    assert.throws(
      () => parse(withAction(wrong)),
      (thrown) => thrown instanceof ConfigError && !thrown.message.includes("hunter2"),
    );
  }
  const [trigger] = parse(withAction("url: 'https://a/b'")).replicated.clusters["a"]?.triggers ?? [];
  assert.deepEqual(trigger?.actions, [
    {
      type: "webhook",
      url: "https://a/b",
      secrets: [],
      secretFile: null,
      headers: {},
      timeoutMs: 15_000,
      retries: 10,
    },
  ]);
});

test("an empty file is an empty configuration with every default", () => {
  for (const text of ["", "# nothing\n", "---\n", "{}", "clusters:\n", "\ufeff# with a byte order mark\n"]) {
    const config = parse(text);
    assert.deepEqual(config.replicated, { clusters: {}, balancers: {} });
    assert.deepEqual(config.coordinator.grpc, { host: "127.0.0.1", port: 7400 });
    assert.deepEqual(config.coordinator.http, { host: "127.0.0.1", port: 8484 });
    assert.deepEqual(config.coordinator.raft.address, { host: "127.0.0.1", port: 9910 });
    assert.deepEqual(config.agent.coordinators, ["127.0.0.1:7400"]);
    assert.notEqual(config.agent.id, "");
  }
});

test("a check gets the documented defaults, and generated ids avoid explicit names", () => {
  const { clusters } = parse(`
clusters:
  a:
    type: tcp
    health_checks: [{type: tcp}, {type: tcp, name: tcp-2}, {type: tcp, interval: 250ms, timeout: 100, fall: 1, rise: 1}]
`).replicated;

  const checks = clusters["a"]?.checks ?? [];

  assert.deepEqual(
    checks.map((check) => check.id),
    ["tcp", "tcp-2", "tcp-3"],
  );
  assert.deepEqual(
    checks.map(({ everyMs, timeoutMs, fall, rise }) => [everyMs, timeoutMs, fall, rise]),
    [
      [1000, 1000, 3, 2],
      [1000, 1000, 3, 2],
      [250, 100, 1, 1],
    ],
  );
});

test("interval_after_fail can shorten the interval of a failing check, but not lengthen it", () => {
  const check = (words: string) =>
    parse(`clusters: {a: {type: tcp, health_checks: [{type: tcp, ${words}}]}}`).replicated.clusters["a"]
      ?.checks[0];

  assert.equal(check("every: 10s, interval_after_fail: 500ms")?.failingEveryMs, 500);
  assert.equal(check("every: 1s, interval_after_fail: 30s")?.failingEveryMs, undefined);
});

test("a top-level key with a valid type is a cluster", () => {
  const { clusters } = parse("a: {type: redis}\nclusters: {b: {type: grpc}}\n").replicated;

  assert.deepEqual(Object.keys(clusters).sort(), ["a", "b"]);
  assert.deepEqual(problemsOf("agnet: {zone: a}"), ['agnet: unknown key "agnet"']);
  assert.deepEqual(problemsOf("transport: {type: http}"), ['transport: unknown key "transport"']);
  assert.deepEqual(problemsOf("web: {type: htpp}"), ['web: unknown key "web"']);
  assert.deepEqual(problemsOf("a: {type: redis}\nclusters: {a: {type: redis}}"), ['a: unknown key "a"']);
});

test("a problem in a top-level cluster is reported at its position in the file", () => {
  assert.throws(
    () => parse("web:\n  type: http\n  nods: []\n"),
    (thrown: ConfigError) => {
      assert.deepEqual(
        thrown.problems.map(({ line, column, path, suggestion }) => ({ line, column, path, suggestion })),
        [{ line: 3, column: 3, path: "web.nods", suggestion: "nodes" }],
      );
      return true;
    },
  );
});

test("variables are expanded everywhere except in commands", () => {
  const text = `
clusters:
  a:
    type: \${TYPE:-redis}
    min_active_nodes: \${MIN}
    nodes: ["\${HOST}:6379", "b$$c:1"]
    health_checks:
      - {type: basic, commands: [[GET, "\${KEY}"]], password_file: "/run/\${KEY}"}
    triggers:
      - on: active
        env: {X: "\${KEY}"}
        do: {type: shell, commands: ["echo \${KEY} $$ $nodes_active_addrs"]}
agent:
  exec_checks:
    one: {command: [sh, -c, "echo \${KEY}"], env: {Y: "\${KEY}"}}
    two: [sh, -c, "echo \${KEY}"]
balancers:
  lb: {type: haproxy, clusters: a, path: /x, reload: {command: "kill -USR2 \${PID}"}}
`.replace("b$$c:1", "b:1");

  const { replicated, agent } = parse(text, { MIN: "2", HOST: "h", KEY: "k" });

  const a = replicated.clusters["a"];
  assert.equal(a?.type, "redis");
  assert.equal(a.minActiveNodes, 2);
  assert.deepEqual(
    a.nodes.map((node) => node.addr),
    ["h:6379", "b:1"],
  );
  assert.deepEqual(a.checks[0]?.options, { commands: [["GET", "k"]], password_file: "/run/k" });
  assert.deepEqual(a.triggers[0]?.env, { X: "k" });
  assert.deepEqual(shellOf(a.triggers[0]?.actions[0]).commands, ["echo ${KEY} $$ $nodes_active_addrs"]);
  assert.deepEqual(agent.execChecks["one"], {
    command: ["sh", "-c", "echo ${KEY}"],
    cwd: null,
    env: { Y: "k" },
    user: null,
  });
  assert.deepEqual(agent.execChecks["two"]?.command, ["sh", "-c", "echo ${KEY}"]);
  assert.deepEqual(replicated.balancers["lb"]?.target?.reload, {
    kind: "command",
    command: "kill -USR2 ${PID}",
    timeoutMs: 10_000,
  });
});

test("an unset variable is reported by name, once per use", () => {
  assert.deepEqual(problemsOf("clusters: {a: {type: redis, nodes: ['${HOST}:1', {addr: '${HOST}'}]}}"), [
    "clusters.a.nodes[0]: environment variable HOST is not set: set it, or add a default with ${HOST:-default}",
    "clusters.a.nodes[1].addr: environment variable HOST is not set: set it, or add a default with ${HOST:-default}",
  ]);
  assert.match(
    problemsOf("agent: {zone: 'a${b c}'}")[0] ?? "",
    /"\$\{b c\}" is not a valid variable reference/,
  );
});

test("anchors, aliases and merge keys work", () => {
  const { clusters } = parse(`
clusters:
  a: &base
    type: redis
    health_checks: &checks [{type: basic}]
    min_active_nodes: 1
  b:
    <<: *base
    min_active_nodes: 2
  c: {type: redis, health_checks: *checks}
`).replicated;

  assert.equal(clusters["b"]?.minActiveNodes, 2);
  assert.equal(clusters["b"].checks.length, 1);
  assert.equal(clusters["c"]?.checks.length, 1);
  assert.deepEqual(clusters["c"].checks, clusters["a"]?.checks);
});

test("a socket path that is too long for HAProxy is rejected with its length and the limit", () => {
  const long = `/run/${"x".repeat(100)}`;

  assert.throws(
    () =>
      parse(`
clusters: {web: {type: http}}
balancers:
  edge: {type: haproxy, clusters: [web], path: /a.cfg, stats_socket: ${long}, reload: {master: ${long}}}
agent:
  proxies: {edge: {path: /a.cfg, stats_socket: ${long}, reload: none}}
`),
    (thrown: unknown) => {
      assert.ok(thrown instanceof ConfigError);
      assert.deepEqual(
        thrown.problems.map(({ path }) => path),
        ["balancers.edge.stats_socket", "balancers.edge.reload.master", "agent.proxies.edge.stats_socket"],
      );
      assert.match(thrown.message, /has 105 bytes, the limit for an HAProxy socket is 97/);
      return true;
    },
  );
});

test("load balancers defined in clusters and at the top level are merged into one mapping", () => {
  const { balancers } = parse(`
clusters:
  web:
    type: http
    balancers:
      - {type: haproxy, mode: file, path: lb.cfg, bind: 80, reload: {master: run/m.sock, }, program: bin/haproxy}
      - {type: haproxy, name: edge}
  api:
    type: http
    balancers:
      inner: {type: haproxy, path: /a.cfg, reload: none, global: "maxconn 10\\nnbthread 2", clusters: [web, api]}
balancers:
  both:
    type: haproxy
    clusters: [web, api]
    mode: file
    path: /b.cfg
    reload: {pid_file: /run/p}
    frontends: {web: {bind: [":80", 81]}, api: {bind: "*:82", options: [option httplog]}}
`).replicated;

  assert.deepEqual(
    Object.values(balancers)
      .map(({ name, clusters, deliver, mode }) => [name, clusters, deliver, mode])
      .sort(),
    [
      ["both", ["web", "api"], "local", "file"],
      ["edge", ["web"], "agents", "include"],
      ["inner", ["web", "api"], "local", "include"],
      ["web-haproxy", ["web"], "local", "file"],
    ],
  );
  assert.deepEqual(balancers["web-haproxy"]?.frontends, { web: { bind: [":80"], options: [] } });
  assert.equal(balancers["web-haproxy"].target?.path, "/etc/lb.cfg");
  assert.equal(balancers["web-haproxy"].target.program, "/etc/bin/haproxy");
  assert.deepEqual(balancers["web-haproxy"].target.reload, { kind: "master", socket: "/etc/run/m.sock" });
  assert.equal(balancers["edge"]?.target, null);
  assert.equal(balancers["inner"]?.target?.program, "haproxy");
  assert.deepEqual(balancers["inner"].globalOptions, ["maxconn 10", "nbthread 2"]);
  assert.deepEqual(balancers["both"]?.frontends, {
    web: { bind: [":80", ":81"], options: [] },
    api: { bind: ["*:82"], options: ["option httplog"] },
  });
});

test("conflicting load balancer keys are rejected with advice", () => {
  const balancer = (keys: string): string[] =>
    problemsOf(`clusters: {web: {type: http}, api: {type: http}}\nbalancers: {lb: {type: haproxy, ${keys}}}`);

  assert.match(
    balancer("clusters: web, path: /x")[0] ?? "",
    /balancers\.lb\.reload: is missing: set a reload method for HAProxy/,
  );
  assert.match(balancer("clusters: web, deliver: local")[0] ?? "", /balancers\.lb\.path: is missing/);
  assert.match(
    balancer("clusters: web, deliver: agents, path: /x")[0] ?? "",
    /applies only to deliver: local/,
  );
  assert.match(balancer("clusters: web, bind: 80")[0] ?? "", /bind: requires mode: file/);
  assert.match(
    balancer("clusters: [web, api], mode: file, bind: 80")[0] ?? "",
    /bind: is ambiguous with more than one cluster/,
  );
  assert.match(balancer("mode: file")[0] ?? "", /balancers\.lb\.clusters: is missing/);
  assert.match(balancer("clusters: [web, web]")[0] ?? "", /is listed twice/);
  assert.match(balancer("clusters: wbe")[0] ?? "", /unknown cluster "wbe"/);
  assert.match(balancer("clusters: constructor")[0] ?? "", /unknown cluster "constructor"/);
  assert.match(
    balancer("clusters: web, mode: file, frontends: {api: {bind: 80}}")[0] ?? "",
    /"api" is not one of this load balancer's clusters/,
  );
  assert.match(balancer("clusters: web, algorithm: best")[0] ?? "", /is not an HAProxy balance algorithm/);
  assert.match(balancer('clusters: web, options: "a\\x07b"')[0] ?? "", /control character/);
  assert.match(
    problemsOf(
      "clusters: {a: {type: http, balancers: {x: {type: haproxy}}}}\nbalancers: {x: {type: haproxy, clusters: a}}",
    )[0] ?? "",
    /duplicate load balancer name "x": it is already used at balancers\.x/,
  );
});

test("a load balancer with deliver: agents rejects host-specific keys", () => {
  const problems = problemsOf(`
clusters: {a: {type: tcp}}
balancers: {lb: {type: haproxy, clusters: a, deliver: agents, stats_socket: /run/s, quiet: 1s, extra_files: /x}}
`);

  const words =
    "applies only to deliver: local; with deliver: agents, set it under agent.proxies on each agent";
  assert.deepEqual(problems, [
    `balancers.lb.stats_socket: ${words}`,
    `balancers.lb.quiet: ${words}`,
    `balancers.lb.extra_files: ${words}`,
  ]);
});

test("only a load balancer with deliver: agents can select agents by label", () => {
  const { balancers } = parse(`
clusters: {a: {type: tcp}}
balancers:
  lb: {type: haproxy, clusters: a, agents: {role: web, rack: 7, spare: }}
`).replicated;
  const problems = problemsOf(`
clusters: {a: {type: tcp}}
balancers:
  here: {type: haproxy, clusters: a, path: /x, reload: none, agents: {role: web}}
  envoy: {type: envoy, clusters: a, agents: {role: web}}
  nobody: {type: nginx, clusters: a, agents: {}}
`);

  assert.deepEqual(balancers["lb"]?.agents, { role: "web", rack: "7", spare: "" });
  assert.deepEqual(problems, [
    "balancers.here.agents: applies only to deliver: agents; with deliver: local, the coordinator writes the file on its own host",
    "balancers.envoy.agents: cannot be used with mode: ads, which writes no file: remove it",
    "balancers.nobody.agents: is empty: add a label, or remove the key to select all agents",
  ]);
});

test("a template load balancer can have several files if path and template use the same names", () => {
  const config = parse(`
clusters: {a: {type: tcp}}
balancers:
  app: {type: template, clusters: a, reload: none, path: {b: b.conf, a: /a.conf}, template: {a: x, b: y}}
agent: {proxies: {app: {type: template, reload: none, path: {list: list.json}}}}
`);
  const problems = problemsOf(`
clusters: {a: {type: tcp}}
balancers:
  names: {type: template, clusters: a, reload: none, path: {a: /a}, template: {a: x, b: y}}
  one: {type: template, clusters: a, reload: none, path: /a, template: {a: x}}
  lb: {type: haproxy, clusters: a, reload: none, path: {a: /a}}
  empty: {type: template, clusters: a, template: {}}
  twice: {type: template, clusters: a, reload: none, path: {a: /a, b: /a}, template: {a: x, b: y}}
agent: {proxies: {lb: {reload: none, path: {../a: /a}}}}
`);

  const { path, files } = config.replicated.balancers["app"]?.target ?? {};
  assert.deepEqual([path, files], ["/etc/b.conf", { b: "/etc/b.conf", a: "/a.conf" }]);
  assert.deepEqual(config.agent.proxies["app"]?.files, { list: "/etc/list.json" });
  assert.deepEqual(problems, [
    'balancers.names.path: defines a, but "template" defines a, b: use the same names in both',
    'balancers.one.path: defines one unnamed file, but "template" defines a: use the same names in both',
    "balancers.lb.path: must be a single path: multiple files require type: template",
    "balancers.empty.template: is empty: add at least one named entry",
    "balancers.twice.path: lists the same path twice: each file needs its own path",
    'agent.proxies.lb.path."../a": is not a valid name: use up to 100 letters, digits, _ . : and -, starting with a letter, digit or _',
  ]);
});

test("a persistent tcp check cannot start with expect, because a service greets only once per connection", () => {
  const problemsWith = (check: string): readonly string[] =>
    problemsOf(`clusters: {a: {type: tcp, health_checks: [{type: tcp, persistent: true, ${check}}]}}`);

  assert.match(problemsWith("expect: '220 '").join(), /persistent requires send before expect/);
  assert.match(
    problemsWith("flow: [{expect: hi}, {send: x}]").join(),
    /persistent requires send before expect/,
  );
  assert.deepEqual(problemsWith("send: x, expect: hi"), []);
  assert.deepEqual(problemsWith("flow: [{send: x}, {expect: hi}]"), []);
});

test("a trigger runs on the leader, on all coordinators, or on agents, which run only named commands", () => {
  const runOnOf = (text: string): unknown =>
    parse(`clusters: {a: {type: tcp, triggers: [{on: active, ${text}}]}}`).replicated.clusters["a"]
      ?.triggers[0]?.runOn;
  const shell = "do: {type: shell, commands: x}";
  const command = "do: [{type: command, name: one}, {type: command, name: two, retries: 2}]";
  const commands = {
    commands: [
      { name: "one", retries: 0 },
      { name: "two", retries: 2 },
    ],
  };

  assert.equal(runOnOf(shell), undefined);
  assert.equal(runOnOf(`run_on: leader, ${shell}`), undefined);
  assert.deepEqual(runOnOf(`run_on: coordinators, ${shell}`), { kind: "coordinators" });
  assert.deepEqual(runOnOf(`run_on: agents, ${command}`), { kind: "agents", labels: {}, ...commands });
  assert.deepEqual(runOnOf(`run_on: {agents: {role: web}}, ${command}`), {
    kind: "agents",
    labels: { role: "web" },
    ...commands,
  });
  const refused = (text: string): string =>
    problemsOf(`clusters: {a: {type: tcp, triggers: [{on: active, ${text}}]}}`).join();
  assert.match(refused(`run_on: agents, ${shell}`), /cannot run on agents: use type: command/);
  assert.match(refused(command), /command runs only on agents: add run_on: agents/);
  assert.match(refused(`run_on: agents, env: {A: b}, ${command}`), /env: cannot be used with run_on: agents/);
  const notify = "do: {type: notify, via: slack, url: 'https://x.example/y'}";
  assert.match(refused(`run_on: coordinators, ${notify}`), /run_on: coordinators cannot be used with notify/);
});

test("an agent's commands are parsed with their port ranges and timeouts", () => {
  const { agent } = parse(
    "agent: {commands: {redis: {command: [redis-server, --save, '', --port, '{port}'], ports: 7000-7099}, one: [date]}}",
  );

  const { redis, one } = agent.commands;
  assert.deepEqual(redis?.command, ["redis-server", "--save", "", "--port", "{port}"]);
  assert.deepEqual([redis.ports, one?.ports], [{ first: 7_000, last: 7_099 }, null]);
  assert.deepEqual([redis.timeoutMs, one?.timeoutMs], [30_000, 30_000]);
  assert.match(problemsOf("agent: {commands: {a: ['', x]}}").join(), /is empty: list the program/);
  assert.match(
    problemsOf("agent: {commands: {a: {command: x, ports: 9-1}}}").join(),
    /agent\.commands\.a\.ports: is not a valid port range: use FIRST-LAST, such as 7000-7099/,
  );
});

test("a value with several allowed forms is reported against the closest form", () => {
  assert.deepEqual(problemsOf("agent: {exec_checks: {a: {cmd: x}}}"), [
    "agent.exec_checks.a.command: is missing: expected text, or a list",
    'agent.exec_checks.a.cmd: unknown key "cmd"',
  ]);
  assert.match(
    problemsOf("agent: {exec_checks: {a: }}").join(),
    /a: expected text, or a list, or a mapping, found nothing/,
  );
  assert.deepEqual(problemsOf("nodes: [h:1]"), ["nodes: is a cluster setting: move it under clusters.NAME"]);
});

test("a non-loopback listen address requires TLS, and the error says how to set it up", () => {
  const { coordinator } = parse(
    "coordinator: {listen: 7500, http: 'localhost:0'}\ntransports: [{type: raft, address: 'tls://[::1]:1'}]",
  );
  assert.deepEqual(coordinator.grpc, { host: "127.0.0.1", port: 7500 });
  assert.deepEqual(coordinator.http, { host: "localhost", port: 0 });
  assert.deepEqual(coordinator.raft.address, { host: "::1", port: 1 });
  assert.equal(parse("coordinator: {http: false}").coordinator.http, null);
  assert.equal(parse("coordinator: {http: off}").coordinator.http, null);

  for (const address of [
    "0.0.0.0:80",
    "10.0.0.1:80",
    "'[::]:80'",
    "duck.example:80",
    "127.evil.example:80",
    "'*:80'",
  ]) {
    for (const text of [
      `coordinator: {listen: ${address}}`,
      `coordinator: {http: ${address}}`,
      `transports: [{type: http, listen: ${address}}]`,
    ]) {
      assert.match(
        problemsOf(text)[0] ?? "",
        /requires TLS: .*`duckctl tls init`|not a valid listen address/,
        text,
      );
    }
  }
  assert.match(problemsOf("coordinator: {listen: 70000}")[0] ?? "", /a port up to 65535/);
});

test("duplicate nodes, and addresses that could corrupt a proxy's file, are rejected", () => {
  assert.deepEqual(problemsOf("clusters: {a: {type: http, nodes: [h:1, 'tcp://H:1', {addr: 'h:01'}]}}"), [
    "clusters.a.nodes[1]: duplicate node h:1: it is already listed at clusters.a.nodes[0]",
    "clusters.a.nodes[2].addr: duplicate node h:1: it is already listed at clusters.a.nodes[0]",
  ]);
  for (const address of ['"h:1\\nserver evil"', '"h\\x00:1"', '"h :1"', "h", "h:0", "''"]) {
    const problems = problemsOf(`clusters: {a: {type: http, nodes: [${address}]}}`);
    assert.match(problems.join(), /^clusters\.a\.nodes\[0\]: Invalid address/, address);
  }
  assert.match(
    problemsOf('clusters: {a: {type: http, nodes: [{addr: h:1, cookie: "a\\nb"}]}}').join(),
    /a line break/,
  );
  assert.match(
    problemsOf('clusters: {a: {type: http, nodes: [{addr: h:1, "x y": 1}]}}').join(),
    /not a valid attribute name/,
  );
});

test("the key __proto__ is rejected wherever keys are user-defined", () => {
  const inCluster = (text: string): string => `clusters: {web: {type: http, ${text}}}`;
  const texts = [
    "clusters: {__proto__: {type: http}}",
    "balancers: {__proto__: {type: haproxy}}",
    "__proto__: 1",
    inCluster("nodes: [{addr: h:1, __proto__: 1}]"),
    inCluster("health_checks: [{type: http, headers: {__proto__: x}}]"),
    inCluster("health_checks: [{type: http, json: [a, eq, {b: [{__proto__: 1}]}]}]"),
    inCluster("health_checks: [{type: websocket, flow: [{send_json: {a: {__proto__: {weight: 1}}}}]}]"),
    inCluster("triggers: [{on: [active], env: {__proto__: x}, do: [{type: shell, commands: [a]}]}]"),
    inCluster("triggers: [{on: [active], do: [{type: shell, env: {__proto__: x}, commands: [a]}]}]"),
    inCluster("balancers: {b: {type: haproxy, frontends: {__proto__: {bind: 80}}}}"),
    "agent: {labels: {__proto__: x}}",
    "agent: {exec_checks: {__proto__: [a]}}",
    "agent: {exec_checks: {c: {command: [a], env: {__proto__: x}}}}",
    "agent: {proxies: {__proto__: {path: /a, reload: none}}}",
    inCluster("nodes: [{addr: h:1, <<: {__proto__: 1}}]"),
    inCluster('nodes: [{addr: h:1, "__proto__": 1}]'),
  ];
  for (const text of texts) {
    assert.match(problemsOf(text).join(), /the key "__proto__" is not allowed: use another name/, text);
  }
});

test("invalid and duplicate names are rejected", () => {
  for (const name of ["a/b", "a b", "''", "-a", "constructor", "ä", '"a\\nb"']) {
    assert.equal(problemsOf(`clusters: {${name}: {type: http}}`).length, 1, name);
  }
  assert.match(
    problemsOf("clusters: {a: {type: http}, a: {type: http}}").join(),
    /duplicate key "a": it is already set on line 1/,
  );
  assert.match(
    problemsOf(
      "clusters: {a: {type: tcp, health_checks: [{type: tcp, name: x}, {type: tcp, name: x}]}}",
    ).join(),
    /duplicate name "x"/,
  );
});

test("invalid YAML, excessive nesting and alias bombs are rejected", () => {
  const bomb = [
    "a: &a [x,x,x,x,x,x,x,x,x,x]",
    ..."bcdefghi"
      .split("")
      .map((key, at) => `${key}: &${key} [${Array(10).fill(`*${"abcdefgh"[at]}`).join(",")}]`),
  ];
  const refused: readonly (readonly [string, RegExp])[] = [
    ["a: b: c", /not valid YAML/],
    ["a:\n\t- b", /not valid YAML.*tabs/],
    ["a: 'unclosed", /not valid YAML/],
    ["a: 1\n---\nb: 2", /only one YAML document is allowed/],
    ["a: !!binary aGVsbG8=", /must be text, a number/],
    ["a: !foo bar", /not valid YAML: unresolved tag/],
    ["? [a]\n: b", /a key must be plain text/],
    ["a: *nothing", /anchor &nothing is not defined/],
    ["a: &a [*a]", /contains itself/],
    ["- a\n- b", /expected a mapping/],
    ["just text", /expected a mapping/],
    ["coordinator: {snapshot_entries: .nan}", /must be a finite number/],
    ["coordinator: {snapshot_entries: 12345678901234567890}", /put it in quotes/],
    ["[".repeat(100_000), /nested more than 100 levels/],
    [`${"- ".repeat(3_000)}a`, /nested more than 100 levels/],
    [`a: ${"[".repeat(150)}${"]".repeat(150)}`, /nested more than 100 levels/],
    [bomb.join("\n"), /aliases .* expand to more than/],
  ];
  for (const [text, expected] of refused)
    assert.match(problemsOf(text).join("\n"), expected, text.slice(0, 60));
});

test("the error for an unreadable file gives the reason and a hint", (context) => {
  const directory = temporaryDirectory(context);
  const file = (name: string, content: string | Uint8Array): string => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const cases: readonly (readonly [string, RegExp, RegExp])[] = [
    [join(directory, "none.yaml"), /: no such file/, /-c FILE/],
    [directory, /it is a directory/, /a file in that directory/],
    [file("latin1.yaml", Uint8Array.from([0x61, 0x3a, 0x20, 0xe4])), /it is not UTF-8 text/, /iconv/],
    [file("large.yaml", Buffer.alloc(CONFIG_LIMITS.fileBytes + 1, "#")), /the limit is 16 MiB/, /right file/],
  ];
  for (const [path, message, hint] of cases) {
    assert.throws(
      () => readFileConfig(path, {}),
      (thrown: unknown) => {
        assert.ok(thrown instanceof ClusterduckError);
        assert.equal(thrown.code, "CONFIG_UNREADABLE");
        assert.match(thrown.message, message);
        assert.match(thrown.hint ?? "", hint);
        return true;
      },
    );
  }
});

test("relative paths are resolved against the file, and rejected in a configuration sent through the API", (context) => {
  const directory = temporaryDirectory(context);
  const text = `
coordinator: {data_dir: data, pid_file: run/pid}
agent: {state_dir: /var/x, proxies: {lb: {path: lb.cfg, reload: none}}}
clusters: {a: {type: http, triggers: [{on: state, do: {type: shell, cwd: work, commands: "true"}}]}}
`;
  writeFileSync(join(directory, "duck.yaml"), text);

  const config = readFileConfig(join(directory, "duck.yaml"), {});

  assert.equal(config.coordinator.dataDir, join(directory, "data"));
  assert.equal(config.coordinator.pidFile, join(directory, "run/pid"));
  assert.equal(config.agent.stateDir, "/var/x");
  assert.equal(config.agent.proxies["lb"]?.path, join(directory, "lb.cfg"));
  assert.equal(
    shellOf(config.replicated.clusters["a"]?.triggers[0]?.actions[0]).cwd,
    join(directory, "work"),
  );
  assert.deepEqual(problemsOf(text), [
    'clusters.a.triggers[0].do[0].cwd: the relative path "work" cannot be resolved in a configuration sent through the API: use an absolute path',
  ]);
});

test("an agent's file needs neither clusters nor balancers", () => {
  const { agent } = parse(`
agent:
  id: a1
  coordinators: [tls://c1:7400, c2:7400, c1:7400]
  zone: rack-1
  labels: {disk: ssd, units: 4}
  nodes: [{cluster: cache, addr: 127.0.0.1:6379, weight: 2, spare: true}]
  proxies: {lb: {path: /etc/haproxy/x.cfg, reload: {command: systemctl reload haproxy, timeout: 5s}, stats_socket: /run/s}}
`);

  assert.deepEqual(agent.coordinators, ["c1:7400", "c2:7400"]);
  assert.deepEqual(agent.labels, { disk: "ssd", units: "4" });
  assert.deepEqual(agent.nodes, [
    { addr: "127.0.0.1:6379", attributes: { weight: 2 }, isDisabled: false, isSpare: true, cluster: "cache" },
  ]);
  assert.equal(agent.proxies["lb"]?.statsSocket, "/run/s");
  assert.deepEqual(problemsOf("clusters: {a: {type: tcp}}\nagent: {nodes: [{cluster: b, addr: h:1}]}"), [
    'agent.nodes[0].cluster: unknown cluster "b"',
  ]);
});

longTest("ten thousand nodes load", () => {
  const nodes = Array.from(
    { length: 10_000 },
    (_, index) => `      - {addr: "10.0.${index >> 8}.${index & 255}:80", weight: 5}\n`,
  );

  const config = parse(`clusters:\n  web:\n    type: http\n    nodes:\n${nodes.join("")}`);

  assert.equal(config.replicated.clusters["web"]?.nodes.length, 10_000);
});

test("Envoy's settings are parsed for Envoy, and settings for the wrong proxy type are rejected with advice", () => {
  const balancer = (keys: string): string =>
    `clusters: {web: {type: http}}\nbalancers: {lb: {clusters: web, ${keys}}}`;

  const { replicated } = parse(
    balancer("type: envoy, bind: 80, admin: 9901, connect_timeout: 2s, lb_policy: MAGLEV"),
  );

  assert.equal(replicated.balancers["lb"]?.deliver, "ads");
  assert.deepEqual(replicated.balancers["lb"].envoy, {
    admin: { host: "127.0.0.1", port: 9901 },
    connectTimeoutMs: 2_000,
    opTimeoutMs: 5_000,
    dnsType: "STRICT_DNS",
    lbPolicy: "MAGLEV",
  });
  assert.match(problemsOf(balancer("type: haproxy, admin: 9901"))[0] ?? "", /admin: applies only to Envoy/);
  assert.match(
    problemsOf(balancer("type: envoy, mode: include"))[0] ?? "",
    /mode: Envoy does not support mode include: use ads or file/,
  );
  assert.match(
    problemsOf(balancer('type: envoy, options: "timeout connect 1s"'))[0] ?? "",
    /use "connect_timeout" instead/,
  );

  const files = parse(balancer("type: envoy, mode: file, path: /e.yaml")).replicated.balancers["lb"];
  assert.deepEqual([files?.deliver, files?.target?.reload], ["local", { kind: "none" }]);
  assert.match(
    problemsOf(balancer("type: envoy, mode: file, path: /e.yaml, reload: {command: x}"))[0] ?? "",
    /reload: is not needed, because Envoy/,
  );
  assert.equal(
    parse("agent: {proxies: {lb: {type: envoy, path: /x}}}").agent?.proxies["lb"]?.program,
    "envoy",
  );
  assert.match(problemsOf("agent: {proxies: {lb: {path: /x}}}")[0] ?? "", /reload: is missing/);
});
