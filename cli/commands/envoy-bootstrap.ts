import { isIP } from "node:net";

import { parseAddress } from "../../common/model/address.js";
import { COORDINATORS_CLUSTER } from "../../common/model/envoy-resources.js";
import { leafFiles } from "../../common/tls/folder.js";

export type BootstrapWish = {
  readonly balancer: string;
  /** The proxy's name in the ledger. */
  readonly proxy: string;
  /** Where coordinators answer: host:port. At least one. */
  readonly coordinators: readonly string[];
  /** Where Envoy is to answer people; null: nowhere. */
  readonly admin: string | null;
  /** Folder with its certificates on its host; null: it speaks to its coordinators without TLS. */
  readonly tlsFolder: string | null;
};

const OPTIONS = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const TLS = "envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext";

/**
 * The file that an Envoy is started with: who it is, and where its coordinators are. It asks another one at once when
 * its own goes, and within a second when that one stands still. Quoted text is YAML's and JSON's alike.
 */
export function envoyBootstrap({ balancer, proxy, coordinators, admin, tlsFolder }: BootstrapWish): string {
  const places = coordinators.map((address) => socketAddress(address));
  const hasNames = places.some(({ host }) => isIP(host) === 0);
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
    `      type: ${hasNames ? "STRICT_DNS" : "STATIC"}`,
    "      connect_timeout: 0.5s",
    "      typed_extension_protocol_options:",
    `        ${OPTIONS}:`,
    `          "@type": type.googleapis.com/${OPTIONS}`,
    "          explicit_http_config:",
    "            http2_protocol_options: {connection_keepalive: {interval: 0.3s, timeout: 0.4s}}",
    "      load_assignment:",
    `        cluster_name: ${COORDINATORS_CLUSTER}`,
    "        endpoints:",
    "          - lb_endpoints:",
    ...places.map(({ text }) => `              - endpoint: {address: ${text}}`),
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
    `          "@type": type.googleapis.com/${TLS}`,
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

/** @throws ClusterduckError INVALID_ARGUMENT for what is no address. */
function socketAddress(address: string): { readonly host: string; readonly text: string } {
  const place = parseAddress(address);
  if (place.kind === "unix") return { host: "::1", text: `{pipe: {path: ${quote(place.path)}}}` };
  const { host, port } = place;
  return { host, text: `{socket_address: {address: ${quote(host)}, port_value: ${port}}}` };
}

function quote(text: string): string {
  return JSON.stringify(text);
}
