/** Names the limits of the proxies in use. These are not warnings, because a correct configuration has them too. */
import { alpnOf, sharedAlpnOf } from "./alpn.js";
import type { ReplicatedConfig } from "../model.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import { directivesOf } from "./lines/nginx-directives.js";
import { hasInclude, overridesOf } from "./lines/nginx-overrides.js";
import { isTlsBind } from "./route-table.js";
import { trafficPathsOf } from "./traffic-paths.js";
import type { TrafficPath } from "./traffic-paths.js";

const RULES = [httpDifferences, tlsVersions, tcpAlpn, includeDefaults, errorPages];

export function trafficNotes(config: ReplicatedConfig): readonly string[] {
  const paths = trafficPathsOf(config);
  const notes = paths.flatMap((path) => RULES.flatMap((rule) => rule(path) ?? []));
  return [...new Set([...notes, ...sharedShutdownTimeouts(paths)])];
}

/** nginx has one shutdown timeout for all connections, and TCP clients must leave a failed node quickly. */
function sharedShutdownTimeouts(paths: readonly TrafficPath[]): readonly string[] {
  const withTcp = new Set(paths.flatMap(({ balancer, protocol }) => (protocol === "tcp" ? balancer : [])));
  return paths.flatMap(({ balancer, protocol }) => {
    const { name, type, mode, globalOptions } = balancer;
    if (type !== "nginx" || mode !== "file" || protocol === "tcp" || !withTcp.has(balancer)) return [];
    if (globalOptions.some((line) => line.includes("worker_shutdown_timeout"))) return [];
    return `load balancer ${name} also serves Redis or TCP, so nginx closes open HTTP requests 1 second after each change, including a drain; use a separate nginx for HTTP, or set "worker_shutdown_timeout" in global`;
  });
}

const QUIET =
  'by default ends a response that is idle for 1 minute (except with "Accept: text/event-stream")';
const HTTP_DIFFERENCES: Partial<Record<BalancerConfig["type"], string>> = {
  haproxy: `HAProxy does not retry a GET that a node aborts, and ${QUIET}`,
  nginx: `nginx rejects TRACE, OPTIONS * and lower-case methods, does not retry a refused PUT, DELETE or unusual method, and ${QUIET}`,
  envoy:
    'Envoy rejects OPTIONS *, and the QUERY method without Content-Type, and may not retry a body that is larger than "retry_buffer"',
};

function httpDifferences({ balancer, protocol }: TrafficPath): string | null {
  const differences = HTTP_DIFFERENCES[balancer.type];
  if (protocol !== "http" || differences === undefined) return null;
  return `${differences}; see the table "Differences" in docs/how-to/load-balancers.md`;
}

function tlsVersions({ balancer, frontend, protocol }: TrafficPath): string | null {
  const hasTls = frontend.bind.some(isTlsBind) || (frontend.certificates ?? []).length > 0;
  if (balancer.type !== "nginx" || !hasTls) return null;
  const lines = [...(protocol === "tcp" ? [] : balancer.defaultsOptions), ...frontend.options];
  if (overridesOf("ssl_protocols").test(lines.join("\n"))) return null;
  return 'nginx accepts only TLS 1.2 and 1.3, unless you set "ssl_protocols"';
}

function tcpAlpn({ balancer, frontend: { bind }, cluster: { type }, protocol }: TrafficPath): string | null {
  if (protocol !== "tcp") return null;
  const negotiates = 'negotiates "alpn" in TCP mode, so the nodes must speak each listed protocol';
  if (balancer.type === "nginx" && (sharedAlpnOf(bind, type) ?? []).length > 0)
    return `nginx ${negotiates}; it refuses a client that offers only other protocols`;
  const hasAlpn = bind.some((text) => alpnOf(text, type).length > 0);
  return balancer.type === "envoy" && hasAlpn ? `Envoy ${negotiates}` : null;
}

function includeDefaults({ balancer, frontend, protocol }: TrafficPath): string | null {
  if (balancer.type !== "nginx" || protocol === "tcp" || !hasInclude(frontend.options)) return null;
  return 'nginx gets X-Forwarded-Proto and the other generated settings unless an included file sets them; run "duckctl balancers reload NAME" after you edit that file';
}

/** nginx follows one `error_page` per request, and these requests need it to reach their location. */
function errorPages({ balancer, frontend, protocol }: TrafficPath): string | null {
  if (balancer.type !== "nginx" || protocol !== "http" || frontend.routes !== undefined) return null;
  const names = new Set(
    directivesOf([...balancer.defaultsOptions, ...frontend.options], 0).map(([name]) => name),
  );
  if (!names.has("error_page") || names.has("recursive_error_pages")) return null;
  return 'nginx applies your "error_page" to server-sent events, WebSockets, PUT and DELETE only with "recursive_error_pages on;"';
}
