/** TLS from a load balancer to a node. The node attributes are HAProxy's server parameters, and apply to every type. */
import { attributeOf } from "../../common/config/problems/attribute-warnings.js";
import type { TlsOption } from "../../common/config/checks/common-options.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import { publicHost } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import type { NodeAttributes } from "../../common/model/node.js";
import { booleanOf } from "./attribute-values.js";

/** Debian's CA bundle. On other systems, nodes need `ca_file`. */
export const SYSTEM_CA_FILE = "/etc/ssl/certs/ca-certificates.crt";

/** How a cluster's health checks use TLS. */
export type CheckedTls = {
  /** The SNI that they send. Null if it is each node's own host name. */
  readonly serverName: string | null;
  /** A passing check proves that the node's certificate is valid for that name. */
  readonly isNameVerified: boolean;
};

export type NodeTls = {
  /** The SNI to send. Null if the node has only an IP address or a socket path. */
  readonly name: string | null;
  /** The host name in the node's address. */
  readonly host: string | null;
  /** The attribute `sni`, if it is a fixed name and not an HAProxy expression. */
  readonly sni: string | null;
  readonly verifyHost: string | null;
  readonly isVerified: boolean;
  readonly caFile: string;
  /** PEM file with the load balancer's client certificate and key. */
  readonly certificate: string | null;
};

/** The TLS settings for connections to a node. Null if the node does not use TLS. */
export function nodeTlsOf(
  attributes: NodeAttributes,
  address: Address,
  checked: CheckedTls | undefined,
): NodeTls | null {
  if (booleanOf(attributes["ssl"] ?? false) !== true) return null;
  const host = address.kind === "tcp" ? hostNameOf(address.host) : null;
  const sni = fixedNameOf(stringAttribute(attributes, "sni"));
  const verifyHost = stringAttribute(attributes, "verifyhost");
  const isVerified = stringAttribute(attributes, "verify") !== "none";
  // Load balancers verify the SNI that they send. A name that the checks did not verify could fail although they pass.
  const checkedName = checked?.isNameVerified === true || !isVerified ? checked?.serverName : null;
  return {
    name: sni ?? hostNameOf(verifyHost ?? "") ?? checkedName ?? host,
    host,
    sni,
    verifyHost,
    isVerified,
    caFile: stringAttribute(attributes, "ca-file")?.replace(/^@system-ca$/, SYSTEM_CA_FILE) ?? SYSTEM_CA_FILE,
    certificate: stringAttribute(attributes, "crt"),
  };
}

/** How the health checks use TLS. Undefined if none uses it on the port that gets the traffic. */
export function checkedTlsOf(checks: readonly CheckConfig[]): CheckedTls | undefined {
  const candidates = checks.flatMap(({ options }): readonly CheckedTls[] => {
    const { url = "/", tls = false } = options as { readonly url?: unknown; readonly tls?: TlsOption };
    const [, scheme, urlHost, port] = /^(\w+):\/\/(\[[^\]]*\]|[^/?#:]*)(:\d)?/.exec(String(url)) ?? [];
    const isTls = scheme === undefined ? tls !== false : /^(https|wss)$/i.test(scheme);
    if (!isTls || (port ?? options["port"] ?? options["port_attribute"]) !== undefined) return [];
    const settings = typeof tls === "object" ? tls : {};
    const given = settings.server_name ?? urlHost;
    const serverName = hostNameOf(given ?? "");
    const isName = given === undefined || serverName !== null;
    return [{ serverName, isNameVerified: isName && settings.skip_verify !== true }];
  });
  return candidates.find(({ isNameVerified }) => isNameVerified) ?? candidates[0];
}

/** Reads `str(NAME)` or `NAME`. HAProxy's sample fetches for names all contain `_` or `(`. */
function fixedNameOf(sni: string | null): string | null {
  if (sni === null || booleanOf(sni) === false) return null;
  return /^str\(([\w.-]+)\)$/.exec(sni)?.[1] ?? (sni.includes("_") ? null : hostNameOf(sni));
}

/** Returns `text` as an SNI host name. Null if it is none, such as an IP address (RFC 6066, section 3). */
function hostNameOf(text: string): string | null {
  return /^[\w.-]{1,254}$/.test(text) && /[a-z]/i.test(text) ? publicHost(text) : null;
}

export function stringAttribute(attributes: NodeAttributes, name: string): string | null {
  const value = attributeOf(attributes, name);
  return typeof value === "string" && value !== "" ? value : null;
}
