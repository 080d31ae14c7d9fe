import { parseBind } from "../../../common/config/bind.js";
import type { Bind, BindAddress } from "../../../common/config/bind.js";
import { beside, indented } from "./lines.js";
import { FORWARDING_MAPS, passing } from "./passing.js";
import type { Passing } from "./passing.js";
import { upstreamTlsOf } from "./tls.js";
import type { Upstream } from "./upstream.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";

/*
 * The `server` blocks of a whole file: where nginx listens for a cluster, and how it passes on what comes. HAProxy's
 * behaviour is the measure, so that a configuration means the same with either.
 */

export type Frontend = Passing & { readonly binds: readonly Bind[] };

/** What a frontend's `bind` says; those that nginx cannot have are problems, in words. */
export function frontendsOf(
  view: BalancerView,
  upstreams: readonly Upstream[],
  warnings: string[],
): { readonly frontends: readonly Frontend[]; readonly problems: readonly string[] } {
  const { balancer, hasLegacySettings = false } = view;
  const found: Frontend[] = [];
  const problems: string[] = [];
  for (const upstream of upstreams) {
    const tls = upstreamTlsOf(view, upstream, warnings);
    const config = frontendOf(balancer, upstream.name);
    if (config === undefined) continue;
    const binds: Bind[] = [];
    for (const text of config.bind) {
      const reading = parseBind(text);
      if (reading.kind === "read") binds.push(reading.bind);
      else problems.push(`bind ${JSON.stringify(text)} of frontend "${upstream.name}" ${reading.problem}`);
    }
    found.push({ upstream, binds, options: config.options, tls, hasLegacySettings });
  }
  return { frontends: found, problems };
}

/** The variables that the `server` blocks use, for the `http` block. */
export function mapsOf(frontends: readonly Frontend[]): readonly string[] {
  const current = frontends.filter(
    ({ upstream, hasLegacySettings }) => upstream.protocol !== "tcp" && !hasLegacySettings,
  );
  return current.length === 0 ? [] : [...FORWARDING_MAPS, ...current.flatMap(({ tls }) => tls?.map ?? [])];
}

/** The blocks of one frontend: nginx has one certificate per block, and what needs none joins the first. */
export function serverBlocks(
  frontend: Frontend,
  all: readonly Frontend[],
  defaults: readonly string[],
): readonly string[] {
  const certificates = [...new Set(frontend.binds.flatMap((bind) => bind.tls?.certificate ?? []))];
  const [first] = certificates;
  return (certificates.length === 0 ? [undefined] : certificates).flatMap((certificate) => {
    const binds = frontend.binds.filter((bind) => (bind.tls?.certificate ?? first) === certificate);
    const tls =
      certificate === undefined
        ? []
        : [`ssl_certificate ${certificate};`, `ssl_certificate_key ${certificate};`];
    const { upstream, options } = frontend;
    const listen = binds.flatMap((bind) => listenLines(bind, upstream, all));
    return [
      "server {",
      ...indented([
        ...listen,
        ...beside(options, [...tls, ...clientAddress(binds, upstream)]),
        ...passing(frontend, defaults),
      ]),
      "}",
    ];
  });
}

function listenLines(bind: Bind, { protocol }: Upstream, all: readonly Frontend[]): readonly string[] {
  const hasHttp2 = protocol === "grpc" || (protocol === "http" && bind.hasHttp2);
  const words = [
    ...(bind.tls === null ? [] : ["ssl"]),
    ...(hasHttp2 ? ["http2"] : []),
    ...(bind.isBehindProxy ? ["proxy_protocol"] : []),
  ];
  return bind.endpoints.map((place) => `${["listen", ...placeWords(place, all), ...words].join(" ")};`);
}

function placeWords(place: BindAddress, all: readonly Frontend[]): readonly string[] {
  if (place.kind === "unix") return [`unix:${place.path}`];
  if (!place.host.includes(":")) return [`${place.host}:${place.port}`];
  const where = `[${place.host}]:${place.port}`;
  // `::` is every address to HAProxy, unless somebody has those of IPv4 already.
  const isAll = place.host === "::" && !place.isIpv6Only && !isTakenForIpv4(place.port, all);
  return isAll ? [where, "ipv6only=off"] : [where];
}

function isTakenForIpv4(port: number, all: readonly Frontend[]): boolean {
  const places = all.flatMap(({ binds }) => binds.flatMap((bind) => bind.endpoints));
  return places.some((place) => place.kind === "tcp" && place.port === port && !place.host.includes(":"));
}

/** The PROXY protocol tells the client's address, which counts from then on. */
function clientAddress(binds: readonly Bind[], { protocol }: Upstream): readonly string[] {
  if (!binds.some((bind) => bind.isBehindProxy)) return [];
  const trusted = ["set_real_ip_from 0.0.0.0/0;", "set_real_ip_from ::/0;", "set_real_ip_from unix:;"];
  return protocol === "tcp" ? trusted : [...trusted, "real_ip_header proxy_protocol;"];
}
