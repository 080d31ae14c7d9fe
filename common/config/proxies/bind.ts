import ipaddr from "ipaddr.js";

import { haproxyWords } from "../../text/haproxy-quote.js";

/** Listener settings, parsed from HAProxy's `bind` syntax for use by other proxy types. */
export type Bind = {
  readonly endpoints: readonly BindAddress[];
  /** The TLS settings. Null for plaintext. */
  readonly tls: {
    /** PEM file with the certificate, its chain and its key. */
    readonly certificate: string;
  } | null;
  /** The listener also accepts HTTP/2: negotiated with ALPN over TLS, otherwise with prior knowledge. */
  readonly hasHttp2: boolean;
  /** Connections start with a PROXY protocol header, which carries the original client address. */
  readonly isBehindProxy: boolean;
};

export type BindAddress =
  /** `0.0.0.0` is every IPv4 address. `::` is every IPv6 address and, unless `isIpv6Only`, every IPv4 address. */
  | { readonly kind: "tcp"; readonly host: string; readonly port: number; readonly isIpv6Only: boolean }
  | { readonly kind: "unix"; readonly path: string };

export type BindParseResult =
  | { readonly kind: "parsed"; readonly bind: Bind }
  /** `problem` is a phrase that starts with a verb, to be appended to the bind's text. */
  | { readonly kind: "refused"; readonly problem: string };

/** HAProxy parameters that other proxies can ignore, with the number of arguments that each takes. */
const IGNORED_PARAMETERS: ReadonlyMap<string, number> = new Map([
  ["v4v6", 0],
  ["name", 1],
  ["defer-accept", 0],
]);

export const CERTIFICATE_PATH = /^\/[^\u0000-\u001f\u007f-\u009f\u2028\u2029]+$/;

/** Parses `:80`, `*:443 ssl crt /site.pem alpn h2,http/1.1`, `[::1]:80,10.0.0.1:80` or `unix@/run/x.sock`. */
export function parseBind(text: string): BindParseResult {
  const [addressList = "", ...words] = haproxyWords(text);
  const options = { isTls: false, certificate: "", hasHttp2: false, isBehindProxy: false, isIpv6Only: false };
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    if (word === "ssl") options.isTls = true;
    else if (word === "v6only") options.isIpv6Only = true;
    else if (word === "accept-proxy") options.isBehindProxy = true;
    else if (word === "crt" && options.certificate !== "")
      return invalid(
        "has two certificates: use a separate bind for each, or the frontend's routes and certificates keys",
      );
    else if (word === "crt") options.certificate = words.shift() ?? "";
    else if (word === "alpn" || word === "proto")
      options.hasHttp2 = (words.shift() ?? "").split(",").includes("h2");
    else if (IGNORED_PARAMETERS.has(word)) words.splice(0, IGNORED_PARAMETERS.get(word));
    else return invalid(`has the parameter "${word}", which only HAProxy supports`);
  }
  const { isTls, certificate, hasHttp2, isBehindProxy, isIpv6Only } = options;
  if (isTls !== (certificate !== "")) return invalid('needs both "ssl" and "crt FILE" for TLS');
  if (isTls && !CERTIFICATE_PATH.test(certificate))
    return invalid("has an invalid certificate path: use an absolute path without control characters");
  const endpoints = addressList.split(",").map((address) => parseBindAddress(address, isIpv6Only));
  if (!endpoints.every((endpoint) => endpoint !== null))
    return invalid("is not a valid listen address: use :80, 127.0.0.1:80, [::1]:80 or unix@/run/x.sock");
  return {
    kind: "parsed",
    bind: { endpoints, tls: isTls ? { certificate } : null, hasHttp2, isBehindProxy },
  };
}

function invalid(problem: string): BindParseResult {
  return { kind: "refused", problem };
}

function parseBindAddress(address: string, isIpv6Only: boolean): BindAddress | null {
  const path = /^(?:unix@)?(\/[A-Za-z0-9_.\-/]+)$/.exec(address)?.[1];
  if (path !== undefined) return { kind: "unix", path };
  const match = /^(ipv[46]@)?(.*):(\d{1,5})$/.exec(address);
  const [, family, hostText = "", digits] = match ?? [];
  const port = Number(digits);
  if (match === null || port < 1 || port > 65_535) return null;
  const wildcard = family === "ipv6@" ? "::" : "0.0.0.0";
  const host = hostText === "" || hostText === "*" ? wildcard : hostText.replace(/^\[(.*)\]$/, "$1");
  if (!ipaddr.isValid(host) || (family !== undefined && host.includes(":") !== (family === "ipv6@")))
    return null;
  return { kind: "tcp", host, port, isIpv6Only };
}
