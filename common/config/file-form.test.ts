import assert from "node:assert/strict";
import { test } from "node:test";

import { keysOf } from "../../test/support/docs/schema-keys.js";
import { CONFIG_DEFAULTS } from "./defaults.js";
import { toFileForm } from "./file-form.js";
import { configJsonSchema } from "./json-schema.js";
import { parseConfigText } from "./load.js";
import type { JsonObject, JsonValue } from "./json.js";
import type { ReplicatedConfig } from "./model.js";

/** Uses every replicated key, with a value other than its default. */
const EVERY_KEY = `
notifications:
  chat: {via: slack, url: "https://chat/1", timeout: 3s, retries: 2}
  pager: {via: pagerduty, routing_key: k, escalate_after: 15m}
  backup: {via: pagerduty, routing_key_file: /key}
  alerts: {via: alertmanager, url_file: /url, labels: {team: shop}, headers: {X-Key: k}, headers_file: /h, tls: {ca_file: /ca}}
  mail: {via: mail, server: "smtps://m", username: u, password: p, from: a@b, to: c@d, helo: h, lost_agents: false, allow_insecure_auth: true, tls: true}
clusters:
  cache:
    type: redis
    nodes:
      - {addr: "h:1", disabled: true, spare: true, comment: c, weight: 2, maxconn: 3, cookie: c, check: true, backup: true}
      - {addr: "h:2", max_conns: 1, max_fails: 2, fail_timeout: 3s, route: r, service: s, slow_start: 4s}
      - {addr: "h:3", down: true, resolve: true, drain: true, ownKey: 1, tags: [0123]}
    agents: "pool-*"
    tags: [1.10, "a=b, c"]
    notifications: [pager, chat]
    min_active_nodes: 1
    min_spare_nodes: 2
    pool: {start: server, max_per_agent: 4, start_timeout: 5m}
    purge_unavailable: 1h
    failover: auto
    failover_policy:
      {down_after: 2s, busy_timeout: 3s, max_lag: 4s, max_disconnect: 6s, max_discard: 64KiB, backups: 1, max_backup_size: 2GB,
       connect_by: ip, bootstrap_expect: 3, wait_for_primary: 5m, wait_replicas: 1, wait_aof: true, accept_data_loss: true, external_primary: "old:6379"}
    failsafe: false
    pass_without_checks: true
    policy: {quorum: any, damping: false, removal_budget: 10%, panic_threshold: 0.9, eject_outliers: true}
    incidents: {wait: 1s, settle: 2s}
    health_checks:
      - {type: info, name: role, require_role: primary, max_lag: 5s, max_lag_bytes: 9, stale_replica: failed, canary: k}
      - {type: basic, every: 2s, interval_after_fail: 1s, timeout: 3s, fall: 4, rise: 5, database: 1, password_file: /pw}
      - {type: basic, commands: [{command: GET k, expect: {equals: v}}]}
  web:
    type: http
    notifications: false
    health_checks:
      - { type: http, name: role, port: 8008, port_attribute: api, roles: { primary: /p, replica: /r } }
      - type: http
        url: /health
        method: POST
        headers: {X-Own: a}
        body: b
        status: 200
        degraded_status: 429
        expect_body: {contains: a, not_contains: b, regex: c, json: [a, eq, 1]}
        max_body: 1001
        redirects: 1
        tls: {ca_file: /ca, cert_file: /crt, key_file: /key, server_name: n, skip_verify: true}
        certificate_expiry_days: {warn: 2, degrade: 1}
        http_version: 2
        basic_auth: {username: u, password: p}
        slow: 250ms
        fresh_every: 2
      - type: websocket
        subprotocol: s
        bearer_token_file: /token
        max_payload: 2MiB
        flow: [{send_json: {a: 1}}, {expect_json: {match: [a, eq, 1], skip_forward: true}}, {ping: true}]
      - {type: tcp, send: {hex: 0d0a}, expect: ok, persistent: true, proxy_protocol: v2, mysql_user: u}
      - {type: grpc, service: s, authority: a, metadata: {k: v}}
      - {type: exec, command: probe}
      - {type: module, module: m, options: {ownKey: 1}}
    triggers:
      - name: all
        on: [active, nodes]
        throttle: 5s
        env: {A: a}
        run_on: coordinators
        do:
          - {type: shell, commands: a, cwd: /cwd, env: {B: b}, inherit_env: true, user: u, timeout: 1s, retries: 1}
          - {type: module, path: /m.mjs, options: {ownKey: 1}}
          - {type: webhook, url: "https://h/", secret: s, headers: {X-Own: a}, tls: true, timeout: 2s}
          - {type: webhook, url: "https://h/", secret_file: /secret}
      - {escalate_after: 5m, do: {type: notify, via: teams, url_file: /url}}
      - {on: state, run_on: agents, do: {type: command, name: c, retries: 2}}
      - {on: primary, run_on: {agents: {rack: r1}}, do: {type: command, name: c}}
  plain: {type: tcp, failover: "off"}
balancers:
  local:
    type: haproxy
    clusters: [web, cache]
    mode: file
    path: /h.cfg
    reload: {master: /master.sock, timeout: 20s}
    program: /haproxy
    extra_files: /more.cfg
    stats_socket: /stats.sock
    health: "true"
    health_timeout: 7s
    validate_timeout: 2m
    quiet: 1s
    quiet_max: 3s
    reload_every: 4s
    frontends: {writes: {bind: 6379, cluster: cache, role: primary, options: a}}
    algorithm: leastconn
    protocol: tcp
    global: a
    defaults: b
    options: c
    check: true
    agent_check: 8602
    may_be_empty: true
    slow_start: 5s
    canary: 1m
  remote: {type: nginx, clusters: web, deliver: agents, agents: {rack: r1}}
  signal: {type: nginx, clusters: web, path: /n.conf, reload: {pid_file: /n.pid, timeout: 8s}}
  mesh:
    {type: envoy, clusters: cache, bind: 80, admin: "[::1]:9901", connect_timeout: 2s, retry_buffer: 64MiB, op_timeout: 3s, dns_type: LOGICAL_DNS, lb_policy: MAGLEV}
  sites:
    type: envoy
    frontends: {edge: {bind: 443, routes: [{host: a.test, path: /a, cluster: web, strip_prefix: true}], certificates: [{file: /a.pem, hosts: a.test}, {file: /b.pem, hosts: b.test}]}, one: {bind: 444, routes: [{cluster: web}], certificates: [/a.pem]}}
  files: {type: template, clusters: web, path: {a: /a}, template: {a: t}, check: "true", reload: {command: r, timeout: 1s}}
  module: {type: template, clusters: web, path: /m, module: {path: /m.mjs, options: {ownKey: 1}}, reload: none}
`;

