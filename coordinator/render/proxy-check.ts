/**
 * Derives a proxy's own health check from the cluster's checks. The result is never stricter than they are: a server that
 * passes ours passes the proxy's, if the proxy can reach it.
 */
import type { HttpOptions } from "../../common/config/checks/http.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import { statusRangesOf } from "../../common/config/checks/status-ranges.js";
import type { TcpOptions } from "../../common/config/checks/tcp.js";
import { isRoleCheck } from "../../common/config/cluster-types.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { containsSecret, isSecretAttribute } from "../../common/config/secrets/patterns.js";
import type { NodeAttributes } from "../../common/model/node.js";
import type { ProxyProtocol } from "../../common/net/proxy-header.js";
import { integerOf } from "./attribute-values.js";

export type ProxyCheck = {
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Consecutive failures after which the proxy skips a server. One pass ends that, so that no return is delayed. */
  readonly fall: number;
  /** Null if the check only connects to the traffic port. */
  readonly request: CheckRequest | null;
};

/** Its texts are printable ASCII, and may contain characters that are special in a proxy's configuration. */
export type CheckRequest = {
  readonly method: string;
  /** With the query string. */
  readonly path: string;
  /** The Host header. Null if it is each node's own address. */
  readonly host: string | null;
  /** The other headers, by lowercase name. */
  readonly headers: Readonly<Record<string, string>>;
  /** The statuses that pass, as inclusive ranges. They may overlap. */
  readonly statuses: readonly (readonly [number, number])[];
  readonly isHttp2: boolean;
  /** Null for plain text, whatever the traffic uses. Without `serverName`, the SNI is the node's host name. */
  readonly tls: { readonly serverName: string | null } | null;
  /** Read both through `checkPortOf()`. */
  readonly port: number | null;
  readonly portAttribute: string | null;
  /** With "traffic", the check sends what the traffic does on the traffic port, and no header on another port. */
  readonly proxyProtocol: ProxyProtocol | "none" | "traffic";
};

/**
 * The pause before a proxy repeats a failed check. Errors add up faster than timeouts, so with a shorter one, a brief
 * failure of all checks leaves the traffic to a server that hangs.
 */
export const CONFIRM_MS = 500;
/** Every proxy adds its checks to those of the observers. */
const INTERVAL_MIN_MS = 1_000;
const SAFE_METHODS = ["GET", "HEAD", "OPTIONS"];
/** Any other header may carry a credential, which must not reach a proxy's file. */
const PUBLIC_HEADER =
  /^(host|accept(-language|-encoding)?|user-agent|cache-control|x-forwarded-(proto|host))$/;

/**
 * @param secrets The values of the configuration's secret variables.
 * @returns Undefined if the cluster has no checks, or if even a connection could harm its servers.
 */
export function proxyCheckOf(
  cluster: Pick<ClusterConfig, "type" | "checks">,
  proxy: ProxyType,
  secrets: readonly string[],
): ProxyCheck | undefined {
  const candidates = cluster.checks
    .toSorted((a, b) => a.everyMs - b.everyMs)
    .map((check) => ({
      intervalMs: Math.max(Math.round(check.everyMs), INTERVAL_MIN_MS),
      timeoutMs: Math.ceil(check.timeoutMs),
      fall: check.fall,
      request: requestOf(check, secrets),
    }));
  const repeated = candidates.find(({ request }) => request !== null);
  // HAProxy resets a check's connection before the server accepts it.
  return repeated ?? (proxy === "haproxy" || toleratesConnects(cluster) ? candidates[0] : undefined);
}

/** The port to which a request goes for one node. Null if the check names none, so that it is the traffic port. */
export function checkPortOf(
  { port, portAttribute }: CheckRequest,
  attributes: NodeAttributes,
): number | null {
  const value = portAttribute === null ? undefined : attributes[portAttribute];
  const own = value === undefined ? null : integerOf(value);
  return own !== null && own >= 1 && own <= 65_535 ? own : port;
}

/** Null if a proxy cannot repeat the check's request, or must not. */
function requestOf(check: CheckConfig, secrets: readonly string[]): CheckRequest | null {
  if (check.type !== "http" || isRoleCheck(check)) return null;
  const options = check.options as Partial<HttpOptions>;
  const { url = "/", method = "GET", status = ["2xx"], degraded_status = [], redirects = 0 } = options;
  const { tls = false, proxy_protocol = "traffic" } = options;
  if (!SAFE_METHODS.includes(method) || options.body !== undefined || hasCredentials(options, secrets))
    return null;

  const parsed = new URL(url, "http://node");
  const full = url.startsWith("/") ? null : parsed;
  const { host = full?.host ?? null, ...headers } = Object.fromEntries(
    Object.entries(options.headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]),
  );
  const serverName = (typeof tls === "object" ? tls.server_name : null) ?? full?.hostname ?? null;
  if ([host, serverName, ...Object.values(headers)].some((text) => text !== null && !/^[ -~]+$/.test(text)))
    return null;
  const isName = serverName !== null && /^[\w.-]+$/.test(serverName) && /[a-z]/i.test(serverName);
  const isTls = full === null ? tls !== false : full.protocol === "https:";
  // `URL` drops a scheme's default port, but the check connects to it.
  const urlPort = /^\w+:\/\/[^/?#]*:(\d+)(?:[/?#]|$)/.exec(url)?.[1];
  return {
    method,
    path: parsed.pathname + parsed.search,
    host,
    headers,
    // Proxies follow no redirects.
    statuses: statusRangesOf([...status, ...degraded_status, ...(redirects > 0 ? ["3xx"] : [])]),
    isHttp2: options.http_version === "2",
    tls: isTls ? { serverName: isName ? serverName : null } : null,
    port: options.port ?? (Number(urlPort) || null),
    portAttribute: options.port_attribute ?? null,
    proxyProtocol: proxy_protocol || "none",
  };
}

function hasCredentials(options: Partial<HttpOptions>, secrets: readonly string[]): boolean {
  const { url = "/", headers = {}, tls, basic_auth, bearer_token_file } = options;
  return (
    (basic_auth ?? bearer_token_file ?? (typeof tls === "object" ? tls.cert_file : undefined)) !==
      undefined ||
    Object.keys(headers).some((name) => !PUBLIC_HEADER.test(name.toLowerCase())) ||
    [...new URL(url, "http://node").searchParams].some((parameter) => isSecretAttribute(...parameter)) ||
    [url, ...Object.values(headers)].some(
      (text) => containsSecret(text) || secrets.some((secret) => text.includes(secret)),
    )
  );
}

/**
 * Whether the servers ignore a connection that is closed without a byte. Redis logs it as a failed TLS handshake. A server
 * that greets first may count it: MySQL then blocks the proxy's host.
 */
function toleratesConnects({ type, checks }: Pick<ClusterConfig, "type" | "checks">): boolean {
  if (type === "http" || type === "grpc") return true;
  return checks.some((check) => {
    const { tls = false, send, flow, persistent } = check.options as Partial<TcpOptions>;
    if (tls !== false) return false;
    const sendsFirst = send !== undefined || "send" in (flow?.[0] ?? {});
    return check.type === "tcp" ? sendsFirst && !persistent : ["basic", "info", "grpc"].includes(check.type);
  });
}
