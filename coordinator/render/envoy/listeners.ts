import { parseBind } from "../../../common/config/bind.js";
import type { Bind, BindAddress } from "../../../common/config/bind.js";
import type { EnvoyConfig, JsonObject } from "../../../common/config/model.js";
import { seconds } from "./balance.js";
import type { ClusterPlan } from "./clusters.js";
import { packAny } from "../../../common/model/envoy-resources.js";
import { proxiedRouteName } from "./routes.js";
import { downstreamSocket } from "./tls.js";

const FILTERS = "envoy.extensions.filters";

/**
 * A listener for each place: one that is added or taken away leaves the others as they are.
 * @param certificates Gets the files that listeners have their certificates from.
 */
export function listenersOf(
  plan: ClusterPlan,
  binds: readonly string[],
  envoy: EnvoyConfig,
  certificates: Set<string>,
): readonly JsonObject[] {
  return binds.flatMap((text) => {
    const reading = parseBind(text);
    // Others are refused with the configuration.
    if (reading.kind === "refused") return [];
    const { bind } = reading;
    if (bind.tls !== null) certificates.add(bind.tls.certificate);
    return bind.endpoints.map((place) => listenerOf(plan, bind, place, envoy));
  });
}

function listenerOf(plan: ClusterPlan, bind: Bind, place: BindAddress, envoy: EnvoyConfig): JsonObject {
  const { name } = plan.cluster;
  const where = place.kind === "unix" ? place.path : `${place.host}:${place.port}`;
  const protocols = plan.protocol === "tcp" ? [] : bind.hasHttp2 || plan.protocol === "grpc" ? HTTP2 : HTTP1;
  return {
    name: `${name}@${where}`,
    address: placeOf(place),
    ...(bind.isBehindProxy
      ? {
          listener_filters: [
            {
              name: "proxy_protocol",
              typed_config: packAny(`${FILTERS}.listener.proxy_protocol.v3.ProxyProtocol`, {}),
            },
          ],
        }
      : {}),
    filter_chains: [
      {
        filters: [filterOf(plan, bind, envoy)],
        ...(bind.tls === null ? {} : { transport_socket: downstreamSocket(bind.tls.certificate, protocols) }),
      },
    ],
  };
}

const HTTP1 = ["http/1.1"];
const HTTP2 = ["h2", "http/1.1"];

function placeOf(place: BindAddress): JsonObject {
  if (place.kind === "unix") return { pipe: { path: place.path } };
  const { host, port, isIpv6Only } = place;
  return {
    socket_address: {
      address: host,
      port_value: port,
      ...(host === "::" && !isIpv6Only ? { ipv4_compat: true } : {}),
    },
  };
}

function filterOf(plan: ClusterPlan, bind: Bind, envoy: EnvoyConfig): JsonObject {
  if (plan.isSharded) return redisProxy(plan, envoy);
  if (plan.protocol === "tcp") return tcpProxy(plan);
  if (!bind.isBehindProxy || plan.hasLegacySettings) return httpManager(plan, FORWARDING);
  return httpManager(plan, { ...FORWARDING, skip_xff_append: false }, proxiedRouteName(plan));
}

/**
 * How gRPC's own clients, which do without a proxy, find a cluster: by its name as that of a listener that listens nowhere.
 * Source: gRPC proposal A27.
 */
export function clientListenerOf(plan: ClusterPlan): JsonObject {
  return {
    name: plan.cluster.name,
    api_listener: { api_listener: httpManager(plan, {})["typed_config"] ?? {} },
  };
}

/** Tries of one connection, as HAProxy's "retries 3": the first and three more, elsewhere. */
const ATTEMPTS = 4;

function tcpProxy({ cluster, balance }: ClusterPlan): JsonObject {
  return {
    name: "tcp",
    typed_config: packAny(`${FILTERS}.network.tcp_proxy.v3.TcpProxy`, {
      stat_prefix: cluster.name,
      cluster: cluster.name,
      max_connect_attempts: ATTEMPTS,
      ...(balance.tcpHash.length === 0 ? {} : { hash_policy: balance.tcpHash }),
    }),
  };
}

/**
 * Clients share connections to the nodes here. A SELECT would move all of them to another database, and a WATCH would
 * protect nothing while it says OK: both are answered with an error.
 */
function redisProxy({ cluster }: ClusterPlan, envoy: EnvoyConfig): JsonObject {
  return {
    name: "redis",
    typed_config: packAny(`${FILTERS}.network.redis_proxy.v3.RedisProxy`, {
      stat_prefix: cluster.name,
      settings: { op_timeout: seconds(envoy.opTimeoutMs), enable_hashtagging: true },
      prefix_routes: { catch_all_route: { cluster: cluster.name } },
      faults: [
        {
          fault_type: "ERROR",
          fault_enabled: { default_value: { numerator: 100 } },
          commands: ["select", "watch"],
        },
      ],
    }),
  };
}

/**
 * As HAProxy passes them: X-Forwarded-Proto stays as a proxy before this one has set it, and routes add the address that
 * connects to X-Forwarded-For. gRPC's own clients refuse these fields.
 */
const FORWARDING = { use_remote_address: true, skip_xff_append: true, xff_num_trusted_hops: 1 };

/**
 * Envoy answers 403 to an `Upgrade` that it has no configuration for, although a server may ignore the offer (RFC 9110,
 * section 7.8). RE2 cannot negate a word, so this matches tokens that differ from "websocket" in length or letters.
 */
const NOT_WEBSOCKET = { safe_regex: { regex: "(?i)\\C{0,8}|\\C{10,}|\\C*[^websockt]\\C*" } };

function http1Options({ cluster, protocol, hasLegacySettings }: ClusterPlan): JsonObject {
  if (hasLegacySettings || protocol === "grpc") return { accept_http_10: true };
  return {
    accept_http_10: true,
    default_host_for_http_10: cluster.name,
    ignore_http_11_upgrade: [NOT_WEBSOCKET],
  };
}

function httpManager(
  plan: ClusterPlan,
  forwarding: JsonObject,
  route: string = plan.cluster.name,
): JsonObject {
  const { cluster, protocol } = plan;
  return {
    name: "http",
    typed_config: packAny(`${FILTERS}.network.http_connection_manager.v3.HttpConnectionManager`, {
      stat_prefix: cluster.name,
      rds: { route_config_name: route, config_source: { ads: {}, resource_api_version: "V3" } },
      http_filters: [
        {
          name: "router",
          typed_config: packAny(`${FILTERS}.http.router.v3.Router`, { suppress_envoy_headers: true }),
        },
      ],
      ...forwarding,
      generate_request_id: false,
      server_header_transformation: "PASS_THROUGH",
      http_protocol_options: http1Options(plan),
      request_headers_timeout: "10s",
      // A WebSocket may be silent for as long.
      stream_idle_timeout: "3600s",
      ...(protocol === "grpc" ? {} : { upgrade_configs: [{ upgrade_type: "websocket" }] }),
    }),
  };
}
