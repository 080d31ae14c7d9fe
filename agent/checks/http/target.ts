import { isIP } from "node:net";
import type { TlsOption } from "../../../common/config/checks/common-options.js";
import { formatAddress, publicHost } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";

/** The request target and TLS identity of an HTTP check. `connectAddressOf` decides where to connect. */
export type HttpTarget = {
  readonly isTls: boolean;
  /** The request path, including the query string. */
  readonly path: string;
  /** The Host header (`:authority` in HTTP/2). */
  readonly host: string;
  /** The name or IP address that the certificate must match. A name is also sent as SNI. */
  readonly certificateName: string;
};

const SECURE = new Set(["https:", "wss:"]);

/**
 * Parses the validated option `url`, which is a full URL or a path. For a path, the host and certificate name come from
 * the node's address, and the option `tls` enables TLS.
 */
export function httpTargetOf(url: string, tls: TlsOption | undefined, address: Address): HttpTarget {
  const serverName = typeof tls === "object" ? tls.server_name : undefined;
  if (!url.startsWith("/")) {
    const parsed = new URL(url);
    return {
      isTls: SECURE.has(parsed.protocol),
      path: parsed.pathname + parsed.search,
      host: parsed.host,
      certificateName: serverName ?? bareHost(parsed.hostname),
    };
  }
  const parsed = new URL(url, "http://node");
  const isTls = tls !== undefined && tls !== false;
  return {
    isTls,
    path: parsed.pathname + parsed.search,
    host: hostOf(address, isTls),
    certificateName: serverName ?? (address.kind === "tcp" ? publicHost(address.host) : "localhost"),
  };
}

/** Where to connect: the node's host, on the URL's port if it has one (many services have a health port). */
export function connectAddressOf(url: string, node: Address): Address {
  const port = /^\w+:\/\/[^/?#]*:(\d+)(?:[/?#]|$)/.exec(url)?.[1];
  return port === undefined || node.kind === "unix" ? node : { ...node, port: Number(port) };
}

/** Applies the option `port`. A Unix socket has none. */
export function withPort(address: Address, port: number | undefined): Address {
  return port === undefined || address.kind === "unix" ? address : { ...address, port };
}

/** The target of a redirect, or null for another host or scheme, whose health says nothing about this node. */
export function redirectedTarget(target: HttpTarget, location: string): HttpTarget | null {
  const scheme = target.isTls ? "https" : "http";
  const base = `${scheme}://${target.host}${target.path}`;
  if (!URL.canParse(location, base)) return null;
  const parsed = new URL(location, base);
  if (parsed.protocol !== `${scheme}:` || parsed.host !== new URL(base).host) return null;
  return { ...target, path: parsed.pathname + parsed.search };
}

/** The Host header. Omits the default port like other clients, because some servers compare it literally. */
function hostOf(address: Address, isTls: boolean): string {
  if (address.kind === "unix") return "localhost";
  const plain = { ...address, host: publicHost(address.host) };
  const text = formatAddress(plain);
  return address.port === (isTls ? 443 : 80) ? text.slice(0, text.lastIndexOf(":")) : text;
}

function bareHost(hostname: string): string {
  return hostname.replace(/^\[(.*)\]$/, "$1");
}

/** The SNI of a target: never an IP address (RFC 6066, section 3). */
export function sniOf(target: HttpTarget): string | undefined {
  return isIP(target.certificateName) === 0 ? target.certificateName : undefined;
}
