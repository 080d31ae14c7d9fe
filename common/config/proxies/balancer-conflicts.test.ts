import assert from "node:assert/strict";
import { test } from "node:test";

import { balancerConflicts, assertNoNewConflicts, sharedAddressWarnings } from "./balancer-conflicts.js";
import { parseConfigText } from "../load.js";
import type { ReplicatedConfig } from "../model.js";

const CLUSTERS =
  "clusters: {a: {type: http}, A: {type: http}, b: {type: http}, c: {type: http}, db: {type: redis}}";

function configOf(type: string, frontends: string, more = ""): ReplicatedConfig {
  const edge = `{type: ${type}, mode: file, clusters: [a, b, c, db], frontends: {${frontends}}, ${more}}`;
  return parseConfigText(`${CLUSTERS}\nbalancers: {edge: ${edge}}`, "a.yaml", {}).replicated;
}

function messagesOf(type: string, frontends: string, more = ""): string {
  return balancerConflicts(configOf(type, frontends, more))
    .map(({ message }) => message)
    .join("\n");
}

const pair = (a: string, b: string): string => `a: {bind: "${a}"}, b: {bind: "${b}"}`;
const TLS = "ssl crt /site.pem";

for (const type of ["haproxy", "nginx", "envoy"]) {
  test(`${type}: two frontends on one address conflict, however it is spelled`, () => {
    const same = [
      [":80", "0.0.0.0:80"],
      ["*:80", "ipv4@:80"],
      [":81,127.0.0.1:80", "127.1:80"],
      ["[::1]:80", "0:0::1:80"],
      ["[::]:80", "ipv6@:80 v6only"],
      ["[::ffff:127.0.0.1]:80", "127.0.0.1:80"],
      [`:80 ${TLS}`, ":80"],
      ["/run/x80.sock", "unix@/run/x80.sock"],
    ] as const;
    for (const [a, b] of same) assert.match(messagesOf(type, pair(a, b)), /"a".*"b".*80/, `${a} and ${b}`);
    const roles = "db: {bind: 6379, role: primary}, reads: {bind: 6379, cluster: db, role: replica}";
    assert.match(messagesOf(type, roles), /"db" and frontend "reads" both listen on :6379/);
    assert.match(messagesOf(type, `a: {bind: [":80", ":80 ${TLS}"]}`), /"a" listens on :80 twice/);
  });

  test(`${type}: frontends do not conflict if the port or address family differs, or one address is more specific`, () => {
    const distinct = [
      [":80", ":81"],
      [":80", "127.0.0.1:80"],
      ["[::]:80", ":80"],
      ["[::]:80", "[::1]:80"],
      ["127.0.0.1:80", "127.0.0.2:80"],
      ["/run/a.sock", "/run/b.sock"],
    ] as const;
    for (const [a, b] of distinct) assert.equal(messagesOf(type, pair(a, b)), "", `${a} and ${b}`);
  });
}

test("HAProxy: port ranges, custom bind lines and management sockets are checked for conflicts", () => {
  const local = "path: /h.cfg, stats_socket: /run/s.sock, reload: {master: /run/m.sock}";

  assert.match(messagesOf("haproxy", pair(":8000-8010", ":8005")), /:8000-8010 and frontend "b" on :8005/);
  assert.match(
    messagesOf("haproxy", 'a: {bind: 80}, b: {bind: 81, options: ["bind :80"]}'),
    /both listen on :80/,
  );
  assert.match(
    messagesOf("haproxy", "a: {bind: 80}", 'defaults: ["listen stats", "bind :80"]'),
    /"defaults"/,
  );
  assert.match(messagesOf("haproxy", "a: {bind: 80}", 'global: ["stats socket ipv4@:80"]'), /"global"/);
  assert.match(
    messagesOf("haproxy", pair("/run/s.sock", "/run/m.sock"), local),
    /stats_socket.*\n.*master socket/,
  );
  assert.match(messagesOf("haproxy", pair(":80", "127.0.0.1:80"), "global: [noreuseport]"), /noreuseport/);
});

test("HAProxy: an address may be shared where the choice of listener is determined or makes no difference", () => {
  const valid = [
    pair(":80 interface eth0", ":80 interface eth1"),
    pair(":443", "quic4@:443"),
    'a: {bind: [":80 thread 1", ":80 thread 2"]}',
    "a: {bind: 80}, alias: {bind: 80, cluster: a}",
    "a: {bind: 80}, b: {bind: 80, options: [disabled]}",
    'a: {bind: 80, options: ["use_backend b if { hdr(host) b }"]}, b: {bind: 80, options: ["use_backend a if { hdr(host) a }"]}',
  ];
  for (const frontends of valid) assert.equal(messagesOf("haproxy", frontends), "", frontends);
});

