import { createHash } from "node:crypto";

import type { JsonObject } from "../../../common/config/model.js";
import type { Address } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { nodeTlsOf, textOf } from "../node-tls.js";
import type { CheckedTls, NodeTls } from "../node-tls.js";
import { packAny } from "../../../common/model/envoy-resources.js";

const TLS = "envoy.extensions.transport_sockets.tls.v3";

export type UpstreamTlsContext = {
  readonly isHttp2: boolean;
  readonly checkedTls: CheckedTls | undefined;
  readonly hasLegacySettings: boolean;
};

/**
 * The transport socket for a node with `ssl`. Null: plain text.
 * @param certificates Gets the file that `secretOf` has to make a secret of.
 */
export function upstreamSocket(
  attributes: NodeAttributes,
  address: Address,
  { isHttp2, checkedTls, hasLegacySettings }: UpstreamTlsContext,
  certificates: Set<string>,
): JsonObject | null {
  const tls = nodeTlsOf(attributes, address, checkedTls);
  if (tls === null) return null;
  const legacyName = textOf(attributes, "sni")?.replace(/^str\((.*)\)$/, "$1") ?? tls.host;
  const name = hasLegacySettings ? legacyName : tls.name;
  const accepted = acceptedNames(hasLegacySettings ? { ...tls, sni: legacyName } : tls);
  const own = tls.certificate;
  if (own !== null) certificates.add(own);
  const matchers = accepted.map((exact) => ({ san_type: "DNS", matcher: { exact } }));
  const validation = {
    trusted_ca: { filename: tls.caFile },
    ...(matchers.length === 0 ? {} : { match_typed_subject_alt_names: matchers }),
  };
  return {
    name: "tls",
    typed_config: packAny(`${TLS}.UpstreamTlsContext`, {
      ...(name === null ? {} : { sni: name }),
      common_tls_context: {
        // As a client Envoy stops at 1.2 by itself.
        tls_params: { tls_maximum_protocol_version: "TLSv1_3" },
        ...(isHttp2 ? { alpn_protocols: ["h2"] } : {}),
        ...(own === null ? {} : { tls_certificate_sds_secret_configs: [secretNamed(own)] }),
        ...(tls.isVerified ? { validation_context: validation } : {}),
      },
    }),
  };
}

/**
 * The certificate must have one of these names; empty: any name. The checks' `server_name` is never required, because
 * the checks also accept it as the common name, which Envoy does not read.
 */
function acceptedNames({ verifyHost, sni, host, name }: NodeTls): readonly string[] {
  const required = verifyHost ?? sni;
  if (required !== null) return [required];
  return host === null ? [] : [...new Set([host, name ?? host])];
}

/** TLS towards clients, with a certificate that `secretOf` has to make a secret of. */
export function downstreamSocket(certificate: string, protocols: readonly string[]): JsonObject {
  return {
    name: "tls",
    typed_config: packAny(`${TLS}.DownstreamTlsContext`, {
      common_tls_context: {
        ...(protocols.length === 0 ? {} : { alpn_protocols: protocols }),
        tls_certificate_sds_secret_configs: [secretNamed(certificate)],
      },
    }),
  };
}

/**
 * HAProxy's one file of certificate and key. Envoy takes the file that is moved into its place, which it does not where
 * a listener or a cluster names the file itself.
 */
export function secretOf(file: string): JsonObject {
  return {
    name: file,
    tls_certificate: { certificate_chain: { filename: file }, private_key: { filename: file } },
  };
}

function secretNamed(name: string): JsonObject {
  return { name, sds_config: { ads: {}, resource_api_version: "V3" } };
}

/** Nodes that want the same have the same tag, by which their cluster finds how to speak to them. */
export function tagOf(socket: JsonObject | null): string {
  return socket === null
    ? "plain"
    : createHash("sha256").update(JSON.stringify(socket)).digest("hex").slice(0, 12);
}
