/** The directives of a `server` block that pass its traffic to the upstream. */
import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import { NO_RETRY_COMMENT, TUNNEL_COMMENT } from "./comments.js";
import { repeatedLines, specialLocations } from "./inheritance.js";
import { unlessSet, indented, isHeaderDirective, optionalLines, requiredLines } from "./lines.js";
import { routeLocations } from "./routes.js";
import type { NginxRouting } from "./routes.js";
import type { UpstreamTls } from "./tls.js";
import type { Upstream } from "./upstream.js";

export type ProxyPass = {
  readonly upstream: Upstream;
  /** The user's lines for the frontend. */
  readonly options: readonly string[];
  readonly tls: UpstreamTls | null;
  readonly hasLegacySettings: boolean;
  readonly hasLegacyProtocols: boolean;
  readonly hasLegacyPrecedence: boolean;
  /** Set for a frontend with routes. `upstream` is then only one of its targets, and `tls` is null. */
  readonly routing?: NginxRouting;
};

export const FORWARDING_MAPS: readonly string[] = [
  'map $http_x_forwarded_proto $duck_proto { default $http_x_forwarded_proto; "" $scheme; }',
  // HTTP/1.0 clients may omit Host, but nginx uses HTTP/1.1 with the nodes, which requires it.
  'map $http_host $duck_host { default $http_host; "" $proxy_host; }',
];

/** The `proxy_connect_timeout` of the `stream` block. */
const CONNECT_TIMEOUT_MS = 5_000;

const TUNING: Readonly<Record<Upstream["protocol"], readonly string[]>> = {
  http: [
    // Response headers must fit in one buffer, by default a memory page.
    "proxy_buffer_size 16k;",
    "proxy_buffers 4 16k;",
    // Leaves time to retry after three connect timeouts, but not after a read timeout: a slow request would run on four nodes.
    "proxy_next_upstream_timeout 20s;",
  ],
  grpc: ["grpc_buffer_size 16k;"],
  // By default nginx drops the response when a client closes its sending side.
  tcp: ["proxy_half_close on;"],
};

/** Either side of a gRPC stream may be quiet. Keepalive pings reset none of these timers. */
const GRPC_TIMEOUTS = ["grpc_read_timeout 1h;", "grpc_send_timeout 1h;", "client_body_timeout 1h;"];

/** Renders the directives that pass traffic to the upstream. @param defaults The user's lines for the outer block. */
export function proxyPassLines(frontend: ProxyPass, defaults: readonly string[]): readonly string[] {
  const { upstream, options, tls, hasLegacySettings, hasLegacyProtocols, routing } = frontend;
  const { name, protocol, patienceMs = 0 } = upstream;
  const userLines = [...defaults, ...options];
  // A TLS directive inside the user's own `server` or `location` does not apply to our locations.
  const ownLines = directivesOf(userLines, 0).map((words) => words.join(" "));
  const tlsLinesOf = (each: UpstreamTls | null): readonly string[] =>
    unlessSet(ownLines, each?.directives ?? []);
  const optional = (...lines: readonly string[]): readonly string[] =>
    optionalLines(userLines, lines, frontend);
  const settings = [
    ...(hasLegacySettings ? [] : optional(...TUNING[protocol])),
    ...(protocol === "grpc" && !hasLegacyProtocols ? optional(...GRPC_TIMEOUTS) : []),
    ...tlsLinesOf(tls),
  ];
  // TCP doubles the pause between connection attempts, so the first one after a gap can take twice as long as the gap.
  if (patienceMs > CONNECT_TIMEOUT_MS)
    settings.push(...optional(`proxy_connect_timeout ${Math.ceil((2 * patienceMs) / 1_000)}s;`));
  if (protocol === "tcp")
    return [...settings, ...options.filter((line) => !isHeaderDirective(line)), `proxy_pass ${name};`];

  const custom = [
    ...repeatedLines(defaults, options, { ...frontend, hasErrorPages: protocol === "http" }),
    ...options,
  ];
  const head = [...settings, ...headersOf(frontend, custom), ...custom];
  const locations = specialLocations(userLines, frontend);
  if (routing !== undefined) return [...head, ...routeLocations(routing, tlsLinesOf, locations)];
  const secure = tls === null ? "" : "s";
  if (protocol === "grpc") return [...head, `location / { grpc_pass grpc${secure}://${name}; }`];
  const pass = `proxy_pass http${secure}://${name};`;
  const ifTunnel = "if ($duck_upgrade) { return 418; }";
  const ifOnce = "if ($duck_once) { return 419; }";
  // Inside the `if`, the status cannot collide with an `error_page` of the user.
  const ifEvents = "if ($http_accept ~* text/event-stream) { error_page 420 = @duck_events; return 420; }";
  return [
    ...head,
    "error_page 418 = @tunnel;",
    "error_page 419 = @once;",
    "location / {",
    // `ifOnce` comes first, because the other locations would send a PUT again.
    ...indented(hasLegacyProtocols ? [ifTunnel, ifOnce] : [ifOnce, ifTunnel, ifEvents]),
    `  ${pass}`,
    "}",
    TUNNEL_COMMENT,
    ...locations.tunnel("@tunnel", pass),
    NO_RETRY_COMMENT,
    ...locations.once("@once", pass),
    ...locations.events("@duck_events", pass),
  ];
}

function headersOf(frontend: ProxyPass, custom: readonly string[]): readonly string[] {
  const { upstream, hasLegacySettings } = frontend;
  const isGrpc = upstream.protocol === "grpc";
  const lineOf = (header: string): string => `${isGrpc ? "grpc" : "proxy"}_set_header ${header};`;
  const required = [
    `Host ${isGrpc || hasLegacySettings ? "$http_host" : "$duck_host"}`,
    ...(isGrpc ? [] : ["Upgrade $duck_upgrade", "Connection $duck_connection"]),
    "X-Forwarded-For $proxy_add_x_forwarded_for",
  ];
  const proto = hasLegacySettings ? [] : [lineOf("X-Forwarded-Proto $duck_proto")];
  return [
    ...requiredLines(custom, required.map(lineOf), frontend),
    ...optionalLines(custom, proto, frontend, () => /x-forwarded-proto/i),
  ];
}
