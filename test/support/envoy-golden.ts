/** The inputs for the golden files in test/golden/envoy. */
import { fileURLToPath } from "node:url";

import type { BalancerConfig, EnvoyConfig } from "../../common/config/schema/balancers/balancer.js";
import type { BalancerView } from "../../coordinator/render/balancer-view.js";
import { algorithmViews, clusterSlice, haproxyConfig, nodeSlice, viewOf } from "./haproxy-views.js";

export const ENVOY_GOLDEN = fileURLToPath(new URL("../golden/envoy", import.meta.url));

const DEFAULTS: EnvoyConfig = {
  admin: null,
  connectTimeoutMs: 1_000,
  opTimeoutMs: 5_000,
  dnsType: "STRICT_DNS",
  lbPolicy: null,
};

/** An Envoy load balancer for the cluster "web" on port 18080, with the schema's defaults. */
export function envoyConfig(
  changes: Partial<BalancerConfig> = {},
  envoy: Partial<EnvoyConfig> = {},
): BalancerConfig {
  return haproxyConfig({
    type: "envoy",
    deliver: "ads",
    frontends: { web: { bind: ["127.0.0.1:18080"], options: [] } },
    envoy: { ...DEFAULTS, ...envoy },
    ...changes,
  });
}

const bind = (...addresses: readonly string[]) => ({ bind: addresses, options: [] });

/** The view that each golden file is rendered from, by file name. */
export const envoyGoldenViews: Readonly<Record<string, BalancerView>> = {
  ...algorithmViews(envoyConfig),
  "http-places": viewOf(envoyConfig({ slowStartMs: 30_000 }), [
    clusterSlice([
      nodeSlice("10.0.0.1:8080", { attributes: { weight: 3, comment: "rack 7" } }),
      nodeSlice("10.0.0.2:8080", { place: "out" }),
      nodeSlice("10.0.0.3:8080", { place: "draining", attributes: { weight: 20 } }),
      nodeSlice("10.0.0.4:8080", { attributes: { weight: 0 } }),
      nodeSlice("10.0.0.5:8080", { attributes: { backup: true } }),
      nodeSlice("[2001:db8::1]:8080", { attributes: { backup: true } }),
      nodeSlice("unix:/run/web/app.sock"),
    ]),
  ]),
  "http-options": viewOf(
    envoyConfig(
      {
        clusters: ["web", "api", "named"],
        frontends: {
          web: bind(":18080,127.0.0.1:18081", "*:18443 ssl crt /etc/site.pem alpn h2,http/1.1", "[::]:18082"),
          api: bind("unix@/tmp/api.sock", "127.0.0.1:18083 accept-proxy"),
          named: bind("127.0.0.1:18084"),
        },
        algorithm: "hdr(X-User)",
        isCheckedByProxy: true,
      },
      { connectTimeoutMs: 250 },
    ),
    [
      clusterSlice([nodeSlice("10.0.0.1:80", { attributes: { maxconn: 100 } })]),
      clusterSlice(
        [
          nodeSlice("10.0.1.1:443", { attributes: { ssl: true, sni: "str(api.example)" } }),
          nodeSlice("10.0.1.2:443", { attributes: { ssl: true, verify: "none" } }),
          nodeSlice("10.0.1.3:80"),
        ],
        { name: "api" },
      ),
      clusterSlice([nodeSlice("localhost:80"), nodeSlice("10.0.2.2:80")], { name: "named" }),
    ],
  ),
  "redis-tcp-and-grpc": viewOf(
    envoyConfig({
      name: "data",
      clusters: ["cache", "ports", "rpc"],
      frontends: { cache: bind(":16379"), ports: bind(":16380"), rpc: bind(":18081 proto h2") },
      algorithm: "source",
    }),
    [
      clusterSlice([nodeSlice("10.0.0.1:6379"), nodeSlice("10.0.0.2:6379", { place: "out" })], {
        name: "cache",
        type: "redis",
        visibleRole: "primary",
      }),
      clusterSlice([nodeSlice("10.0.0.5:5432")], { name: "ports", type: "tcp" }),
      clusterSlice([nodeSlice("10.0.0.3:9090")], { name: "rpc", type: "grpc" }),
    ],
  ),
  "redis-sharded": viewOf(
    envoyConfig(
      { clusters: ["cache"], frontends: { cache: bind(":16379") } },
      { lbPolicy: "MAGLEV", opTimeoutMs: 2_000 },
    ),
    [
      clusterSlice([nodeSlice("10.0.0.1:6379"), nodeSlice("10.0.0.2:6379")], {
        name: "cache",
        type: "redis",
      }),
    ],
  ),
  "redis-ring": viewOf(
    envoyConfig(
      { clusters: ["cache", "named"], deliver: "local", frontends: { cache: bind("127.0.0.1:16379") } },
      { lbPolicy: "RING_HASH", dnsType: "LOGICAL_DNS", admin: { host: "127.0.0.1", port: 19901 } },
    ),
    [
      clusterSlice([nodeSlice("10.0.0.1:6379"), nodeSlice("10.0.0.2:6379")], {
        name: "cache",
        type: "redis",
      }),
      clusterSlice([nodeSlice("db.example:80")], { name: "named" }),
    ],
  ),
  "least-connections": viewOf(envoyConfig({ algorithm: "leastconn", slowStartMs: 10_000 }), [
    clusterSlice([nodeSlice("10.0.0.1:80")]),
  ]),
};
