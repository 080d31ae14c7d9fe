import { withAlpn } from "../../../common/config/proxies/alpn.js";
import { sectionDirectives } from "../../../common/config/proxies/lines/haproxy-directives.js";
import { haproxyQuote } from "../../../common/text/haproxy-quote.js";
import { isTlsBind } from "../../../common/config/proxies/route-table.js";
import type { RouteRow, RoutedFrontend } from "../../../common/config/proxies/route-table.js";
import type { BalancerView } from "../balancer-view.js";
import { regexLiteral } from "../text.js";
import { copyRules } from "./checked-copy.js";
import { inheritedOf } from "./inheritance.js";
import { frontendSection, withHeaderRules, withRulesFirst } from "./sections.js";

/** The ID of the route that a request took. */
const ROUTE = "txn.duck_route";
/** The path and query as the client sent them. */
const TARGET = "txn.duck_target";

/** A frontend with routes, and its backend for 404 responses if it has no default cluster. */
export function routedSections(
  frontend: RoutedFrontend,
  index: number,
  names: { readonly frontend: string; readonly notFound: string },
  view: BalancerView,
): readonly string[] {
  const { balancer, hasLegacyProtocols, hasLegacyPrecedence } = view;
  const { options, routes, certificates } = frontend;
  const bind = hasLegacyProtocols ? frontend.bind : frontend.bind.map((text) => withAlpn(text, "http"));
  const fallback = routes.find(({ host, path }) => host === "" && path === "");
  const hasOwnDefault = [...inheritedOf(view), ...sectionDirectives(hasLegacyPrecedence ? [] : options)].some(
    ([keyword]) => keyword === "default_backend",
  );
  const cluster = fallback?.cluster ?? (hasOwnDefault ? null : names.notFound);
  const others = certificates.slice(1).map(({ file }) => ` crt ${haproxyQuote(file)}`);
  const rows = routes.filter((row) => row !== fallback);
  const strips = rows.some(({ stripPrefix }) => stripPrefix);
  // `use_backend` runs after all `http-request` rules, so the route is chosen before the user's can rewrite the request.
  const choosesFirst =
    strips || (!hasLegacyProtocols && options.some((line) => /^\s*http-request\s/.test(line)));
  const choice = [
    ...(strips ? [`http-request set-var(${TARGET}) pathq`] : []),
    ...rows.map(
      (row, at) =>
        `http-request set-var(${ROUTE}) str(${index}.${at}) if !{ var(${ROUTE}) -m found } ${conditionOf(row)}`,
    ),
  ];
  return [
    ...frontendSection(view, { name: names.frontend, cluster }, false, {
      bind: bind.map((text) => (isTlsBind(text) ? text + others.join("") : text)),
      options: [
        ...withRulesFirst(withHeaderRules({ bind, options }, balancer), choosesFirst ? choice : []),
        ...rows.flatMap((row, at) => {
          const condition = choosesFirst ? tookRoute(index, at) : conditionOf(row);
          return [...copyRules(view, row.cluster, condition), `use_backend ${row.cluster} if ${condition}`];
        }),
      ],
    }),
    // A rule in the frontend would also refuse the requests that the user's own `use_backend` lines match.
    ...(cluster === names.notFound
      ? [`backend ${names.notFound}`, "  mode http", "  http-request deny deny_status 404", ""]
      : []),
  ];
}

/** The rules of a cluster's backend that strip prefixes. In a frontend, they would also shorten the user's redirects. */
export function stripRules(frontends: readonly RoutedFrontend[], backend: string): readonly string[] {
  return frontends.flatMap(({ routes }, index) =>
    routes.flatMap(({ path, cluster, stripPrefix }, at) =>
      stripPrefix && cluster === backend
        ? `http-request set-pathq /%[var(${TARGET}),bytes(${path.length}),regsub(^/,)] if ${tookRoute(index, at)}`
        : [],
    ),
  );
}

function tookRoute(frontend: number, row: number): string {
  return `{ var(${ROUTE}) -m str ${frontend}.${row} }`;
}

function conditionOf({ host, path }: RouteRow): string {
  const name = host.startsWith("*") ? `.+${regexLiteral(host.slice(1))}` : regexLiteral(host);
  const conditions = [
    ...(host === "" ? [] : [`{ req.fhdr(host) -i -m reg '^${name}\\.?(:[^:]*)?$' }`]),
    ...(path === "" ? [] : [`{ path -m reg '^${regexLiteral(path)}(/|$)' }`]),
  ];
  return conditions.join(" ");
}
