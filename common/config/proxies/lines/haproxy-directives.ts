/** Reads the user's HAProxy lines, for the renderer and for `config validate`. */
import { haproxyWords } from "../../../text/haproxy-quote.js";

export const HAPROXY_SECTIONS = new Set(
  (
    "global defaults frontend backend listen peers resolvers mailers userlist cache program http-errors " +
    "ring fcgi-app log-forward crt-store traces"
  ).split(" "),
);

/** The words of one line. */
export type Directive = readonly string[];

/** The directives that the lines add to a section. The lines may go on to open the user's own sections. */
export function sectionDirectives(lines: readonly string[], section = ""): readonly Directive[] {
  let directives: Directive[] = [];
  let current = section;
  for (const words of lines.map(haproxyWords)) {
    const [keyword] = words;
    if (keyword === undefined) continue;
    if (HAPROXY_SECTIONS.has(keyword)) current = keyword;
    else if (current === section) directives.push(words);
    // Each `defaults` section starts from HAProxy's own defaults.
    if (keyword === "defaults" && section === "defaults") directives = [];
  }
  return directives;
}

/** The lines with those of `.if` blocks blanked, because only HAProxy can evaluate their conditions. */
export function withoutConditionals(lines: readonly string[]): readonly string[] {
  let depth = 0;
  return lines.map((line) => {
    const [keyword] = haproxyWords(line);
    if (keyword === ".if") depth++;
    if (keyword === ".endif") depth--;
    return depth > 0 ? "" : line;
  });
}

const TWO_WORDS = new Set(["option", "timeout", "stats", "tcp-request"]);

/** What a directive sets, such as "balance" or "timeout client". `no option X` sets "option X". */
export function settingOf(words: Directive): string {
  const [keyword = "", name = ""] = words[0] === "no" || words[0] === "default" ? words.slice(1) : words;
  return TWO_WORDS.has(keyword) ? `${keyword} ${name}` : keyword;
}

/** A parameter of the `default-server` lines with the word after it, or its `no-` form. The last one counts. */
export function serverDefaultOf(directives: readonly Directive[], name: string): Directive | undefined {
  const words = directives.flatMap(([keyword, ...rest]) => (keyword === "default-server" ? rest : []));
  const at = words.findLastIndex((word) => word === name || word === `no-${name}`);
  return at < 0 ? undefined : words.slice(at, words[at] === name ? at + 2 : at + 1);
}
