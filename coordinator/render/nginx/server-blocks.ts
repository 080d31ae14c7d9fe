import { sharedAlpnOf } from "../../../common/config/proxies/alpn.js";
import { nginxQuote } from "../../../common/text/nginx-quote.js";
import { parseBind } from "../../../common/config/proxies/bind.js";
import type { Bind, BindAddress } from "../../../common/config/proxies/bind.js";
import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import { routedFrontendsOf } from "../../../common/config/proxies/route-table.js";
import { unlessSet, indented, optionalLines } from "./lines.js";
import { FORWARDING_MAPS, proxyPassLines } from "./proxy-pass.js";
import type { ProxyPass } from "./proxy-pass.js";
import { LEGACY_VARIANT_MAP, VARIANT_MAP, routeMap, sniNamesLine } from "./routes.js";
import { upstreamTlsOf } from "./tls.js";
import type { Upstream } from "./upstream.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";

/* The `server` blocks of an nginx main file. They mimic HAProxy, so that settings mean the same for both. */

export type Frontend = ProxyPass & {
  readonly binds: readonly Bind[];
  /** The protocols to negotiate on the TLS binds in TCP mode. */
  readonly alpn?: readonly string[];
};

/** Builds the frontends, and returns an error for each `bind` that nginx does not support. */
export function frontendsOf(
  view: BalancerView,
  upstreams: readonly Upstream[],
  warnings: string[],
): { readonly frontends: readonly Frontend[]; readonly problems: readonly string[] } {
  const {
    balancer,
    hasLegacySettings = false,
    hasLegacyProtocols = false,
    hasLegacyPrecedence = false,
  } = view;
  const levels = { hasLegacySettings, hasLegacyProtocols, hasLegacyPrecedence };
  const types = new Map(view.clusters.map(({ name, type }) => [name, type]));
  const frontends: Frontend[] = [];
  const problems: string[] = [];
  const bindsOf = (name: string, texts: readonly string[]): readonly Bind[] =>
    texts.flatMap((text) => {
      const parsed = parseBind(text);
      if (parsed.kind === "parsed") return [parsed.bind];
      problems.push(`bind ${JSON.stringify(text)} of frontend "${name}" ${parsed.problem}`);
      return [];
    });
  const all = upstreams.map((upstream) => ({
    cluster: upstream.name,
    upstream,
    tls: upstreamTlsOf(view, upstream, warnings),
  }));
  for (const { cluster, upstream, tls } of all) {
    const config = frontendOf(balancer, cluster);
    if (config !== undefined)
      frontends.push({
        upstream,
        binds: bindsOf(cluster, config.bind),
        options: config.options,
        tls,
        ...levels,
        ...(upstream.protocol === "tcp" && {
          alpn: sharedAlpnOf(config.bind, types.get(cluster) ?? "tcp") ?? [],
        }),
      });
  }
  for (const [index, { name, bind, options, routes, certificates }] of routedFrontendsOf(
    balancer,
  ).entries()) {
    const targets = all.filter(({ cluster }) => routes.some((row) => row.cluster === cluster));
    const upstream = targets[0]?.upstream;
    // Missing clusters are reported by `renderErrorsOf`.
    if (upstream === undefined) continue;
    const routing = { variable: `$duck_route_${index}`, routes, certificates, targets };
    frontends.push({ upstream, binds: bindsOf(name, bind), options, tls: null, ...levels, routing });
  }
  return { frontends, problems };
}

/** The variables that the `server` blocks use, for the `http` block. */
export function mapsOf(frontends: readonly Frontend[]): readonly string[] {
  const current = frontends.filter(
    ({ upstream, hasLegacySettings }) => upstream.protocol !== "tcp" && !hasLegacySettings,
  );
  if (current.length === 0) return [];
  const routings = current.flatMap(({ routing }) => routing ?? []);
  // A cluster in several frontends defines its variable once.
  const upstreamTls = new Set(
    [...current, ...routings.flatMap(({ targets }) => targets)].map(({ tls }) => tls),
  );
  const variants = current.some(({ hasLegacyProtocols }) => hasLegacyProtocols)
    ? LEGACY_VARIANT_MAP
    : VARIANT_MAP;
  return [
    ...FORWARDING_MAPS,
    ...[...upstreamTls].flatMap((tls) => tls?.map ?? []),
    ...(routings.length === 0 ? [] : [variants, ...routings.flatMap(routeMap)]),
  ];
}

