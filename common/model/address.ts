import ipaddr from "ipaddr.js";
import { ClusterduckError, invalidArgument } from "../errors.js";

export type Address =
  | { readonly kind: "tcp"; readonly host: string; readonly port: number }
  | { readonly kind: "unix"; readonly path: string };

/** A trailing dot marks a fully qualified name, to which the resolver adds no search domain. */
const HOST = /^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9_])?\.?$/;
const IPV6_ZONE = /^[A-Za-z0-9_.-]+$/;
/** No spaces, quotes or control characters: addresses end up in proxies' configuration files. */
const UNIX_PATH = /^\/[A-Za-z0-9_.\-/]+$/;
/** The kernel's limit in bytes, without the terminating NUL. */
const UNIX_PATH_MAX = 107;

/**
 * Parses `host:port`, `[v6]:port`, `tcp://host:port`, `unix:/path` or `/path`.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function parseAddress(text: string): Address {
  const path = text.startsWith("unix://") ? text.slice(7) : text.startsWith("unix:") ? text.slice(5) : text;
  if (path.startsWith("/")) {
    if (path.length > UNIX_PATH_MAX) {
      throw new ClusterduckError(
        "INVALID_ARGUMENT",
        `Invalid address ${JSON.stringify(text)}: the path is ${Buffer.byteLength(path)} bytes long, and the limit for a Unix socket is ${UNIX_PATH_MAX}`,
      );
    }
    if (UNIX_PATH.test(path)) return { kind: "unix", path };
    throw invalid(text);
  }
  const rest = text.startsWith("tcp://") ? text.slice(6) : text;
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(rest);
  if (match === null) throw invalid(text);
  const [, v6, name, digits] = match;
  const port = Number(digits);
  const host = v6 === undefined ? hostName(name ?? "") : shortestIpv6(v6);
  if (host === null || port < 1 || port > 65_535) throw invalid(text);
  return { kind: "tcp", host, port };
}

/** Validates a host name and converts it to lower case. Null if it is invalid. */
function hostName(name: string): string | null {
  return HOST.test(name) ? name.toLowerCase() : null;
}

/** The canonical form of an IPv6 address. Source: RFC 5952. */
function shortestIpv6(text: string): string | null {
  const [digits = "", zone, ...rest] = text.split("%");
  if (rest.length > 0 || (zone !== undefined && !IPV6_ZONE.test(zone)) || !ipaddr.IPv6.isValid(digits))
    return null;
  const shortest = ipaddr.IPv6.parse(digits).toRFC5952String();
  return zone === undefined ? shortest : `${shortest}%${zone}`;
}

/** A host for certificates and requests: without an IPv6 zone (`%eth0`), which is local, or a trailing dot. */
export function publicHost(host: string): string {
  return host.replace(/%.*|\.$/, "");
}

/** The canonical form of an address. Nodes are keyed by it. */
export function formatAddress(address: Address): string {
  if (address.kind === "unix") return `unix:${address.path}`;
  return address.host.includes(":") ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}

/** The address with `ip` in place of its host, if the IP address is known. */
export function resolvedAddressOf({ ip }: { readonly ip?: string | undefined }, address: Address): Address {
  return ip === undefined || address.kind === "unix" ? address : { ...address, host: ip };
}

/** A node's address with its IP in place of a host name, as Redis lists its replicas. */
export function numericAddrOf(node: { readonly addr: string; readonly ip?: string }): string {
  return node.ip === undefined ? node.addr : formatAddress(resolvedAddressOf(node, parseAddress(node.addr)));
}

/** The options for `net.connect` and `tls.connect` that select an address. */
export function connectOptionsOf(address: Address): { host: string; port: number } | { path: string } {
  return address.kind === "tcp" ? { host: address.host, port: address.port } : { path: address.path };
}

/** Normalizes an address, so that equivalent spellings compare equal. */
export function canonicalAddress(text: string): string {
  return formatAddress(parseAddress(text));
}

/** Like `canonicalAddress`, but rejects wildcards: to a proxy, 0.0.0.0 means the address that its client called. */
export function nodeAddress(text: string): string {
  const address = parseAddress(text);
  if (address.kind === "tcp" && /^(0\.0\.0\.0|::)$/.test(address.host))
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Invalid address ${JSON.stringify(text)}: clients cannot connect to a wildcard address; use the host's address, or 127.0.0.1:${address.port} if everything runs on one host`,
    );
  return formatAddress(address);
}

function invalid(text: string): ClusterduckError {
  // A password can contain any character, so everything up to the last @ is dropped. A query can hold one too.
  const scheme = /^[a-z][a-z0-9+.-]{0,20}:\/\//i.exec(text)?.[0] ?? "";
  const hasCredentials = text.includes("@");
  const rest = text.slice(Math.max(scheme.length, text.lastIndexOf("@") + 1)).replace(/([?,;])[^]*/, "$1…");
  const shown = `${scheme}${hasCredentials ? "***@" : ""}${rest.slice(0, 300)}`;
  const credentials = hasCredentials
    ? ", and set username and password (basic_auth for HTTP) in the health check"
    : "";
  const address = scheme === "" && !hasCredentials ? null : addressInUrl(scheme, rest);
  const expected =
    address === null
      ? "host:port, [v6]:port or unix:/path, with a port from 1 to 65535"
      : `host:port, not a URL: write ${address}`;
  return invalidArgument(`address ${JSON.stringify(shown)}`, `${expected}${credentials}`);
}

const DEFAULT_PORTS: Readonly<Record<string, number>> = {
  "redis://": 6379,
  "rediss://": 6379,
  "http://": 80,
  "https://": 443,
};

/** The host and port of a URL; null if it has none. */
export function addressInUrl(scheme: string, rest: string): string | null {
  const [, host, digits] = /^(\[[0-9A-Fa-f:.]+\]|[\w.-]{1,253})(?::(\d{1,5}))?(?:$|[/?])/.exec(rest) ?? [];
  const port = digits === undefined ? (DEFAULT_PORTS[scheme.toLowerCase()] ?? 0) : Number(digits);
  return host === undefined || port < 1 || port > 65_535 ? null : `${host}:${port}`;
}
