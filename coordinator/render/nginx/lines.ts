import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import {
  UNLESS_INCLUDED,
  directiveKey,
  hasInclude,
  overridesOf,
} from "../../../common/config/proxies/lines/nginx-overrides.js";

/** Returns the `defaults` that the user's lines do not set, because nginx rejects most duplicate directives. */
export function unlessSet(userLines: readonly string[], defaults: readonly string[]): readonly string[] {
  const taken = new Set(userLines.map(directiveOf));
  return defaults.filter((line) => !taken.has(directiveOf(line)));
}

/**
 * Whether the user's lines may contain a directive, anywhere in a line or in a file that they include. Repeating it
 * would make nginx reject the file, or override the user's value.
 */
export function mayContain(userLines: readonly string[], directive: RegExp): boolean {
  return mentions(userLines, directive) || hasInclude(userLines);
}

function mentions(userLines: readonly string[], directive: RegExp): boolean {
  return userLines.some((line) => !/^\s*#/.test(line) && directive.test(line));
}

/**
 * The optional `lines` that the user's lines do not override. If those include a file, the result is commented out until
 * the applier has read that file. It stays so with an older agent.
 */
export function optionalLines(
  userLines: readonly string[],
  lines: readonly string[],
  { hasLegacyProtocols }: { readonly hasLegacyProtocols: boolean },
  overrides = overridesOf,
): readonly string[] {
  const wanted = lines.filter((line) => !mentions(userLines, overrides(line)));
  if (!hasInclude(userLines)) return wanted;
  return hasLegacyProtocols ? [] : wanted.map((line) => `# ${line}${UNLESS_INCLUDED}`);
}

/** The required `lines` that the user's lines for the same block do not set. The applier does the same for included files. */
export function requiredLines(
  userLines: readonly string[],
  lines: readonly string[],
  { hasLegacyProtocols }: { readonly hasLegacyProtocols: boolean | undefined },
): readonly string[] {
  if (hasLegacyProtocols) return unlessSet(userLines, lines);
  const taken = new Set(directivesOf([userLines.join("\n")], 0).map(directiveKey));
  const mark = hasInclude(userLines) ? UNLESS_INCLUDED : "";
  return lines.filter((line) => !taken.has(directiveOf(line))).map((line) => line + mark);
}

function directiveOf(line: string): string {
  return directiveKey(line.trim().split(/[\s;]+/, 2));
}

export function isHeaderDirective(line: string): boolean {
  return /^\s*(proxy|grpc)_set_header\s/.test(line);
}

export function indented(lines: readonly string[]): readonly string[] {
  return lines.map((line) => (line === "" ? "" : `  ${line}`));
}
