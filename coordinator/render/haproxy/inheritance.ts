/**
 * In HAProxy the narrower place wins: a frontend or backend over `defaults`, and a server line over `default-server`. So a
 * generated default is left out where it would hide one of the user's lines. Generated lines that a YAML key or a failover
 * needs stay, and `haproxy-line-warnings.ts` reports what they override.
 */
import {
  sectionDirectives,
  settingOf,
  withoutConditionals,
} from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { Directive } from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { BalancerView } from "../balancer-view.js";

/** The user's directives that generated frontends, backends and servers inherit. */
export function inheritedOf({ balancer, hasLegacyPrecedence }: BalancerView): readonly Directive[] {
  const { mode, globalOptions, defaultsOptions, backendOptions } = balancer;
  const certain = (lines: readonly string[], section?: string): readonly Directive[] =>
    sectionDirectives(withoutConditionals(lines), section);
  if (hasLegacyPrecedence || mode === "marker") return [];
  // A backend's `option forwardfor if-none` has no effect while the frontend has the plain option.
  const ofBackends = certain(backendOptions).filter((words) =>
    ["default-server", "option forwardfor"].includes(settingOf(words)),
  );
  if (mode === "include") return ofBackends;
  const skipsVerification = certain(globalOptions, "global").some(
    (words) => words.join(" ") === "ssl-server-verify none",
  );
  return [
    ...(skipsVerification ? [["default-server", "verify", "none"]] : []),
    ...certain(defaultsOptions, "defaults"),
    ...ofBackends,
  ];
}

/** The generated `lines` whose setting the user has not given another value. */
export function unlessInherited(
  inherited: readonly Directive[],
  lines: readonly string[],
): readonly string[] {
  return lines.filter((line) => {
    const setting = settingOf(line.split(" "));
    return (inherited.findLast((words) => settingOf(words) === setting)?.join(" ") ?? line) === line;
  });
}
