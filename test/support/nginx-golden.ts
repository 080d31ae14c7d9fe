/** The inputs for the golden files in test/golden/nginx. */
import { fileURLToPath } from "node:url";

import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { BalancerView } from "../../coordinator/render/balancer-view.js";
import { algorithmViews, clusterSlice, haproxyConfig, nodeSlice, viewOf } from "./haproxy-views.js";

export const NGINX_GOLDEN_DIRECTORY = fileURLToPath(new URL("../golden/nginx", import.meta.url));

/** An nginx load balancer for the cluster "web", with the schema's defaults. */
export function nginxConfig(changes: Partial<BalancerConfig> = {}): BalancerConfig {
  return haproxyConfig({ type: "nginx", ...changes });
}

const nodesInEachPlace = [
  nodeSlice("10.0.0.1:8080"),
  nodeSlice("10.0.0.2:8080", { place: "out" }),
  nodeSlice("10.0.0.3:8080", { place: "draining", attributes: { weight: 20 } }),
];
const cache = clusterSlice(
  [nodeSlice("10.0.0.1:6379"), nodeSlice("10.0.0.2:6379", { attributes: { backup: true } })],
  { name: "cache", type: "redis" },
);

/** The view that each golden file is rendered from, by file name. */
export const nginxGoldenViews: Readonly<Record<string, BalancerView>> = {
  "tls-nodes": viewOf(nginxConfig({ frontends: { web: { bind: ["127.0.0.1:18080"], options: [] } } }), [
    clusterSlice([
      nodeSlice("a.example:443", { ip: "10.0.0.1", attributes: { ssl: true } }),
      nodeSlice("b.example:443", { ip: "2001:db8::2", attributes: { ssl: true } }),
      nodeSlice("localhost:443", { attributes: { ssl: true } }),
    ]),
  ]),
  ...algorithmViews(nginxConfig),
  "http-places": viewOf(
    nginxConfig({
      frontends: {
        web: { bind: ["127.0.0.1:18080"], options: ["proxy_set_header X-Front 1;", "gzip on;"] },
      },
      globalOptions: ["worker_processes 2;"],
      defaultsOptions: ["client_max_body_size 10m;", "proxy_set_header X-Everywhere 1;"],
      backendOptions: ["keepalive 64;"],
      algorithm: "leastconn",
    }),
    [clusterSlice(nodesInEachPlace)],
  ),
  "http-attributes": viewOf(nginxConfig({ frontends: { web: { bind: [":18080"], options: [] } } }), [
    clusterSlice([
      nodeSlice("10.0.1.1:80", { attributes: { weight: 10, maxconn: 100, comment: 'rack "7" { left' } }),
      nodeSlice("10.0.1.2:80", { attributes: { backup: true, rack: "unknown to nginx" } }),
      nodeSlice("10.0.1.21:80", { attributes: { backup: true } }),
      nodeSlice("10.0.1.3:80", { attributes: { max_conns: 5, max_fails: 3, fail_timeout: "20s" } }),
      nodeSlice("10.0.1.4:80", { attributes: { down: true } }),
      nodeSlice("10.0.1.5:80", { attributes: { drain: true } }),
      nodeSlice("10.0.1.6:80", { attributes: { weight: 0 } }),
      nodeSlice("10.0.1.7:80", { attributes: { slow_start: "30s", route: "a", service: "http" } }),
      nodeSlice("[2001:db8::1]:80"),
      nodeSlice("localhost:80", { attributes: { resolve: true } }),
      nodeSlice("unix:/run/web/app.sock"),
    ]),
  ]),
  binds: viewOf(
    nginxConfig({
      clusters: ["web", "api"],
      algorithm: "hdr(X-User)",
      frontends: {
        web: {
          bind: [
            ":18080",
            "[::]:18080",
            "*:18443 ssl crt /etc/nginx/site.pem alpn h2,http/1.1",
            "127.0.0.1:18444 ssl crt /etc/nginx/other.pem",
          ],
          options: [],
        },
        api: { bind: ["[::]:18081 accept-proxy", "unix@/run/nginx/api.sock"], options: [] },
      },
    }),
    [clusterSlice([nodeSlice("10.0.0.1:80")]), clusterSlice([nodeSlice("10.0.0.9:80")], { name: "api" })],
  ),
  "redis-and-grpc": viewOf(
    nginxConfig({
      name: "data",
      clusters: ["cache", "rpc"],
      frontends: {
        cache: { bind: ["127.0.0.1:16379"], options: ["proxy_timeout 2h;"] },
        rpc: { bind: ["127.0.0.1:18081 proto h2"], options: [] },
      },
    }),
    [cache, clusterSlice([nodeSlice("10.0.0.3:9090")], { name: "rpc", type: "grpc" })],
  ),
  "include-http": viewOf(nginxConfig({ mode: "include", algorithm: "source" }), [
    clusterSlice(nodesInEachPlace),
  ]),
  "include-stream": viewOf(nginxConfig({ mode: "include", clusters: ["cache"] }), [cache]),
  marker: viewOf(nginxConfig({ mode: "marker", clusters: ["web", "empty"], mayBeEmpty: true }), [
    clusterSlice(nodesInEachPlace),
    clusterSlice([], { name: "empty" }),
  ]),
};
