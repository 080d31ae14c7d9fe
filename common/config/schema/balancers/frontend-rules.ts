import { normalHost, normalRoute } from "../../proxies/route-table.js";
import type { frontendKeys } from "./frontend.js";
import type { InputOf } from "../keys.js";
import type { ReportKey } from "../place.js";

/** Validates the rules that involve several keys of a frontend. */
export function checkFrontend(value: InputOf<typeof frontendKeys>, report: ReportKey): void {
  const { routes, certificates = [], cluster } = value;
  if (routes === undefined) {
    if (certificates.length > 0)
      report(
        "certificates",
        'applies only to a frontend with routes: add routes, or use "ssl crt FILE" in bind',
      );
    return;
  }
  if (value.role !== undefined)
    report("role", "cannot be combined with routes, which are for HTTP: remove it");
  if (certificates.length > 0 && value.bind.some((text) => /\scrt(-list)?\s/.test(text)))
    report("bind", 'cannot have "crt" together with certificates: move the file to certificates');

  const firstByMatch = new Map<string, number>();
  for (const [index, each] of routes.entries()) {
    const { host, path } = normalRoute({
      host: each.host ?? "",
      path: each.path ?? "",
      cluster: each.cluster,
    });
    if (each.strip_prefix === true && path === "")
      report(
        ["routes", index, "strip_prefix"],
        "has no prefix to strip: give the route a path such as /api, or remove strip_prefix",
      );
    const match = `${host === "" ? "any host" : host} and ${path === "" ? "any path" : path}`;
    const first = firstByMatch.get(match);
    if (first !== undefined)
      report(
        ["routes", index],
        `conflicts with routes[${first}]: both match ${match}; remove one, or change its host or path`,
      );
    else if (host === "" && path === "" && cluster !== undefined)
      report(
        ["routes", index],
        `conflicts with the default cluster "${cluster}": both match ${match}; remove one`,
      );
    firstByMatch.set(match, first ?? index);
  }

  const [files, names] = [new Set<string>(), new Set<string>()];
  for (const [index, { file, hosts = [] }] of certificates.entries()) {
    if (files.has(file)) report(["certificates", index], `lists ${file} again: remove it`);
    files.add(file);
    // nginx cannot read the names from the files. Requiring them everywhere keeps a frontend valid for every proxy.
    if (certificates.length > 1 && hosts.length === 0)
      report(
        ["certificates", index],
        `needs hosts, because there are several certificates: use { file: ${file}, hosts: [NAME] } with the names in that certificate`,
      );
    for (const name of hosts.map(normalHost)) {
      if (names.has(name))
        report(["certificates", index, "hosts"], `lists ${name} again: give each host one certificate`);
      names.add(name);
    }
  }
}
