import { parseAlgorithm } from "../../../common/config/proxies/algorithm.js";
import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { JsonObject } from "../../../common/config/json.js";
import type { BalancerConfig, EnvoyConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { BalancerView, ClusterSlice } from "../balancer-view.js";
import { lbSettingsOf, toProtoDuration } from "./balance.js";
import type { LbSettings } from "./balance.js";
import type { ClusterEndpoints } from "./endpoints.js";
import { repeatableRoleCheck, roleHealthCheck } from "./role-check.js";
import { packAny } from "../../../common/model/envoy-resources.js";
import { compareText } from "../../../common/text/compare-text.js";
import { CHECK_SOCKET_TAG, envoySkippingOf, skippingFieldsOf } from "./skipping.js";
import type { EnvoySkipping } from "./skipping.js";
import { PLAIN_SOCKET } from "./tls.js";

/** The settings shared by a cluster's Envoy cluster, listeners and routes. */
export type ClusterPlan = {
  readonly cluster: ClusterSlice;
  readonly protocol: Protocol;
  /** Envoy's Redis proxy routes each command to the node that owns its key. */
  readonly isSharded: boolean;
  readonly balance: LbSettings;
  readonly skipping: EnvoySkipping | null;
  /** Nodes that return to rotation begin with a tenth of their weight, so a retry needs more picks to find them. */
  readonly rampsReturns: boolean;
  /** The largest request body that can be retried. Null leaves it to Envoy. */
  readonly retryBufferBytes: number | null;
  readonly hasLegacySettings: boolean;
  readonly hasLegacyProtocols: boolean;
};

export function clusterPlanOf(view: BalancerView, cluster: ClusterSlice, protocol: Protocol): ClusterPlan {
  const { balancer, hasLegacySettings = false, hasLegacyProtocols = false } = view;
  const lbPolicy = balancer.envoy?.lbPolicy ?? null;
  const isSharded = lbPolicy !== null && CLUSTER_TYPES[cluster.type].speaksResp;
  const algorithm = parseAlgorithm(balancer.algorithm) ?? { kind: "roundrobin" };
  const balance: LbSettings = isSharded
    ? { cluster: { lb_policy: lbPolicy }, httpHash: [], tcpHash: [] }
    : lbSettingsOf(algorithm, balancer.slowStartMs);
  const retryBufferBytes = view.hasLegacyRetries
    ? null
    : (balancer.envoy?.retryBufferBytes ?? CONFIG_DEFAULTS.balancer.retryBufferBytes);
  // An Envoy that skipped a shard would store its keys where other Envoys do not look.
  const skipping = isSharded ? null : envoySkippingOf(cluster, protocol, balancer);
  const rampsReturns = balancer.slowStartMs > 0 && view.clusters.some(({ skipsFailing }) => skipsFailing);
  return {
    cluster,
    protocol,
    isSharded,
    balance,
    rampsReturns,
    skipping,
    retryBufferBytes,
    hasLegacySettings,
    hasLegacyProtocols,
  };
}

/** Disables Envoy's default circuit breakers (1,024), which suit a service mesh. Nodes set limits with `maxconn`. */
const NO_LIMIT = 1_000_000;

/** Renders an Envoy cluster (a CDS resource). */
export function renderCluster(
  { cluster, protocol, balance, skipping, hasLegacySettings }: ClusterPlan,
  endpoints: ClusterEndpoints,
  { balancer, envoy }: { readonly balancer: BalancerConfig; readonly envoy: EnvoyConfig },
): JsonObject {
  // Envoy refuses a LOGICAL_DNS cluster with more than one endpoint.
  const dnsType = endpoints.count > 1 && !hasLegacySettings ? "STRICT_DNS" : envoy.dnsType;
  return {
    name: cluster.name,
    ...discoveryOf(endpoints, dnsType),
    connect_timeout: toProtoDuration(envoy.connectTimeoutMs),
    ...balance.cluster,
    common_lb_config: {
      // By default, Envoy uses dead nodes once half are down. With the endpoints' overprovisioning, 1 means all.
      healthy_panic_threshold: { value: skipping === null ? 0 : 1 },
      // Otherwise Envoy may delay a change of weight or health by a second.
      update_merge_window: "0s",
    },
    ignore_health_on_host_removal: true,
    circuit_breakers: circuitBreakersOf(endpoints.maxConnections),
    ...(skipping === null
      ? healthChecksOf(cluster, balancer.isCheckedByProxy)
      : skippingFieldsOf(skipping, protocol)),
    ...socketsOf(endpoints, skipping?.socket ?? null),
    ...(protocol === "tcp" ? {} : protocolOptions(protocol)),
  };
}

/** Uses EDS, so that a node change leaves the cluster untouched. Host names need a DNS cluster instead. */
function discoveryOf(
  { assignment, hasNames }: ClusterEndpoints,
  dnsType: EnvoyConfig["dnsType"],
): JsonObject {
  if (!hasNames)
    return { type: "EDS", eds_cluster_config: { eds_config: { ads: {}, resource_api_version: "V3" } } };
  return { type: dnsType, dns_lookup_family: "V4_PREFERRED", load_assignment: assignment };
}

function circuitBreakersOf(maxConnections: number | null): JsonObject {
  return {
    thresholds: [
      {
        max_connections: NO_LIMIT,
        max_pending_requests: NO_LIMIT,
        max_requests: NO_LIMIT,
        max_retries: NO_LIMIT,
      },
    ],
    ...(maxConnections === null ? {} : { per_host_thresholds: [{ max_connections: maxConnections }] }),
  };
}

/** `INFO replication` as an inline command. */
const ROLE_QUERY = hex("INFO replication\r\n");
const ROLE_RESPONSES = { primary: hex("role:master"), replica: hex("role:slave") } as const;

/**
 * Envoy closes TCP sessions only when its own health check fails. So it checks the required role itself, or
 * clients would stay on a demoted primary forever. Other sessions are closed only with `check: true`.
 */
function healthChecksOf(cluster: ClusterSlice, isChecked: boolean): JsonObject {
  const { visibleRole, isPlainPrimary, patienceMs = 0 } = cluster;
  const roleCheck = repeatableRoleCheck(cluster);
  if (roleCheck !== undefined) return roleHealthCheck(roleCheck);
  if (visibleRole !== null) {
    const exchange = { send: { text: ROLE_QUERY }, receive: [{ text: ROLE_RESPONSES[visibleRole] }] };
    return tcpCheck({ intervalMs: 200, timeoutMs: 500, fall: 2, rise: 1, patienceMs }, exchange);
  }
  // A password hides the role, but a failed connect still reveals a lost host. With TLS, Redis would log every probe.
  if (isPlainPrimary === true)
    return tcpCheck({ intervalMs: 500, timeoutMs: 500, fall: 2, rise: 1, patienceMs });
  // The defaults of HAProxy's `check`.
  return isChecked ? tcpCheck({ intervalMs: 2_000, timeoutMs: 2_000, fall: 3, rise: 2, patienceMs }) : {};
}

type CheckTiming = Readonly<Record<"intervalMs" | "timeoutMs" | "fall" | "rise" | "patienceMs", number>>;

/** @param exchange What to send and expect. By default the check only connects. */
function tcpCheck(
  { intervalMs, timeoutMs, fall, rise, patienceMs }: CheckTiming,
  exchange: JsonObject = {},
): JsonObject {
  const interval = toProtoDuration(intervalMs);
  // The third attempt starts when the patience ends. With many short attempts, fast failures would end it early.
  const retryMs = Math.ceil(patienceMs / 2) - timeoutMs;
  return {
    close_connections_on_host_health_failure: true,
    health_checks: [
      {
        timeout: toProtoDuration(timeoutMs),
        interval,
        no_traffic_interval: interval,
        ...(retryMs > 0
          ? {
              unhealthy_threshold: 3,
              unhealthy_edge_interval: toProtoDuration(Math.max(retryMs, intervalMs)),
            }
          : { unhealthy_threshold: fall }),
        healthy_threshold: rise,
        tcp_health_check: exchange,
      },
    ],
  };
}

function hex(text: string): string {
  return Buffer.from(text).toString("hex");
}

function socketsOf({ sockets }: ClusterEndpoints, checkSocket: JsonObject | null): JsonObject {
  const [only] = sockets.size === 1 ? sockets.values() : [];
  const tagged = sockets.size > 1 ? [...sockets].sort(([a], [b]) => compareText(a, b)) : [];
  if (checkSocket !== null) tagged.push([CHECK_SOCKET_TAG, checkSocket]);
  const matches = tagged.map(([tag, socket]) => ({
    name: tag,
    match: { tag },
    transport_socket: socket ?? PLAIN_SOCKET,
  }));
  return {
    ...(only != null && { transport_socket: only }),
    ...(matches.length > 0 && { transport_socket_matches: matches }),
  };
}

const OPTIONS = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

function protocolOptions(protocol: "http" | "grpc"): JsonObject {
  const options =
    protocol === "grpc"
      ? { explicit_http_config: { http2_protocol_options: {} } }
      : {
          // Many servers close idle connections after 5 s. Closing first avoids a race with a new request.
          common_http_protocol_options: { idle_timeout: "4s" },
          explicit_http_config: { http_protocol_options: {} },
        };
  return { typed_extension_protocol_options: { [OPTIONS]: packAny(OPTIONS, options) } };
}
