/**
 * Lets Envoy skip the nodes that fail for it. If all fail, its panic mode uses every listed endpoint, whatever its
 * `health_status`. So a cluster that skips lists only the nodes that may get traffic, now or when they recover.
 */
import type { JsonObject } from "../../../common/config/json.js";
import { recoveryIntervalMs } from "../../../common/config/proxies/lines/may-return.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { formatAddress, publicHost } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { booleanOf } from "../attribute-values.js";
import type { ClusterSlice } from "../balancer-view.js";
import { CONFIRM_MS, checkPortOf } from "../proxy-check.js";
import type { CheckRequest, ProxyCheck } from "../proxy-check.js";
import { toProtoDuration } from "./balance.js";
import { PLAIN_SOCKET, unverifiedSocket } from "./tls.js";

export type EnvoySkipping = {
  /** Null if Envoy only watches its clients' connections. */
  readonly check: ProxyCheck | null;
  /** The check's transport socket. Null if it is that of each node's traffic. */
  readonly socket: JsonObject | null;
};

/** Null if Envoy follows only the coordinators, or has a check that closes TCP sessions. */
export function envoySkippingOf(
  cluster: ClusterSlice,
  protocol: Protocol,
  { isCheckedByProxy }: BalancerConfig,
): EnvoySkipping | null {
  const { skipsFailing, proxyCheck, visibleRole } = cluster;
  if (!skipsFailing || visibleRole !== null || (isCheckedByProxy && protocol === "tcp")) return null;
  if (proxyCheck === undefined) return protocol === "tcp" ? { check: null, socket: null } : null;
  const socket =
    proxyCheck.request === null ? "unsupported" : checkSocketOf(proxyCheck.request, cluster, protocol);
  if (socket !== "unsupported") return { check: proxyCheck, socket };
  // Behind an HTTP check on another port may be a server that bans hosts which only connect.
  const mayConnect = proxyCheck.request === null || protocol !== "tcp";
  return {
    check: mayConnect ? { ...proxyCheck, request: null } : null,
    socket: null,
  };
}

function checkSocketOf(
  { tls, isHttp2, proxyProtocol, port, portAttribute }: CheckRequest,
  { nodes }: ClusterSlice,
  protocol: Protocol,
): JsonObject | null | "unsupported" {
  if (proxyProtocol !== "none" && proxyProtocol !== "traffic") return "unsupported";
  const tlsCount = nodes.filter(({ attributes }) => booleanOf(attributes["ssl"] ?? false) === true).length;
  if (tls === null) return tlsCount === 0 ? null : PLAIN_SOCKET;
  const isLikeTraffic = (port ?? portAttribute) === null && isHttp2 === (protocol === "grpc");
  if (isLikeTraffic && tlsCount === nodes.length) return null;
  // One socket cannot send each node's own name.
  const needsOwnNames = tls.serverName === null && nodes.some(({ ip }) => ip !== undefined);
  return needsOwnNames ? "unsupported" : unverifiedSocket(tls.serverName, isHttp2);
}

/** Selects `EnvoySkipping.socket` among a cluster's transport sockets. */
export const CHECK_SOCKET_TAG = "check";

/** The fields of the Envoy cluster. They close no connection, because the check may be wrong. */
export function skippingFieldsOf({ check, socket }: EnvoySkipping, protocol: Protocol): JsonObject {
  // With HTTP, Envoy would count dropped requests too, so that one client could eject healthy nodes.
  const passive = protocol === "tcp" ? { outlier_detection: FAILED_CONNECTS } : {};
  if (check === null) return passive;
  const { intervalMs, timeoutMs, fall, request } = check;
  const recovery = toProtoDuration(recoveryIntervalMs(intervalMs));
  return {
    ...passive,
    health_checks: [
      {
        timeout: toProtoDuration(timeoutMs),
        interval: toProtoDuration(intervalMs),
        unhealthy_edge_interval: toProtoDuration(CONFIRM_MS),
        unhealthy_interval: recovery,
        // Until a cluster's first request, these two replace the other intervals. The default is a minute.
        no_traffic_healthy_interval: toProtoDuration(intervalMs),
        no_traffic_interval: recovery,
        unhealthy_threshold: fall,
        healthy_threshold: 1,
        // An open connection would block a server that takes only one, and hide that new ones fail.
        reuse_connection: false,
        ...(socket !== null && { transport_socket_match_criteria: { tag: CHECK_SOCKET_TAG } }),
        ...(request === null ? { tcp_health_check: {} } : { http_health_check: httpCheckOf(request) }),
      },
    ],
  };
}

const FAILED_CONNECTS = {
  split_external_local_origin_errors: true,
  // A TCP retry may pick the same node, so that must be out before the attempts are used up.
  consecutive_local_origin_failure: 1,
  enforcing_local_origin_success_rate: 0,
  max_ejection_percent: 100,
  interval: "5s",
  base_ejection_time: "5s",
  max_ejection_time: "30s",
};

function httpCheckOf({ method, path, headers, statuses, isHttp2 }: CheckRequest): JsonObject {
  const added = Object.entries(headers).map(([key, value]) => ({
    // Envoy expands %NAME% in header values.
    header: { key, value: value.replaceAll("%", "%%") },
    append_action: "OVERWRITE_IF_EXISTS_OR_ADD",
  }));
  return {
    method,
    path,
    ...(added.length > 0 && { request_headers_to_add: added }),
    ...(isHttp2 && { codec_client_type: "HTTP2" }),
    expected_statuses: statuses.map(([start, last]) => ({ start, end: last + 1 })),
    // Otherwise a single unexpected status ejects the node, regardless of the threshold.
    retriable_statuses: [{ start: 100, end: 600 }],
  };
}

/** The check's settings for one `Endpoint`. */
export function endpointSkippingOf(
  { request }: ProxyCheck,
  attributes: NodeAttributes,
  address: Address,
): JsonObject {
  if (booleanOf(attributes["check"] ?? true) === false)
    return { health_check_config: { disable_active_health_check: true } };
  if (request === null) return {};
  if (address.kind === "unix") return { health_check_config: { hostname: request.host ?? "localhost" } };
  const port = checkPortOf(request, attributes);
  const hostname =
    request.host ?? formatAddress({ ...address, host: publicHost(address.host), port: port ?? address.port });
  return { health_check_config: { hostname, ...(port !== null && { port_value: port }) } };
}