const read = (text: string): ReplicatedConfig => parseConfigText(text, "/a.yaml", {}).replicated;

function keysIn(value: JsonValue): readonly string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, item]) => [key, ...keysIn(item)]);
}

/** Converts the mappings keyed by name back to the lists that a file uses. */
function asFile(form: JsonObject): JsonObject {
  type Named = Readonly<Record<string, JsonObject>>;
  const listed = (named: JsonValue | undefined): readonly JsonObject[] =>
    Object.entries(named as Named).map(([name, entry]) => ({ name, ...entry }));
  const clusters = Object.entries(form["clusters"] as Named).map(([name, cluster]) => [
    name,
    {
      ...cluster,
      nodes: Object.values(cluster["nodes"] as Named),
      health_checks: listed(cluster["health_checks"]),
      triggers: listed(cluster["triggers"]),
    },
  ]);
  return { ...form, clusters: Object.fromEntries(clusters) as JsonObject };
}

test("the file form has every replicated key of the schema", () => {
  const { properties, $defs = {} } = configJsonSchema();
  const { coordinator: _c, agent: _a, transports: _t, ...replicated } = properties as JsonObject;

  const shown = new Set(keysIn(toFileForm(read(EVERY_KEY))));

  const missing = [...keysOf({ properties: replicated, $defs })].filter((key) => !shown.has(key));
  // An alias, shown as "every".
  assert.deepEqual(missing, ["interval"]);
});

test("the file form loads as the same configuration, so it has no internal name and omits nothing", () => {
  const config = read(EVERY_KEY);
  const withDefaults = ({ clusters, ...rest }: ReplicatedConfig) => ({
    ...rest,
    clusters: Object.values(clusters).map((cluster) => ({
      incidents: CONFIG_DEFAULTS.incidents,
      ...cluster,
    })),
  });

  const reloaded = read(JSON.stringify(asFile(toFileForm(config))));

  assert.deepEqual(withDefaults(reloaded), withDefaults(config));
});

test("the file form has no duration as a number of milliseconds", () => {
  const form = JSON.stringify(toFileForm(read(EVERY_KEY)));

  assert.deepEqual(form.match(/"\w+":\d+[05]0\b/g), null);
});
