/**
 * An nginx block inherits a setting only if it has no such directive itself, and headers and error pages count as one
 * setting each. These functions keep generated lines from hiding the user's lines of an outer block.
 */
import { directivesOf, outerDirectivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import {
  UNLESS_INCLUDED,
  allowsResending,
  directiveKey,
} from "../../../common/config/proxies/lines/nginx-overrides.js";
import { indented, isHeaderDirective, optionalLines } from "./lines.js";

type Levels = { readonly hasLegacyProtocols: boolean; readonly hasLegacyPrecedence: boolean };

/** The lines of `defaults` for the `http` block. Headers stay there only if the user's own servers need them. */
export function httpBlockLines(defaults: readonly string[], hasLegacyPrecedence: boolean): readonly string[] {
  const hasServers = !hasLegacyPrecedence && directivesOf(defaults, 0).some(([name]) => name === "server");
  return hasServers ? defaults : defaults.filter((line) => !isHeaderDirective(line));
}

/** The directives of `defaults` that a generated `server` block must repeat, unless the frontend's options replace them. */
export function repeatedLines(
  defaults: readonly string[],
  options: readonly string[],
  {
    hasLegacyPrecedence,
    hasErrorPages,
  }: { readonly hasLegacyPrecedence: boolean; readonly hasErrorPages: boolean },
): readonly string[] {
  if (hasLegacyPrecedence) return defaults.filter(isHeaderDirective);
  const replaced = new Set(directivesOf(options, 0).map(directiveKey));
  const isWanted = (text: string): boolean => !replaced.has(directiveKey(directivesOf([text])[0] ?? []));
  const outer = outerDirectivesOf(defaults);
  return defaults.flatMap((line, at) => {
    const texts = outer.filter(({ index }) => index === at).map(({ text }) => text);
    // All of a line that starts with a header is missing from the `http` block.
    if (isHeaderDirective(line))
      return texts.length > 0 && texts.every(isWanted) ? line : texts.filter(isWanted);
    return texts
      .filter((text) => isHeaderDirective(text) || (hasErrorPages && text.startsWith("error_page ")))
      .filter(isWanted);
  });
}

/** Each renders a named location. `pass` is the directives that pass its requests to the upstream. */
export type SpecialLocations = Readonly<
  Record<"tunnel" | "once" | "events", (name: string, pass: string) => readonly string[]>
>;

const TUNNEL_TIMEOUTS = ["proxy_read_timeout 1h;", "proxy_send_timeout 1h;"];

/** The locations for WebSockets, for methods that must not be sent twice, and for server-sent events. */
export function specialLocations(userLines: readonly string[], levels: Levels): SpecialLocations {
  const inherited = levels.hasLegacyPrecedence ? [] : directivesOf(userLines, 0);
  const timeouts = optionalLines(
    inherited.map((words) => words.join(" ")),
    TUNNEL_TIMEOUTS,
    levels,
  );
  const mayResend = allowsResending(inherited.findLast(([name]) => name === "proxy_next_upstream") ?? []);
  const block = (name: string, lines: readonly string[]): readonly string[] => [
    `location ${name} {`,
    ...indented(lines),
    "}",
  ];
  // The applier can turn a directive on or off only if it has its own line.
  const compact = (name: string, lines: readonly string[]): readonly string[] =>
    lines.some((line) => line.endsWith(UNLESS_INCLUDED))
      ? block(name, lines)
      : [`location ${name} { ${lines.join(" ")} }`];
  return {
    tunnel: (name, pass) => compact(name, [...timeouts, pass]),
    once: (name, pass) => compact(name, [...(mayResend ? [] : ["proxy_next_upstream off;"]), pass]),
    events: (name, pass) =>
      levels.hasLegacyProtocols
        ? []
        : block(name, [...optionalLines(userLines, ["proxy_read_timeout 1h;"], levels), pass]),
  };
}