/** One `server` block per certificate, as nginx requires. Binds without TLS go into the first block. */
export function serverBlocks(
  frontend: Frontend,
  all: readonly Frontend[],
  defaults: readonly string[],
): readonly string[] {
  return serversOf(frontend).flatMap(({ certificate, binds, names }) => {
    const tls =
      certificate === undefined
        ? []
        : [`ssl_certificate ${nginxQuote(certificate)};`, `ssl_certificate_key ${nginxQuote(certificate)};`];
    const { upstream, options } = frontend;
    const listen = binds.flatMap((bind) => listenLines(bind, upstream, all));
    return [
      "server {",
      ...indented([
        ...listen,
        ...names,
        ...unlessSet(options, [
          ...tls,
          ...realIpLines(binds, upstream, frontend.hasLegacyPrecedence ? [] : defaults),
        ]),
        ...(certificate === undefined ? [] : negotiationLines(frontend, defaults)),
        ...proxyPassLines(frontend, defaults),
      ]),
      "}",
    ];
  });
}

function negotiationLines(frontend: Frontend, defaults: readonly string[]): readonly string[] {
  const { alpn = [], options, hasLegacyProtocols } = frontend;
  if (hasLegacyProtocols) return [];
  // Before 1.23.4, nginx does not accept TLS 1.3 by default.
  const lines = [
    "ssl_protocols TLSv1.2 TLSv1.3;",
    ...(alpn.length === 0 ? [] : [`ssl_alpn ${alpn.join(" ")};`]),
  ];
  return optionalLines([...defaults, ...options], lines, frontend);
}

type Server = {
  readonly certificate: string | undefined;
  readonly binds: readonly Bind[];
  readonly names: readonly string[];
};

function serversOf({ binds, routing }: Frontend): readonly Server[] {
  // Every block has all routes, so a request's Host may differ from its connection's SNI.
  if (routing !== undefined && routing.certificates.length > 1)
    return routing.certificates.map(({ file, hosts = [] }, index) => ({
      certificate: file,
      binds: binds.filter(({ tls }) => tls !== null || index === 0),
      names: [sniNamesLine(hosts, index)],
    }));
  const certificates = [...new Set(binds.flatMap((bind) => bind.tls?.certificate ?? []))];
  const [first] = certificates;
  return (certificates.length === 0 ? [undefined] : certificates).map((certificate) => ({
    certificate,
    binds: binds.filter((bind) => (bind.tls?.certificate ?? first) === certificate),
    names: [],
  }));
}

function listenLines(bind: Bind, { protocol }: Upstream, all: readonly Frontend[]): readonly string[] {
  const hasHttp2 = protocol === "grpc" || (protocol === "http" && bind.hasHttp2);
  const flags = [
    ...(bind.tls === null ? [] : ["ssl"]),
    ...(hasHttp2 ? ["http2"] : []),
    ...(bind.isBehindProxy ? ["proxy_protocol"] : []),
  ];
  return bind.endpoints.map((address) => `${["listen", ...addressArgs(address, all), ...flags].join(" ")};`);
}

function addressArgs(address: BindAddress, all: readonly Frontend[]): readonly string[] {
  if (address.kind === "unix") return [`unix:${address.path}`];
  if (!address.host.includes(":")) return [`${address.host}:${address.port}`];
  const where = `[${address.host}]:${address.port}`;
  // In HAProxy `::` also accepts IPv4. Do the same, unless another bind has this port for IPv4.
  const isDualStack = address.host === "::" && !address.isIpv6Only && !isTakenForIpv4(address.port, all);
  return isDualStack ? [where, "ipv6only=off"] : [where];
}

function isTakenForIpv4(port: number, all: readonly Frontend[]): boolean {
  const addresses = all.flatMap(({ binds }) => binds.flatMap((bind) => bind.endpoints));
  return addresses.some(
    (address) => address.kind === "tcp" && address.port === port && !address.host.includes(":"),
  );
}

/** Uses the address from the PROXY protocol header as the client's address. */
function realIpLines(
  binds: readonly Bind[],
  { protocol }: Upstream,
  defaults: readonly string[],
): readonly string[] {
  if (!binds.some((bind) => bind.isBehindProxy)) return [];
  const inherited = directivesOf(defaults, 0);
  // With another header, the user's list names the proxies that send that header.
  const hasOwnList =
    inherited.some(([name]) => name === "set_real_ip_from") &&
    inherited.every(([name, value]) => name !== "real_ip_header" || value === "proxy_protocol");
  const trusted = hasOwnList
    ? []
    : ["set_real_ip_from 0.0.0.0/0;", "set_real_ip_from ::/0;", "set_real_ip_from unix:;"];
  return protocol === "tcp" ? trusted : [...trusted, "real_ip_header proxy_protocol;"];
}
