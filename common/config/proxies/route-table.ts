/** Defines what a frontend's routes mean. The renderers only translate the table that this module builds. */
import { compareText } from "../../text/compare-text.js";
import { haproxyQuote, haproxyWords } from "../../text/haproxy-quote.js";
import type { FrontendConfig, RouteConfig } from "../schema/balancers/frontend.js";

/** A route in normal form. A request takes the first row that matches both its host and its path. */
export type RouteRow = {
  /** In lower case, without a final dot. `*.example.com` matches names at any depth below it. Empty for any host. */
  readonly host: string;
  /** Whole segments without a final slash, compared with the path as the client sent it. Empty for any path. */
  readonly path: string;
  readonly cluster: string;
  /** `path` and one slash after it are replaced by "/". The rest of the request target stays as the client sent it. */
  readonly stripPrefix?: true;
};

export type RoutedFrontend = {
  readonly name: string;
  /** The binds with TLS name the first certificate. */
  readonly bind: readonly string[];
  readonly options: readonly string[];
  /** The default cluster, if there is one, is the last row. Without it, other requests get 404. */
  readonly routes: readonly RouteRow[];
  readonly certificates: NonNullable<FrontendConfig["certificates"]>;
};

type Binds = {
  readonly bind: readonly string[];
  readonly certificates?: readonly { readonly file: string }[] | undefined;
};
type WithFrontends = { readonly frontends: Readonly<Record<string, FrontendConfig>> };

/** The frontends that have routes, sorted by name. */
export function routedFrontendsOf({ frontends }: WithFrontends): readonly RoutedFrontend[] {
  return Object.entries(frontends)
    .filter(([, { routes }]) => routes !== undefined)
    .sort(([a], [b]) => compareText(a, b))
    .map(([name, frontend]) => ({
      name,
      bind: effectiveBindsOf(frontend),
      options: frontend.options,
      routes: routeTableOf(frontend),
      certificates: (frontend.certificates ?? []).map(({ file, hosts = [] }) => ({
        file,
        hosts: hosts.map(normalHost),
      })),
    }));
}

/** The clusters that the routes name, each once. */
export function routedClustersOf(balancer: WithFrontends): readonly string[] {
  return [
    ...new Set(routedFrontendsOf(balancer).flatMap(({ routes }) => routes.map(({ cluster }) => cluster))),
  ];
}

/** Whether every request has a cluster, so that the frontend never returns its own 404. */
export function hasDefaultCluster(frontend: FrontendConfig): boolean {
  return frontend.routes === undefined || routeTableOf(frontend).some(({ host, path }) => host + path === "");
}

/** Exact hosts come first, then wildcards from long to short, then any host. Within each, longer paths come first. */
function routeTableOf({ routes = [], cluster }: FrontendConfig): readonly RouteRow[] {
  const rank = ({ host }: RouteRow): number => (host === "" ? 2 : Number(host.startsWith("*")));
  return [...routes, ...(cluster === undefined ? [] : [{ cluster }])]
    .map(normalRoute)
    .flatMap((row) => {
      // Clients write percent-encoding in upper or lower case.
      const path = row.path.replaceAll(ENCODED_BYTE, (byte) => byte.toLowerCase());
      return path === row.path ? [row] : [row, { ...row, path }];
    })
    .sort(
      (a, b) =>
        rank(a) - rank(b) ||
        b.host.length - a.host.length ||
        compareText(a.host, b.host) ||
        b.path.length - a.path.length ||
        compareText(a.path, b.path),
    );
}

const ENCODED_BYTE = /%[0-9a-f]{2}/gi;

export function normalRoute({ host = "", path = "", ...rest }: RouteConfig): RouteRow {
  return {
    host: normalHost(host),
    path: path.replace(/\/$/, "").replaceAll(ENCODED_BYTE, (byte) => byte.toUpperCase()),
    ...rest,
  };
}

export function normalHost(host: string): string {
  return host.toLowerCase().replace(/\.$/, "");
}

/** Whether a row's host matches every request for `host`, which may itself be a wildcard or empty. */
export function coversHost({ host: pattern }: RouteRow, host: string): boolean {
  return pattern === "" || pattern === host || (pattern.startsWith("*") && host.endsWith(pattern.slice(1)));
}

/** A frontend's binds with its first certificate: on those that have `ssl`, or on all if none has. */
export function effectiveBindsOf({ bind, certificates = [] }: Binds): readonly string[] {
  const [first] = certificates;
  if (first === undefined) return bind;
  const marked = bind.some(isTlsBind) ? bind : bind.map((text) => `${text} ssl`);
  return marked.map((text) => (isTlsBind(text) ? `${text} crt ${haproxyQuote(first.file)}` : text));
}

export function isTlsBind(text: string): boolean {
  return /\sssl(\s|$)/.test(text);
}

/** The certificate files of a frontend, from `certificates` or from its binds. */
export function certificateFilesOf({ bind, certificates = [] }: Binds): readonly string[] {
  const words = bind.flatMap(haproxyWords);
  return [...certificates.map(({ file }) => file), ...words.filter((_, at) => words[at - 1] === "crt")];
}