test("nginx: frontends with different server names can share an address, unless ssl or accept-proxy differs", () => {
  const named = (a: string, b: string, bind = ":80"): string =>
    messagesOf("nginx", `a: {bind: "${bind}", options: ['${a}']}, b: {bind: 80, options: ['${b}']}`);

  assert.equal(named("server_name a.test;", "gzip on; server_name b.test; # a.test"), "");
  assert.equal(named("server_name a.test;", ""), "");
  assert.equal(named("server_name a.test;", "server_name a.test b.test;"), "");
  assert.equal(named("include a.conf;", "include b.conf;"), "");
  assert.match(named("server_name .a.test;", 'server_name "A.test";'), /never use frontend "b"/);
  assert.match(named("# server_name a.test;", "server_name _;"), /never use frontend "b"/);
  assert.match(named("server_name a.test;", "server_name b.test;", `:80 ${TLS}`), /only one has them/);
  assert.match(named("server_name a.test;", "server_name b.test;", ":80 accept-proxy"), /only one has them/);
});

test("nginx's HTTP and TCP frontends, and Envoy's admin interface, also conflict with a wildcard", () => {
  assert.match(messagesOf("nginx", 'a: {bind: 80}, db: {bind: "127.0.0.1:80"}'), /HTTP and TCP/);
  assert.equal(messagesOf("nginx", 'a: {bind: "[::]:80"}, db: {bind: 80}'), "");
  assert.match(messagesOf("envoy", "a: {bind: 9901}", "admin: 127.0.0.1:9901"), /admin interface/);
});

test("clusters of an nginx include file must differ in more than case", () => {
  const { replicated } = parseConfigText(
    `${CLUSTERS}\nbalancers: {edge: {type: nginx, clusters: [a, A]}}`,
    "a.yaml",
    {},
  );

  assert.throws(
    () => assertNoNewConflicts(replicated),
    /"edge": clusters "a" and "A" would be the same upstream/,
  );
});

test("a conflict that is already running may stay or shrink, but not grow or move", () => {
  const running = configOf("haproxy", "a: {bind: 80}, b: {bind: 80}, c: {bind: 80}");
  const change = (frontends: string): void => assertNoNewConflicts(configOf("haproxy", frontends), running);

  change("a: {bind: 80}, b: {bind: 80}, c: {bind: 80}, db: {bind: 6379}");
  change("b: {bind: 80}, c: {bind: 80}");
  assert.throws(() => change("a: {bind: 80}, db: {bind: 80}"), { code: "CONFIG_INVALID" });
  assert.throws(() => change("a: {bind: 81}, b: {bind: 81}"), { code: "CONFIG_INVALID" });
});

test("two local load balancers on one address get a warning, because their proxies may be in containers", () => {
  const balancer = (name: string): string =>
    `${name}: {type: haproxy, mode: file, clusters: [${name}], path: /${name}.cfg, reload: none, bind: 80}`;
  const { replicated } = parseConfigText(
    `${CLUSTERS}\nbalancers: {${balancer("a")}, ${balancer("b")}}`,
    "a.yaml",
    {},
  );

  assert.deepEqual(balancerConflicts(replicated), []);
  assert.match(sharedAddressWarnings(replicated).join(), /^load balancers a and b both listen on :80, which/);
});

test("socket paths are compared whole, whatever they contain", () => {
  for (const folder of ["/My Sites", "/a,b", "/a#b", `/it's "x"`]) {
    const sockets = (master: string): string =>
      `path: /h.cfg, stats_socket: ${JSON.stringify(`${folder}/s`)}, reload: {master: ${JSON.stringify(folder + master)}}`;

    assert.equal(messagesOf("haproxy", "a: {bind: 80}", sockets("/m")), "");
    assert.match(messagesOf("haproxy", "a: {bind: 80}", sockets("/s")), /both listen/);
  }
});

test("only nginx refuses a certificate with $ in its path", () => {
  const frontend = 'a: {bind: ":443 ssl crt /a$b.pem"}';

  assert.throws(() => configOf("nginx", frontend), /nginx reads "\$" as a variable/);
  assert.equal(messagesOf("envoy", frontend), "");
});
