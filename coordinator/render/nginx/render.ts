import type { RenderedFile } from "../../../agent/appliers/applier.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { assertNever } from "../../../common/errors.js";
import { generationOf } from "../../../common/model/generation.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";
import { renderErrorsOf } from "../problems.js";
import { DO_NOT_EDIT, markerBlock } from "../rendering.js";
import type { Rendering } from "../rendering.js";
import { arrangeBlocks, serverNameSettings, avoidUserNames, withSocketOptionsOnce } from "./collisions.js";
import { withLegacyComments } from "./comments.js";
import { httpBlockLines } from "./inheritance.js";
import { unlessSet, indented, requiredLines } from "./lines.js";
import { frontendsOf, mapsOf, serverBlocks } from "./server-blocks.js";
import type { Frontend } from "./server-blocks.js";
import { upstreamBlock, upstreamOf, withZones, type Upstream } from "./upstream.js";

/**
 * Renders an nginx configuration, sorted so that the same state gives the same bytes. Nodes out of rotation are listed
 * too, because nginx rejects a file with an empty upstream.
 */
export function renderNginx(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const notes = { routable: new Set<string>(), warnings: [] as string[] };
  const upstreams = clusters.map((cluster) => upstreamOf(view, cluster, notes));
  const { frontends, problems } = frontendsOf(view, upstreams, notes.warnings);
  const errors = [...renderErrorsOf(view), ...problems, ...upstreamErrors(balancer, upstreams)];
  if (errors.length > 0) return { kind: "refused", balancer: balancer.name, problems: errors };

  const current = assemble(view, upstreams, frontends);
  const file = view.hasLegacyComments ? { ...current, text: withLegacyComments(current.text) } : current;
  const generation = generationOf(file.text);
  return { kind: "rendered", balancer: balancer.name, generation, files: [file], ...notes };
}

function upstreamErrors({ mode }: BalancerConfig, upstreams: readonly Upstream[]): readonly string[] {
  const problems = upstreams
    .filter(({ name }) => name.includes(":"))
    .map(
      ({ name }) =>
        `cluster name "${name}" is not a valid upstream name: nginx reads the part after ":" as a port`,
    );
  const isStream = new Set(upstreams.map(({ protocol }) => protocol === "tcp"));
  // The same file cannot be included in both blocks.
  if (mode === "include" && isStream.size > 1)
    problems.push(
      "one nginx include file cannot contain both HTTP and TCP clusters; use a separate load balancer for each",
    );
  return problems;
}

function assemble(
  view: BalancerView,
  upstreams: readonly Upstream[],
  frontends: readonly Frontend[],
): RenderedFile {
  const { balancer } = view;
  switch (balancer.mode) {
    case "marker":
      return {
        role: "servers",
        text: upstreams.map(({ name, servers }) => markerBlock(name, servers)).join(""),
      };
    case "include": {
      const context = upstreams.some(({ protocol }) => protocol === "tcp") ? "stream" : "http";
      return toConfigFile([
        `# Upstreams of clusterduck's balancer "${balancer.name}", for an "include" within ${context} { … }.`,
        DO_NOT_EDIT,
        ...withZones(view, upstreams).flatMap((upstream) => ["", ...upstreamBlock(upstream, balancer)]),
      ]);
    }
    case "file":
      return toConfigFile([
        `# nginx configuration of clusterduck's balancer "${balancer.name}".`,
        DO_NOT_EDIT,
        ...mainLines(view, upstreams),
        ...proxyBlocks(view, upstreams, frontends),
      ]);
    default:
      return assertNever(balancer.mode);
  }
}

function proxyBlocks(
  view: BalancerView,
  upstreams: readonly Upstream[],
  frontends: readonly Frontend[],
): readonly string[] {
  const { balancer, hasLegacySettings } = view;
  const arranged = hasLegacySettings
    ? { upstreams, frontends }
    : arrangeBlocks(balancer, { upstreams, frontends });
  const zoned = withZones(view, arranged.upstreams);
  const lines = (["http", "stream"] as const).flatMap((kind) => block(kind, view, zoned, arranged.frontends));
  return hasLegacySettings ? lines : withSocketOptionsOnce(avoidUserNames(lines, balancer));
}

function toConfigFile(lines: readonly string[]): RenderedFile {
  return { role: "config", text: [...lines, ""].join("\n") };
}

