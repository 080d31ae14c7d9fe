import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../load.js";

/** The problems of a configuration with this load balancer and the clusters `web` and `cache`. */
function problemsOf(balancer: string): string {
  const nodes = 'nodes: ["10.0.0.1:80"], pass_without_checks: true';
  const text = `clusters: {web: {type: http, ${nodes}}, cache: {type: redis, ${nodes}}}\nbalancers: {edge: {${balancer}}}`;
  try {
    parseConfigText(text, "/x.yaml");
    return "";
  } catch (thrown) {
    return String(thrown);
  }
}

const FILE = "mode: file, path: /x/nginx.conf, reload: {pid_file: /x/pid}";

test("the same service settings are valid for HAProxy and nginx", () => {
  const service = 'clusters: web, algorithm: leastconn, bind: [":80", "*:443 ssl crt /site.pem"]';
  for (const type of ["haproxy", "nginx"]) assert.equal(problemsOf(`type: ${type}, ${service}, ${FILE}`), "");
});

test("settings that nginx does not support are rejected with the closest alternative", () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    ["check: true", /max_fails/],
    ["agent_check: 5557", /max_fails/],
    ["slow_start: 5s", /a reload for each weight step/],
    ["stats_socket: /x/s", /stats_socket: is not supported by nginx: remove it/],
    ["algorithm: first", /nginx does not support first: use roundrobin/],
    ["algorithm: uri depth 2", /only these forms of hashing/],
    ['bind: ":80 interface eth0"', /has the parameter "interface", which only HAProxy supports/],
    ['frontends: {web: {bind: ":80 tfo"}}', /"tfo"/],
    ["options: option httpchk", /use the cluster's "health_checks"/],
    ["defaults: timeout connect 1s", /proxy_connect_timeout/],
  ];
  for (const [line, expected] of cases)
    assert.match(problemsOf(`type: nginx, clusters: web, ${FILE}, ${line}`), expected);
  const both = problemsOf(`type: nginx, clusters: web, ${FILE}, global: [maxconn 9, nbthread 2]`);
  assert.match(both, /worker_connections[^]*worker_processes/);
  assert.match(problemsOf("type: nginx, clusters: [web, cache]"), /one load balancer for each protocol/);
  assert.equal(problemsOf(`type: nginx, clusters: [web, cache], ${FILE}`), "");
  assert.equal(problemsOf("type: nginx, clusters: [web, cache], protocol: tcp"), "");
});
