import { alpnOf } from "../../../common/config/proxies/alpn.js";
import { parseBind } from "../../../common/config/proxies/bind.js";
import type { Bind, BindAddress } from "../../../common/config/proxies/bind.js";
import type { JsonObject } from "../../../common/config/json.js";
import type { EnvoyConfig } from "../../../common/config/schema/balancers/balancer.js";
import { toProtoDuration } from "./balance.js";
import type { ClusterPlan } from "./clusters.js";
import { proxiedRouteName } from "./routes.js";
import { downstreamSocket, envoyExtension } from "./tls.js";

const FILTERS = "envoy.extensions.filters";

/** For a frontend with routes, `cluster` has the name of its listeners and its route configuration. */
type ListenerPlan = ClusterPlan & {
  /** Offered in addition to the certificate of each TLS bind. */
  readonly moreCertificates?: readonly string[];
  /** The host of an HTTP/1.0 request that has none. By default the cluster's name. */
  readonly defaultHost?: string;
};

/** One listener per address, so that each changes independently. Adds the TLS files to `certificates`. */
export function renderListeners(
  plan: ListenerPlan,
  binds: readonly string[],
  envoy: EnvoyConfig,
  certificates: Set<string>,
): readonly JsonObject[] {
  return binds.flatMap((text) => {
    const parsed = parseBind(text);
    // Configuration validation has already rejected invalid binds.
    if (parsed.kind === "refused") return [];
    const { bind } = parsed;
    for (const file of certificatesOf(plan, bind)) certificates.add(file);
    const protocols = protocolsOf(plan, bind, text);
    return bind.endpoints.map((address) => listenerOf(plan, { bind, address, protocols }, envoy));
  });
}

/** The protocols to offer with ALPN. */
function protocolsOf(
  { cluster, protocol, hasLegacyProtocols }: ListenerPlan,
  bind: Bind,
  text: string,
): readonly string[] {
  if (protocol === "tcp") return hasLegacyProtocols ? [] : alpnOf(text, cluster.type);
  return bind.hasHttp2 || protocol === "grpc" ? HTTP2 : HTTP1;
}

type Socket = { readonly bind: Bind; readonly address: BindAddress; readonly protocols: readonly string[] };

function listenerOf(
  plan: ListenerPlan,
  { bind, address, protocols }: Socket,
  envoy: EnvoyConfig,
): JsonObject {
  const { name } = plan.cluster;
  const where = address.kind === "unix" ? address.path : `${address.host}:${address.port}`;
  return {
    name: `${name}@${where}`,
    address: listenAddressOf(address),
    ...(bind.isBehindProxy && { listener_filters: [PROXY_PROTOCOL] }),
    filter_chains: [
      {
        filters: [filterOf(plan, bind, envoy)],
        ...(bind.tls && { transport_socket: downstreamSocket(certificatesOf(plan, bind), protocols) }),
      },
    ],
  };
}

function certificatesOf({ moreCertificates = [] }: ListenerPlan, { tls }: Bind): readonly string[] {
  return tls === null ? [] : [tls.certificate, ...moreCertificates];
}

const PROXY_PROTOCOL = envoyExtension(
  "proxy_protocol",
  `${FILTERS}.listener.proxy_protocol.v3.ProxyProtocol`,
);
const HTTP1 = ["http/1.1"];
const HTTP2 = ["h2", "http/1.1"];

function listenAddressOf(address: BindAddress): JsonObject {
  if (address.kind === "unix") return { pipe: { path: address.path } };
  const { host, port, isIpv6Only } = address;
  return {
    socket_address: {
      address: host,
      port_value: port,
      ...(host === "::" && !isIpv6Only ? { ipv4_compat: true } : {}),
    },
  };
}

function filterOf(plan: ListenerPlan, bind: Bind, envoy: EnvoyConfig): JsonObject {
  if (plan.isSharded) return redisProxy(plan, envoy);
  if (plan.protocol === "tcp") return tcpProxy(plan, envoy);
  if (!bind.isBehindProxy || plan.hasLegacySettings) return httpManager(plan, FORWARDING);
  return httpManager(plan, { ...FORWARDING, skip_xff_append: false }, proxiedRouteName(plan));
}

