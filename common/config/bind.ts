import ipaddr from "ipaddr.js";

/** Where a proxy other than HAProxy listens, and how: HAProxy's `bind`, read. */
export type Bind = {
  readonly places: readonly ListeningPlace[];
  /** Null: in the clear. */
  readonly tls: {
    /** PEM file with the certificate, its chain and its key. */
    readonly certificate: string;
  } | null;
  /** HTTP/2 is spoken too: offered over TLS, or expected without it. */
  readonly hasHttp2: boolean;
  /** Clients begin with HAProxy's PROXY protocol, which tells where they come from. */
  readonly isBehindProxy: boolean;
};

export type ListeningPlace =
  /** `0.0.0.0`: every IPv4 address; `::`: every address, unless `isIpv6Only`. */
  | { readonly kind: "tcp"; readonly host: string; readonly port: number; readonly isIpv6Only: boolean }
  | { readonly kind: "unix"; readonly path: string };

export type BindReading =
  | { readonly kind: "read"; readonly bind: Bind }
  /** `problem` follows the text of the bind: "has …", "is …". */
  | { readonly kind: "refused"; readonly problem: string };

/** Parameters that say nothing to another proxy, and how many words follow them. */
const MEANINGLESS: ReadonlyMap<string, number> = new Map([
  ["v4v6", 0],
  ["name", 1],
  ["defer-accept", 0],
]);

const CERTIFICATE = /^\/[A-Za-z0-9_.@+\-/]+$/;

/** Reads `:80`, `*:443 ssl crt /site.pem alpn h2,http/1.1`, `[::1]:80,10.0.0.1:80` or `unix@/run/x.sock`. */
export function parseBind(text: string): BindReading {
  const [addresses = "", ...words] = text.trim().split(/\s+/);
  const options = { isTls: false, certificate: "", hasHttp2: false, isBehindProxy: false, isIpv6Only: false };
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    if (word === "ssl") options.isTls = true;
    else if (word === "v6only") options.isIpv6Only = true;
    else if (word === "accept-proxy") options.isBehindProxy = true;
    else if (word === "crt" && options.certificate !== "")
      return refused("has two certificates: use a separate bind for each, or one file with both");
    else if (word === "crt") options.certificate = words.shift() ?? "";
    else if (word === "alpn" || word === "proto")
      options.hasHttp2 = (words.shift() ?? "").split(",").includes("h2");
    else if (MEANINGLESS.has(word)) words.splice(0, MEANINGLESS.get(word));
    else return refused(`has the parameter "${word}", which only HAProxy supports`);
  }
  const { isTls, certificate, hasHttp2, isBehindProxy, isIpv6Only } = options;
  if (isTls !== (certificate !== "")) return refused('needs both "ssl" and "crt FILE" for TLS');
  if (isTls && !CERTIFICATE.test(certificate))
    return refused(
      "has an invalid certificate path: use an absolute path with letters, digits, _ . @ + - and /",
    );
  const places: ListeningPlace[] = [];
  for (const address of addresses.split(",")) {
    const place = placeOf(address, isIpv6Only);
    if (place === null)
      return refused("is not a valid listen address: use :80, 127.0.0.1:80, [::1]:80 or unix@/run/x.sock");
    places.push(place);
  }
  return { kind: "read", bind: { places, tls: isTls ? { certificate } : null, hasHttp2, isBehindProxy } };
}

function refused(problem: string): BindReading {
  return { kind: "refused", problem };
}

function placeOf(address: string, isIpv6Only: boolean): ListeningPlace | null {
  const path = /^(?:unix@)?(\/[A-Za-z0-9_.\-/]+)$/.exec(address)?.[1];
  if (path !== undefined) return { kind: "unix", path };
  const match = /^(ipv[46]@)?(.*):(\d{1,5})$/.exec(address);
  const [, family, given = "", digits] = match ?? [];
  const port = Number(digits);
  if (match === null || port < 1 || port > 65_535) return null;
  const any = family === "ipv6@" ? "::" : "0.0.0.0";
  const host = given === "" || given === "*" ? any : given.replace(/^\[(.*)\]$/, "$1");
  if (!ipaddr.isValid(host) || (family !== undefined && host.includes(":") !== (family === "ipv6@")))
    return null;
  return { kind: "tcp", host, port, isIpv6Only };
}
