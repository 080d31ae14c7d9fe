import type { RenderedFile } from "../../../appliers/applier.js";
import type { BalancerConfig } from "../../../common/config/model.js";
import { assertNever } from "../../../common/errors.js";
import { generationOf } from "../../../common/model/generation.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";
import { renderErrorsOf } from "../problems.js";
import type { Rendering } from "../rendering.js";
import { arrangeBlocks, serverNameSettings, withoutUserNames, withSocketOptionsOnce } from "./collisions.js";
import { withLegacyComments } from "./comments.js";
import { beside, indented, isHeader } from "./lines.js";
import { frontendsOf, mapsOf, serverBlocks } from "./server-blocks.js";
import type { Frontend } from "./server-blocks.js";
import { upstreamBlock, upstreamOf } from "./upstream.js";
import type { Upstream } from "./upstream.js";
import { withZones } from "./zone.js";

/**
 * Renders a balancer's nginx configuration: sorted, so that equal state gives equal bytes. Every node is listed, also
 * those that get no traffic: an upstream without servers is refused, and the whole file with it.
 */
export function renderNginx(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const found = { routable: new Set<string>(), warnings: [] as string[] };
  const upstreams = clusters.map((cluster) => upstreamOf(view, cluster, found));
  const { frontends, problems } = frontendsOf(view, upstreams, found.warnings);
  const all = [...renderErrorsOf(view), ...problems, ...problemsOfNames(balancer, upstreams)];
  if (all.length > 0) return { kind: "refused", balancer: balancer.name, problems: all };

  const current = assemble(view, upstreams, frontends);
  const file = view.hasLegacyComments ? { ...current, text: withLegacyComments(current.text) } : current;
  const generation = generationOf(file.text);
  return { kind: "rendered", balancer: balancer.name, generation, files: [file], ...found };
}

function problemsOfNames({ mode }: BalancerConfig, upstreams: readonly Upstream[]): readonly string[] {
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
      return { role: "servers", text: upstreams.map(markerBlock).join("") };
    case "include": {
      const place = upstreams.some(({ protocol }) => protocol === "tcp") ? "stream" : "http";
      return config([
        `# Upstreams of clusterduck's balancer "${balancer.name}", for an "include" within ${place} { … }.`,
        EDITS,
        ...withZones(view, upstreams).flatMap((upstream) => ["", ...upstreamBlock(upstream, balancer)]),
      ]);
    }
    case "file":
      return config([
        `# nginx configuration of clusterduck's balancer "${balancer.name}".`,
        EDITS,
        ...mainLines(balancer, upstreams),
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
  return hasLegacySettings ? lines : withSocketOptionsOnce(withoutUserNames(lines, balancer));
}

const EDITS = "# Edits are overwritten: change clusterduck's configuration instead.";

function config(lines: readonly string[]): RenderedFile {
  return { role: "config", text: [...lines, ""].join("\n") };
}

function markerBlock({ name, servers }: Upstream): string {
  return [`#<servers ${name}>`, ...servers, "#</servers>", ""].join("\n");
}

/** Where Debian, Alpine and Fedora say which modules to load. A pattern that matches nothing is no mistake. */
const MODULES = ["/etc/nginx/modules-enabled", "/etc/nginx/modules", "/usr/share/nginx/modules"];

function mainLines(balancer: BalancerConfig, upstreams: readonly Upstream[]): readonly string[] {
  const { globalOptions } = balancer;
  const hasTcp = upstreams.some(({ protocol }) => protocol === "tcp");
  // Sessions that began before a reload stay with their node until their worker ends: a demoted Redis must not keep them.
  // Redis clients do not disconnect by themselves, so waiting for them only prolongs a failover.
  const isOnlyRedis = upstreams.every(({ name }) => frontendOf(balancer, name)?.role !== undefined);
  const patience = hasTcp ? (isOnlyRedis ? "100ms" : "1s") : "10s";
  return [
    ...(hasTcp ? MODULES.map((folder) => `include ${folder}/*.conf;`) : []),
    ...beside(globalOptions, [
      "worker_processes auto;",
      "worker_rlimit_nofile 16384;",
      `worker_shutdown_timeout ${patience};`,
      "error_log stderr;",
    ]),
    ...globalOptions,
    ...beside(globalOptions, ["events { worker_connections 4096; }"]),
  ];
}

/** As HAProxy does: bodies of any size pass as they come, and a connection that cannot be made is tried elsewhere. */
const HTTP: readonly string[] = [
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
/** An idle Redis connection is in use: its pool's owner expects it to be there. */
const STREAM: readonly string[] = ["proxy_connect_timeout 5s;", "proxy_timeout 1h;"];

function block(
  kind: "http" | "stream",
  { balancer, hasLegacySettings }: BalancerView,
  upstreams: readonly Upstream[],
  frontends: readonly Frontend[],
): readonly string[] {
  const isHere = ({ protocol }: Upstream): boolean => (protocol === "tcp") === (kind === "stream");
  const mine = upstreams.filter(isHere);
  if (mine.length === 0) return [];
  const theirs = kind === "http" ? balancer.defaultsOptions : [];
  const maps = kind === "http" ? [...HTTP_MAPS, ...mapsOf(frontends)] : [];
  const userLines = theirs.filter((line) => !isHeader(line));
  return [
    "",
    `${kind} {`,
    ...indented([
      ...beside(theirs, kind === "http" ? HTTP : STREAM),
      ...(kind === "http" && !hasLegacySettings ? serverNameSettings(frontends, theirs) : []),
      // nginx refuses map_hash_bucket_size and map_hash_max_size after the first map.
      ...(hasLegacySettings ? [...maps, ...userLines] : [...userLines, ...maps]),
      ...mine.flatMap((upstream) => ["", ...upstreamBlock(upstream, balancer)]),
      ...frontends
        .filter(({ upstream }) => isHere(upstream))
        .flatMap((frontend) => ["", ...serverBlocks(frontend, frontends, theirs)]),
    ]),
    "}",
  ];
}
