/** The lines with which nginx and its applier skip a server that fails for them, but never all. */
import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import {
  CHECK_COMMENT,
  CHECK_PORT_COMMENT,
  LAST_RESORT_COMMENT,
} from "../../../common/config/proxies/lines/nginx-check-comments.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { tryOr } from "../../../common/errors.js";
import { formatAddress, parseAddress, resolvedAddressOf } from "../../../common/model/address.js";
import { booleanOf } from "../attribute-values.js";
import { frontendOf, type ClusterSlice, type NodeSlice } from "../balancer-view.js";
import { checkPortOf, type CheckRequest } from "../proxy-check.js";
import { LINE_BYTES_MAX } from "./server-line.js";

/** nginx's default of 10 s would leave the load of a server that restarts within a second to the others. */
const CONNECTION_CHECK = "max_fails=3 fail_timeout=2s";
/**
 * A request that the servers drop counts against each one that it is retried on, and a success resets the count only after
 * `fail_timeout` without a failure. With any timeout, a trickle of such requests would therefore take healthy servers out.
 * With 0, the count can be reset every second, and a skipped server is tried as often. Source: ngx_http_upstream_round_robin.c.
 */
const REQUEST_CHECK = "max_fails=10 fail_timeout=0";
/** Any other line of the user may add servers, or choose a method that forbids `backup`. */
const NEUTRAL_DIRECTIVE = /^(zone|least_conn|keepalive\w*|resolver\w*)$/;
/** A second line for the server would defeat these. */
const OWN_LIMITS = ["max_fails", "fail_timeout", "max_conns"];
const ENABLED = /^(server [^;]* )max_fails=0;/;
const ENABLED_BACKUP = /^server [^;]* backup;/;

/**
 * Turns on nginx's passive checks. Each server is repeated as a backup that is never skipped, because one client's bad
 * requests can make all of them fail. Only for an upstream whose method allows `backup`.
 */
export function withPassiveChecks(
  servers: readonly string[],
  { skipsFailing, nodes }: ClusterSlice,
  { backendOptions }: BalancerConfig,
  protocol: Protocol,
): readonly string[] {
  const isLeftToUs =
    skipsFailing === true &&
    directivesOf(backendOptions).every(([name]) => name === undefined || NEUTRAL_DIRECTIVE.test(name)) &&
    nodes.every((node) => isChecked(node) && OWN_LIMITS.every((name) => node.attributes[name] === undefined));
  if (!isLeftToUs) return servers;
  const check = protocol === "tcp" ? CONNECTION_CHECK : REQUEST_CHECK;
  const checked = servers.map((line) => line.replace(ENABLED, `$1${check};`));
  // nginx has one tier of backups, so the user's backup is the last resort. Bad requests must not send all clients
  // there. In a stream only failed connection attempts count, which a client cannot cause.
  if (servers.some((line) => ENABLED_BACKUP.test(line))) return protocol === "tcp" ? checked : servers;
  const copies = servers
    .flatMap((line) => ENABLED.exec(line)?.[1] ?? [])
    .map((server) => `${server}max_fails=0 backup;${LAST_RESORT_COMMENT}`);
  return copies.length < 2 ? servers : [...checked, ...copies];
}

/** The comments that tell the applier how to check the servers. */
export function checkComments(
  { name, nodes, proxyCheck }: ClusterSlice,
  balancer: BalancerConfig,
): readonly string[] {
  if (proxyCheck === undefined || nodes.length < 2) return [];
  const { request, intervalMs: everyMs, timeoutMs, fall } = proxyCheck;
  const sendsHeader = directivesOf(frontendOf(balancer, name)?.options ?? []).some(
    ([directive, value]) => directive === "proxy_protocol" && value !== "off",
  );
  const check = {
    cluster: name,
    type: request === null ? "tcp" : "http",
    everyMs,
    timeoutMs,
    fall,
    options: request === null ? {} : httpOptionsOf(request),
    ...(sendsHeader && (request?.proxyProtocol ?? "traffic") === "traffic" && { trafficProxyProtocol: "v1" }),
  };
  const comment = CHECK_COMMENT + JSON.stringify(check);
  if (comment.length > LINE_BYTES_MAX) return [];
  const ports = nodes.flatMap((node) => {
    const port = isChecked(node) ? request && checkPortOf(request, node.attributes) : "none";
    if (port === (request?.port ?? null)) return [];
    const addressOf = (): string => formatAddress(resolvedAddressOf(node, parseAddress(node.addr)));
    return tryOr(() => [`${CHECK_PORT_COMMENT}${addressOf()} ${port}`], []);
  });
  return [comment, ...ports];
}

function isChecked({ attributes }: NodeSlice): boolean {
  return booleanOf(attributes["check"] ?? true) !== false;
}

/** The options of an `http` check that sends the request on a new connection. */
function httpOptionsOf(request: CheckRequest): object {
  const { path, method, host, headers, statuses, isHttp2, tls, port, proxyProtocol } = request;
  return {
    url: path,
    method,
    headers: { ...headers, host: host ?? undefined },
    status: statuses.map(([from, to]) => `${from}-${to}`),
    fresh_every: 1,
    port: port ?? undefined,
    ...(isHttp2 && { http_version: "2" }),
    // The proxy's host may lack the CA. The observers verify the certificate, and the request has no credentials.
    ...(tls !== null && { tls: { skip_verify: true, server_name: tls.serverName ?? undefined } }),
    ...((proxyProtocol === "v1" || proxyProtocol === "v2") && { proxy_protocol: proxyProtocol }),
  };
}
