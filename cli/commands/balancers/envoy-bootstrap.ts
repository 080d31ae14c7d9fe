import { isIP } from "node:net";

import { parseAddress } from "../../../common/model/address.js";
import { COORDINATORS_CLUSTER } from "../../../common/model/envoy-resources.js";
import { leafFiles } from "../../../common/tls/files.js";

export type EnvoySettings = {
  readonly balancer: string;
  /** The proxy name under which the coordinators track this Envoy. */
  readonly proxy: string;
  /** Coordinator addresses. Never empty. */
  readonly coordinators: readonly string[];
  /** Address of Envoy's admin interface. Null disables it. */
  readonly admin: string | null;
  /** Certificate directory on Envoy's host. Null if Envoy connects without TLS. */
  readonly tlsFolder: string | null;
};

const quote = JSON.stringify;
const HTTP_OPTIONS_TYPE = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const TLS_CONTEXT_TYPE = "envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext";

/**
 * Renders Envoy's bootstrap file. Envoy switches to another coordinator immediately if its connection closes, and
 * within a second if the coordinator hangs. Strings are quoted as JSON, which is valid YAML.
 */
export function envoyBootstrap({ balancer, proxy, coordinators, admin, tlsFolder }: EnvoySettings): string {
  const endpoints = coordinators.map((address) => socketAddress(address));
  const hasHostNames = endpoints.some(({ host }) => isIP(host) === 0);
  const lines = [
    `# Envoy bootstrap for load balancer ${balancer}. Start with: envoy -c FILE`,
    "# If several Envoys share this file, give each its own name: envoy -c FILE --service-node NAME",
    `node: {id: ${quote(proxy)}, cluster: ${quote(balancer)}}`,
    ...(admin === null ? [] : [`admin: {address: ${socketAddress(admin).text}}`]),
    "dynamic_resources:",
    "  ads_config:",
    "    api_type: DELTA_GRPC",
    "    transport_api_version: V3",
    "    set_node_on_first_message_only: true",
    "    grpc_services:",
    "      - envoy_grpc:",
    `          cluster_name: ${COORDINATORS_CLUSTER}`,
    "          retry_policy: {retry_back_off: {base_interval: 0.05s, max_interval: 0.5s}}",
    "  cds_config: {ads: {}, resource_api_version: V3}",
    "  lds_config: {ads: {}, resource_api_version: V3}",
    "cluster_manager:",
    "  load_stats_config:",
    "    api_type: GRPC",
    "    transport_api_version: V3",
    `    grpc_services: [{envoy_grpc: {cluster_name: ${COORDINATORS_CLUSTER}}}]`,
    "static_resources:",
    "  clusters:",
    `    - name: ${COORDINATORS_CLUSTER}`,
    `      type: ${hasHostNames ? "STRICT_DNS" : "STATIC"}`,
    "      connect_timeout: 0.5s",
    "      typed_extension_protocol_options:",
    `        ${HTTP_OPTIONS_TYPE}:`,
    `          "@type": type.googleapis.com/${HTTP_OPTIONS_TYPE}`,
    "          explicit_http_config:",
    "            http2_protocol_options: {connection_keepalive: {interval: 0.3s, timeout: 0.4s}}",
    "      load_assignment:",
    `        cluster_name: ${COORDINATORS_CLUSTER}`,
    "        endpoints:",
    "          - lb_endpoints:",
    ...endpoints.map(({ text }) => `              - endpoint: {address: ${text}}`),
    ...(tlsFolder === null ? [] : tlsLines(balancer, tlsFolder)),
  ];
  return `${lines.join("\n")}\n`;
}

function tlsLines(balancer: string, folder: string): readonly string[] {
  const { cert, key } = leafFiles(folder, { role: "balancer", name: balancer });
  const file = (path: string): string => `{filename: ${quote(path)}}`;
  return [
    "      transport_socket:",
    "        name: tls",
    "        typed_config:",
    `          "@type": type.googleapis.com/${TLS_CONTEXT_TYPE}`,
    "          common_tls_context:",
    "            alpn_protocols: [h2]",
    "            tls_params: {tls_minimum_protocol_version: TLSv1_3, tls_maximum_protocol_version: TLSv1_3}",
    "            tls_certificates:",
    `              - {certificate_chain: ${file(cert)}, private_key: ${file(key)}}`,
    "            validation_context:",
    `              trusted_ca: ${file(`${folder}/ca.crt`)}`,
    "              match_typed_subject_alt_names:",
    `                - {san_type: URI, matcher: {safe_regex: {regex: "clusterduck://[^/]+/member/.+"}}}`,
  ];
}

/** An address in Envoy's syntax. A Unix socket gets a dummy IP as `host`, because it needs no DNS. */
function socketAddress(address: string): { readonly host: string; readonly text: string } {
  const parsed = parseAddress(address);
  if (parsed.kind === "unix") return { host: "::1", text: `{pipe: {path: ${quote(parsed.path)}}}` };
  const { host, port } = parsed;
  return { host, text: `{socket_address: {address: ${quote(host)}, port_value: ${port}}}` };
}
