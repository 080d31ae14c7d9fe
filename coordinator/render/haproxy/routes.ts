import type { BalancerConfig } from "../../../common/config/model.js";
import { isTlsBind } from "../../../common/config/route-table.js";
import type { RouteRow, RoutedFrontend } from "../../../common/config/route-table.js";
import { regexLiteral } from "../text.js";
import { frontendSection, withHeaderRules } from "./sections.js";

/** A frontend with routes, and its backend for 404 responses if it has no default cluster. */
export function routedSections(
  { bind, options, routes, certificates }: RoutedFrontend,
  names: { readonly frontend: string; readonly notFound: string },
  balancer: BalancerConfig,
): readonly string[] {
  const fallback = routes.find(({ host, path }) => host === "" && path === "");
  const others = certificates.slice(1).map(({ file }) => ` crt ${file}`);
  return [
    ...frontendSection({ name: names.frontend, cluster: fallback?.cluster ?? names.notFound }, false, {
      bind: bind.map((text) => (isTlsBind(text) ? text + others.join("") : text)),
      options: [
        ...withHeaderRules({ bind, options }, balancer),
        ...routes.filter((row) => row !== fallback).map(useBackendLine),
      ],
    }),
    // A rule in the frontend would also refuse the requests that the user's own `use_backend` lines match.
    ...(fallback === undefined
      ? [`backend ${names.notFound}`, "  mode http", "  http-request deny deny_status 404", ""]
      : []),
  ];
}

function useBackendLine({ host, path, cluster }: RouteRow): string {
  const name = host.startsWith("*") ? `.+${regexLiteral(host.slice(1))}` : regexLiteral(host);
  const conditions = [
    ...(host === "" ? [] : [`{ req.fhdr(host) -i -m reg '^${name}\\.?(:[^:]*)?$' }`]),
    ...(path === "" ? [] : [`{ path -m reg '^${regexLiteral(path)}(/|$)' }`]),
  ];
  return `use_backend ${cluster} if ${conditions.join(" ")}`;
}