/** Where Debian, Alpine and Fedora list the modules to load. nginx accepts a pattern that matches nothing. */
const MODULE_FOLDERS = ["/etc/nginx/modules-enabled", "/etc/nginx/modules", "/usr/share/nginx/modules"];

function mainLines(
  { balancer, hasLegacyProtocols }: BalancerView,
  upstreams: readonly Upstream[],
): readonly string[] {
  const { globalOptions } = balancer;
  const hasTcp = upstreams.some(({ protocol }) => protocol === "tcp");
  // Old workers keep their sessions after a reload, even to a demoted Redis primary. Redis clients never disconnect on
  // their own, so waiting for them only prolongs a failover.
  const isOnlyRedis = upstreams.every(({ name }) => frontendOf(balancer, name)?.role !== undefined);
  // A drain is a reload, so requests must outlast it. The limit keeps WebSockets from accumulating old workers.
  const httpTimeout = hasLegacyProtocols ? "10s" : "5m";
  const shutdownTimeout = hasTcp ? (isOnlyRedis ? "100ms" : "1s") : httpTimeout;
  return [
    ...(hasTcp ? MODULE_FOLDERS.map((folder) => `include ${folder}/*.conf;`) : []),
    ...unlessSet(globalOptions, [
      "worker_processes auto;",
      "worker_rlimit_nofile 16384;",
      `worker_shutdown_timeout ${shutdownTimeout};`,
      "error_log stderr;",
    ]),
    ...globalOptions,
    ...unlessSet(globalOptions, ["events { worker_connections 4096; }"]),
  ];
}

/** Matches HAProxy: bodies of any size are streamed, and a failed connection is retried on another server. */
const HTTP_DEFAULTS: readonly string[] = [
  "access_log off;",
  "client_max_body_size 0;",
  "underscores_in_headers on;",
  "large_client_header_buffers 4 16k;",
  "proxy_http_version 1.1;",
  "proxy_buffering off;",
  "proxy_request_buffering off;",
  "proxy_redirect off;",
  "proxy_connect_timeout 5s;",
  "grpc_connect_timeout 5s;",
  "proxy_next_upstream error timeout;",
  "proxy_next_upstream_tries 4;",
];
const HTTP_MAPS: readonly string[] = [
  'map $http_upgrade $duck_upgrade { default $http_upgrade; h2c ""; }',
  'map $duck_upgrade $duck_connection { default upgrade; "" ""; }',
  "map $request_method $duck_once { default 1; GET 0; HEAD 0; POST 0; PATCH 0; LOCK 0; }",
];
/** The timeout is long because connection pools expect their idle Redis connections to stay open. */
const STREAM_DEFAULTS: readonly string[] = ["proxy_connect_timeout 5s;", "proxy_timeout 1h;"];

function block(
  kind: "http" | "stream",
  { balancer, hasLegacySettings, hasLegacyProtocols, hasLegacyPrecedence }: BalancerView,
  upstreams: readonly Upstream[],
  frontends: readonly Frontend[],
): readonly string[] {
  const isInBlock = ({ protocol }: Upstream): boolean => (protocol === "tcp") === (kind === "stream");
  const included = upstreams.filter(isInBlock);
  if (included.length === 0) return [];
  const userDefaults = kind === "http" ? balancer.defaultsOptions : [];
  const maps = kind === "http" ? [...HTTP_MAPS, ...mapsOf(frontends)] : [];
  const userLines = httpBlockLines(userDefaults, hasLegacyPrecedence === true);
  return [
    "",
    `${kind} {`,
    ...indented([
      ...requiredLines(userDefaults, kind === "http" ? HTTP_DEFAULTS : STREAM_DEFAULTS, {
        hasLegacyProtocols,
      }),
      ...(kind === "http" && !hasLegacySettings ? serverNameSettings(frontends, userDefaults) : []),
      // nginx refuses map_hash_bucket_size and map_hash_max_size after the first map.
      ...(hasLegacySettings ? [...maps, ...userLines] : [...userLines, ...maps]),
      ...included.flatMap((upstream) => ["", ...upstreamBlock(upstream, balancer)]),
      ...frontends
        .filter(({ upstream }) => isInBlock(upstream))
        .flatMap((frontend) => ["", ...serverBlocks(frontend, frontends, userDefaults)]),
    ]),
    "}",
  ];
}
