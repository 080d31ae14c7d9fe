import { createHash } from "node:crypto";

import type { JsonObject } from "../../../common/config/json.js";
import type { Address } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { nodeTlsOf, stringAttribute } from "../node-tls.js";
import type { CheckedTls, NodeTls } from "../node-tls.js";
import { packAny } from "../../../common/model/envoy-resources.js";

const TLS = "envoy.extensions.transport_sockets.tls.v3";

export type UpstreamTlsContext = {
  readonly isHttp2: boolean;
  readonly checkedTls: CheckedTls | undefined;
  readonly hasLegacySettings: boolean;
};

/** A filter or transport socket with its typed configuration. */
export function envoyExtension(name: string, type: string, config: JsonObject = {}): JsonObject {
  return { name, typed_config: packAny(type, config) };
}

export const PLAIN_SOCKET = envoyExtension(
  "raw_buffer",
  "envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer",
);

/** For a health check without credentials. The CA file of the observers may not exist on Envoy's host. */
export function unverifiedSocket(serverName: string | null, isHttp2: boolean): JsonObject {
  return envoyExtension("tls", `${TLS}.UpstreamTlsContext`, {
    ...(serverName !== null && { sni: serverName }),
    common_tls_context: {
      tls_params: { tls_maximum_protocol_version: "TLSv1_3" },
      ...(isHttp2 && { alpn_protocols: ["h2"] }),
    },
  });
}

/** The socket for a node with `ssl`, or null. Adds its client certificate to `certificates`, for SDS. */
export function upstreamSocket(
  attributes: NodeAttributes,
  address: Address,
  { isHttp2, checkedTls, hasLegacySettings }: UpstreamTlsContext,
  certificates: Set<string>,
): JsonObject | null {
  const tls = nodeTlsOf(attributes, address, checkedTls);
  if (tls === null) return null;
  const legacyName = stringAttribute(attributes, "sni")?.replace(/^str\((.*)\)$/, "$1") ?? tls.host;
  const name = hasLegacySettings ? legacyName : tls.name;
  const accepted = acceptedNames(hasLegacySettings ? { ...tls, sni: legacyName } : tls);
  const clientPem = tls.certificate;
  if (clientPem !== null) certificates.add(clientPem);
  const matchers = accepted.map((exact) => ({ san_type: "DNS", matcher: { exact } }));
  const validation = {
    trusted_ca: { filename: tls.caFile },
    ...(matchers.length === 0 ? {} : { match_typed_subject_alt_names: matchers }),
  };
  return envoyExtension("tls", `${TLS}.UpstreamTlsContext`, {
    ...(name === null ? {} : { sni: name }),
    common_tls_context: {
      // Envoy's default maximum for upstream connections is TLS 1.2.
      tls_params: { tls_maximum_protocol_version: "TLSv1_3" },
      ...(isHttp2 ? { alpn_protocols: ["h2"] } : {}),
      ...(clientPem === null ? {} : { tls_certificate_sds_secret_configs: [secretNamed(clientPem)] }),
      ...(tls.isVerified ? { validation_context: validation } : {}),
    },
  });
}

/**
 * The certificate must have one of these names, if there are any. The checks' `server_name` is never required, because
 * the checks also accept it as the common name, which Envoy does not read.
 */
function acceptedNames({ verifyHost, sni, host, name }: NodeTls): readonly string[] {
  const required = verifyHost ?? sni;
  if (required !== null) return [required];
  return host === null ? [] : [...new Set([host, name ?? host])];
}

/** The transport socket of a TLS listener. Each certificate needs an SDS secret. Envoy chooses among them by SNI. */
export function downstreamSocket(certificates: readonly string[], protocols: readonly string[]): JsonObject {
  return envoyExtension("tls", `${TLS}.DownstreamTlsContext`, {
    common_tls_context: {
      ...(protocols.length === 0 ? {} : { alpn_protocols: protocols }),
      tls_certificate_sds_secret_configs: certificates.map(secretNamed),
    },
  });
}

/** An SDS secret for a PEM file with certificate and key. Envoy reloads a replaced file only through SDS. */
export function renderSecret(file: string): JsonObject {
  return {
    name: file,
    tls_certificate: { certificate_chain: { filename: file }, private_key: { filename: file } },
  };
}

function secretNamed(name: string): JsonObject {
  return { name, sds_config: { ads: {}, resource_api_version: "V3" } };
}

/** The `transport_socket_match` tag of an endpoint. Equal sockets have equal tags. */
export function socketTagOf(socket: JsonObject | null): string {
  return socket === null
    ? "plain"
    : createHash("sha256").update(JSON.stringify(socket)).digest("hex").slice(0, 12);
}
