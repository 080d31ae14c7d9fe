/** Gives the user's included files precedence over generated lines. Only the proxy's host can read those files. */
import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import {
  UNLESS_INCLUDED,
  directiveKey,
  overridesOf,
} from "../../../common/config/proxies/lines/nginx-overrides.js";
import { includedDirectives } from "./included-files.js";

/** Parsed back from files on disk, so the text must not change. */
const TOGGLED = ", adjusted for this host";

/** What a block includes. Null if a file is unreadable: the lines then stay as they were rendered. */
type Included = {
  /** The keys of the included directives that are directly in the block. */
  readonly keys: ReadonlySet<string>;
  /** Also has the directives that the block inherits, and those of its locations. */
  readonly text: string;
} | null;

/** Comments out the marked lines that an included file overrides, and enables the others. */
export function applyIncludeOverrides(text: string, folder: string): string {
  if (!text.includes(UNLESS_INCLUDED)) return text;
  const lines = text.split("\n");
  const read = (start: number, end: string, depthMax: number, inherited: string): Included => {
    const body = lines.slice(start + 1, lines.indexOf(end, start));
    const own = includedDirectives(body, folder, 0);
    const all = depthMax === 0 ? own : includedDirectives(body, folder, depthMax);
    if (own === null || all === null) return null;
    return {
      keys: new Set(own.map(directiveKey)),
      text: inherited + all.map((words) => `${words.join(" ")};\n`).join(""),
    };
  };
  let outer: Included = null;
  let current: Included = null;
  return lines
    .map((line, at) => {
      if (line === "http {" || line === "stream {") current = outer = read(at, "}", 0, "");
      if (line === "  server {") current = outer && read(at, "  }", Infinity, outer.text);
      return line.endsWith(UNLESS_INCLUDED) && needsToggle(line.trim(), current)
        ? toggled(line) + TOGGLED
        : line;
    })
    .join("\n");
}

export function revertIncludeOverrides(text: string): string {
  return text
    .split("\n")
    .map((line) =>
      line.endsWith(UNLESS_INCLUDED + TOGGLED) ? toggled(line.slice(0, -TOGGLED.length)) : line,
    )
    .join("\n");
}

function needsToggle(line: string, included: Included): boolean {
  if (included === null) return false;
  const directive = line.replace(/^# /, "");
  const key = directiveKey(directivesOf([directive])[0] ?? []);
  if (directive === line) return included.keys.has(key);
  // A block that sets any header inherits none.
  return key.includes("_set_header") ? !included.keys.has(key) : !overridesOf(directive).test(included.text);
}

function toggled(line: string): string {
  return line.replace(/^( *)(# )?/, (_, indent: string, comment?: string) =>
    comment ? indent : `${indent}# `,
  );
}