/** The API listener that proxyless gRPC clients look up by the cluster's name. Source: gRPC proposal A27. */
export function renderApiListener(plan: ClusterPlan): JsonObject {
  return {
    name: plan.cluster.name,
    api_listener: { api_listener: httpManager(plan, {})["typed_config"] ?? {} },
  };
}

/** The first attempt plus three retries on other nodes, like HAProxy's `retries 3`. */
const ATTEMPTS = 4;

function tcpProxy({ cluster, balance }: ClusterPlan, envoy: EnvoyConfig): JsonObject {
  return envoyExtension("tcp", `${FILTERS}.network.tcp_proxy.v3.TcpProxy`, {
    stat_prefix: cluster.name,
    cluster: cluster.name,
    max_connect_attempts: ATTEMPTS + Math.ceil((cluster.patienceMs ?? 0) / envoy.connectTimeoutMs),
    ...(balance.tcpHash.length === 0 ? {} : { hash_policy: balance.tcpHash }),
  });
}

/**
 * Clients share the upstream connections, so SELECT would switch the database for all of them, and WATCH would return
 * OK without protecting anything. Both commands therefore return an error.
 */
function redisProxy({ cluster }: ClusterPlan, envoy: EnvoyConfig): JsonObject {
  return envoyExtension("redis", `${FILTERS}.network.redis_proxy.v3.RedisProxy`, {
    stat_prefix: cluster.name,
    settings: { op_timeout: toProtoDuration(envoy.opTimeoutMs), enable_hashtagging: true },
    prefix_routes: { catch_all_route: { cluster: cluster.name } },
    faults: [
      {
        fault_type: "ERROR",
        fault_enabled: { default_value: { numerator: 100 } },
        commands: ["select", "watch"],
      },
    ],
  });
}

/**
 * Matches HAProxy: X-Forwarded-Proto from an earlier proxy is kept, and the routes append the peer's address to
 * X-Forwarded-For. Proxyless gRPC clients reject these fields.
 */
const FORWARDING = { use_remote_address: true, skip_xff_append: true, xff_num_trusted_hops: 1 };

/**
 * Envoy answers 403 to an `Upgrade` that it has no configuration for, although a server may ignore the offer (RFC 9110,
 * section 7.8). RE2 cannot negate a word, so this matches tokens that differ from "websocket" in length or letters.
 */
const NOT_WEBSOCKET = { safe_regex: { regex: "(?i)\\C{0,8}|\\C{10,}|\\C*[^websockt]\\C*" } };

function http1Options(plan: ListenerPlan): JsonObject {
  const { cluster, protocol, hasLegacySettings, hasLegacyProtocols, defaultHost } = plan;
  if (hasLegacySettings || protocol === "grpc") return { accept_http_10: true };
  return {
    accept_http_10: true,
    default_host_for_http_10: defaultHost ?? cluster.name,
    ignore_http_11_upgrade: [NOT_WEBSOCKET],
    ...(hasLegacyProtocols ? {} : { allow_custom_methods: true }),
  };
}

function httpManager(
  plan: ListenerPlan,
  forwarding: JsonObject,
  route: string = plan.cluster.name,
): JsonObject {
  const { cluster, protocol } = plan;
  return envoyExtension("http", `${FILTERS}.network.http_connection_manager.v3.HttpConnectionManager`, {
    stat_prefix: cluster.name,
    rds: { route_config_name: route, config_source: { ads: {}, resource_api_version: "V3" } },
    http_filters: [
      envoyExtension("router", `${FILTERS}.http.router.v3.Router`, { suppress_envoy_headers: true }),
    ],
    ...forwarding,
    generate_request_id: false,
    server_header_transformation: "PASS_THROUGH",
    http_protocol_options: http1Options(plan),
    request_headers_timeout: "10s",
    // Allows WebSockets to be idle for an hour.
    stream_idle_timeout: "3600s",
    ...(protocol === "grpc" ? {} : { upgrade_configs: [{ upgrade_type: "websocket" }] }),
  });
}
