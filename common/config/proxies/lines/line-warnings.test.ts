import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { temporaryFolder } from "../../../../test/support/at-end.js";
import { parseConfigText } from "../../load.js";
import { lineWarnings } from "./line-warnings.js";

const FILE = "haproxy, mode: file";
const NGINX = "nginx, mode: file";
const frontend = (...lines: readonly string[]) =>
  `frontends: {app: {bind: 1, options: ${JSON.stringify(lines)}}}`;
const SOCKET = "path: /a.cfg, reload: none, stats_socket: /a.sock";
const ROUTES = "frontends: {edge: {bind: 1, routes: [{path: /a, cluster: app}]}}";

/** The load balancer's type and keys, the cluster's type, and the warning. */
const CASES: readonly (readonly [string, string, RegExp | null])[] = [
  [`${FILE}, defaults: [balance source]`, "http", null],
  [
    `${FILE}, algorithm: leastconn, defaults: [balance source]`,
    "http",
    /^load balancer lb: "balance source" in defaults has no effect, because of algorithm: leastconn; remove/,
  ],
  [`${FILE}, algorithm: leastconn, options: [balance source]`, "http", /overrides algorithm: leastconn/],
  [`${FILE}, algorithm: source, defaults: [balance source, hash-type consistent]`, "http", null],
  [`${FILE}, defaults: [hash-type consistent]`, "http", /uses no hash/],
  [`${FILE}, defaults: [mode http]`, "grpc", null],
  [`${FILE}, defaults: [mode http]`, "redis", /"mode http".*cluster app.*"protocol"/],
  [`${FILE}, defaults: [listen stats, mode http, stats enable]`, "redis", null],
  [`${FILE}, options: [listen stats]`, "http", /gets the servers; move it to the end of defaults/],
  [`${FILE}, defaults: [retries 2]`, "redis", /"retries 2".*move it to options/],
  [`${FILE}, defaults: [retries 2]`, "tcp", null],
  [`${FILE}, options: [retries 2]`, "redis", null],
  [`${FILE}, defaults: [timeout client 24h]`, "redis", /add "timeout tunnel 24h"/],
  [`${FILE}, options: [timeout server 30s]`, "tcp", /add "timeout tunnel 30s"/],
  [`${FILE}, defaults: [timeout client 24h, timeout tunnel 24h]`, "redis", null],
  [`${FILE}, defaults: [timeout server 1h]`, "redis", null],
  [`${FILE}, defaults: [timeout server 5m]`, "http", null],
  [`${FILE}, defaults: [timeout server 1d]`, "http", /WebSockets/],
  [`${FILE}, options: [maxconn 10]`, "http", /"maxconn 10" in options.*node attribute/],
  [
    `${FILE}, ${frontend("timeout server 5s")}`,
    "http",
    /in frontends\.app\.options.*load balancer's options/,
  ],
  [`${FILE}, ${frontend("default_backend other")}`, "http", /use_backend/],
  [`${FILE}, defaults: [default_backend other], ${ROUTES}`, "http", null],
  [`${FILE}, options: [http-request set-header Authorization hunter2]`, "tcp", /"http-request …".*TCP mode/],
  [`${FILE}, options: [option httpchk GET /]`, "http", /"option httpchk …".*check: true/],
  [`${FILE}, options: [option httpchk GET /, default-server check]`, "http", null],
  [`${FILE}, defaults: [option httplog]`, "http", /"option httplog".*no log target/],
  [`${FILE}, defaults: [option httplog, log global]`, "http", /"log global".*global has no log target/],
  [`${FILE}, global: [log stdout local0], defaults: [option httplog, log global]`, "http", null],
  [`${FILE}, slow_start: 0s, defaults: [default-server slowstart 5s]`, "http", null],
  [`${FILE}, slow_start: 9s, defaults: [default-server slowstart 5s]`, "http", /slowstart 5s.*slow_start/],
  [`${FILE}, options: [cookie id insert]`, 'http, nodes: ["a.test:1"]', /no node has a cookie value/],
  [`${FILE}, options: [cookie id insert]`, 'http, nodes: [{addr: "a.test:1", cookie: a}]', null],
  [`${FILE}, ${SOCKET}, global: [stats socket /b.sock]`, "http", /add "stats socket \/a\.sock level admin"/],
  [`${FILE}, ${SOCKET}, global: [stats socket /b.sock, stats socket unix@/a.sock]`, "http", null],
  [`${NGINX}, ${frontend("proxy_cache a;")}`, "http", /add "proxy_buffering on;"/],
  [`${NGINX}, defaults: ["proxy_buffering on;"], ${frontend("proxy_cache a;")}`, "http", null],
  ["haproxy, defaults: [balance source, '# note']", "http", /"balance source" in defaults.*mode: include/],
  ["haproxy, options: [option httpchk, balance source]", "http", null],
  ["haproxy, mode: marker, options: [http-reuse safe]", "http", /in options.*mode: marker/],
  ["nginx, mode: marker, algorithm: leastconn", "http", /algorithm: leastconn.*your own file/],
  ['nginx, global: ["user www;"]', "http", /"user …" in global/],
  [`${NGINX}, defaults: ["proxy_timeout 5s;"]`, "redis", /"proxy_timeout 5s".*frontend's options/],
  [`${NGINX}, ${frontend("proxy_timeout 5s;")}`, "redis", null],
  [`${NGINX}, ${frontend("proxy_set_header Authorization hunter2;")}`, "tcp", /TCP has no headers/],
  [`${NGINX}, defaults: ["proxy_read_timeout 5s;"]`, "grpc", /grpc_read_timeout/],
  [`${NGINX}, ${frontend("proxy_read_timeout 5s;", "location /a { proxy_pass http://a; }")}`, "grpc", null],
  [`${NGINX}, ${frontend("grpc_read_timeout 5s;")}`, "http", /use "proxy_read_timeout"/],
  [`${NGINX}, defaults: ["proxy_next_upstream error http_503;"]`, "http", /PUT.*non_idempotent/],
  [`${NGINX}, defaults: ["proxy_next_upstream error non_idempotent;"]`, "http", null],
  [`${NGINX}, defaults: ["proxy_next_upstream off;"]`, "http", null],
  [`${NGINX}, defaults: ["error_page 404 /a;"], ${ROUTES}`, "http", /matches no route/],
  ['nginx, algorithm: source, options: ["least_conn;"]', "http", /overrides algorithm: source/],
  ['nginx, options: ["least_conn;"]', "http", null],
  ["envoy, algorithm: uri", "tcp", /needs HTTP/],
  ["envoy, lb_policy: MAGLEV", "http", /only to Redis/],
  ["envoy, lb_policy: MAGLEV", "redis", null],
  ["envoy, lb_policy: MAGLEV, algorithm: leastconn", "redis", /lb_policy chooses/],
  ["envoy, algorithm: source, slow_start: 1m", "http", /slow_start has no effect/],
  ["envoy, algorithm: source", "http", null],
  ["envoy, retry_buffer: 1MiB", "redis", /retry_buffer/],
];

function warningsOf(balancer: string, type: string): readonly string[] {
  const text = `clusters: {app: {type: ${type}}}\nbalancers: {lb: {type: ${balancer}, clusters: [app]}}`;
  return lineWarnings(parseConfigText(text, "a.yaml", {}).replicated);
}

test("warns only about lines and keys that have no effect, without showing secrets", () => {
  for (const [balancer, type, expected] of CASES) {
    const warnings = warningsOf(balancer, type);

    assert.equal(warnings.length, expected === null ? 0 : 1, `${balancer}: ${warnings.join()}`);
    if (expected !== null) assert.match(warnings.join(), expected);
    assert.doesNotMatch(warnings.join(), /hunter2/);
  }
});

test("warns about the defaults of the user's own HAProxy file that generated lines override", async (t) => {
  const folder = await temporaryFolder(t);
  const file = join(folder, "haproxy.cfg");
  const lines = ["defaults", "balance source", "default-server slowstart 5s", "backend own", "balance first"];
  await writeFile(file, lines.join("\n"));
  const shown = (keys: string) =>
    warningsOf(`haproxy, reload: none, ${keys}`, "http").map((warning) => warning.split('"')[1]);

  assert.deepEqual(shown(`path: /b.cfg, extra_files: ${file}`), [
    "balance source",
    "default-server slowstart 5s",
  ]);
  assert.deepEqual(shown(`path: /b.cfg, extra_files: ${file}, options: balance source, slow_start: 0s`), []);
  assert.deepEqual(shown(`path: ${file}, mode: marker`), ["default-server slowstart 5s"]);
  assert.deepEqual(shown(`path: /b.cfg, extra_files: [${folder}, ${folder}/missing]`), []);
});
