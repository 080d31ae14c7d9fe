/** The directives of a `server` block that pass its traffic to the upstream. */
import { directivesOf } from "../../../common/config/nginx-directives.js";
import { NO_RETRY_COMMENT, TUNNEL_COMMENT } from "./comments.js";
import { unlessSet, isHeaderDirective, mayContain } from "./lines.js";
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

/** Default tuning directives. A group is omitted if the user's lines may contain a match of `unless`. */
const TUNING: Readonly<
  Record<Upstream["protocol"], readonly { lines: readonly string[]; unless: RegExp }[]>
> = {
  http: [
    {
      // Response headers must fit in one buffer, by default a memory page. nginx checks these sizes against each other.
      lines: ["proxy_buffer_size 16k;", "proxy_buffers 4 16k;"],
      unless: /\bproxy_(buffers|(buffer|busy_buffers|temp_file_write)_size|max_temp_file_size(?!\s+0;))\s/,
    },
    {
      // Leaves time to retry after three connect timeouts, but not after a read timeout: a slow request would run on four nodes.
      lines: ["proxy_next_upstream_timeout 20s;"],
      unless: /\bproxy_(next_upstream|(next_upstream|connect|read)_timeout)\s/,
    },
  ],
  grpc: [{ lines: ["grpc_buffer_size 16k;"], unless: /\bgrpc_buffer_size\s/ }],
  // By default nginx drops the response when a client closes its sending side.
  tcp: [{ lines: ["proxy_half_close on;"], unless: /\bproxy_half_close\s/ }],
};

/** Renders the directives that pass traffic to the upstream. @param defaults The user's lines for the outer block. */
export function proxyPassLines(frontend: ProxyPass, defaults: readonly string[]): readonly string[] {
  const { upstream, options, tls, hasLegacySettings, routing } = frontend;
  const { name, protocol, patienceMs = 0 } = upstream;
  const userLines = [...defaults, ...options];
  // A TLS directive inside the user's own `server` or `location` does not apply to our locations.
  const ownLines = directivesOf(userLines, 0).map((words) => words.join(" "));
  const tlsLinesOf = (each: UpstreamTls | null): readonly string[] =>
    unlessSet(ownLines, each?.directives ?? []);
  const settings = [
    ...(hasLegacySettings ? [] : TUNING[protocol]).flatMap(({ lines, unless }) =>
      mayContain(userLines, unless) ? [] : lines,
    ),
    ...tlsLinesOf(tls),
  ];
  // TCP doubles the pause between connection attempts, so the first one after a gap can take twice as long as the gap.
  if (patienceMs > CONNECT_TIMEOUT_MS && !mayContain(userLines, /\bproxy_connect_timeout\s/))
    settings.push(`proxy_connect_timeout ${Math.ceil((2 * patienceMs) / 1_000)}s;`);
  if (protocol === "tcp")
    return [...settings, ...options.filter((line) => !isHeaderDirective(line)), `proxy_pass ${name};`];

  // nginx ignores the headers of outer blocks if an inner block sets any, so all of them go here.
  const custom = [...defaults.filter(isHeaderDirective), ...options];
  const head = [...settings, ...unlessSet(custom, headersOf(frontend, custom)), ...custom];
  if (routing !== undefined) return [...head, ...routeLocations(routing, tlsLinesOf)];
  const secure = tls === null ? "" : "s";
  if (protocol === "grpc") return [...head, `location / { grpc_pass grpc${secure}://${name}; }`];
  const pass = `proxy_pass http${secure}://${name};`;
  return [
    ...head,
    "error_page 418 = @tunnel;",
    "error_page 419 = @once;",
    "location / {",
    "  if ($duck_upgrade) { return 418; }",
    "  if ($duck_once) { return 419; }",
    `  ${pass}`,
    "}",
    TUNNEL_COMMENT,
    `location @tunnel { proxy_read_timeout 1h; proxy_send_timeout 1h; ${pass} }`,
    NO_RETRY_COMMENT,
    `location @once { proxy_next_upstream off; ${pass} }`,
  ];
}

function headersOf({ upstream, hasLegacySettings }: ProxyPass, custom: readonly string[]): readonly string[] {
  const isGrpc = upstream.protocol === "grpc";
  const hasProto = !hasLegacySettings && !mayContain(custom, /x-forwarded-proto/i);
  return [
    `Host ${isGrpc || hasLegacySettings ? "$http_host" : "$duck_host"}`,
    ...(isGrpc ? [] : ["Upgrade $duck_upgrade", "Connection $duck_connection"]),
    "X-Forwarded-For $proxy_add_x_forwarded_for",
    ...(hasProto ? ["X-Forwarded-Proto $duck_proto"] : []),
  ].map((header) => `${isGrpc ? "grpc" : "proxy"}_set_header ${header};`);
}
