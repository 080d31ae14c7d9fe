/* Carries the privilege settings of a hand-written file over. Without them, the workers would run as root. */
import { haproxyWords } from "../../../common/text/haproxy-quote.js";
import { markKept } from "../file/takeover.js";
import { HAPROXY_SECTIONS } from "../../../common/config/proxies/lines/haproxy-directives.js";

/** The setting that each keyword controls. */
const SETTINGS = new Map([
  ["user", "user"],
  ["uid", "user"],
  ["group", "group"],
  ["gid", "group"],
  ["chroot", "chroot"],
  ["setcap", "setcap"],
]);
const CONDITIONAL = /^\.(if|elif|else|endif)\b/;

/** The privilege lines of a file, with the conditionals and variables that they may depend on. */
export function privilegeLinesOf(text: string): readonly string[] {
  const lines: string[] = [];
  let [section, depth, needsContext] = ["", 0, false];
  for (const line of text.split("\n").map((each) => each.trim())) {
    const keyword = keywordOf(line);
    if (HAPROXY_SECTIONS.has(keyword)) section = keyword;
    depth += Number(keyword === ".if") - Number(keyword === ".endif");
    const isSetting = section === "global" && SETTINGS.has(keyword);
    needsContext ||= isSetting && (depth > 0 || haproxyWords(line).join().includes("$"));
    if (isSetting || CONDITIONAL.test(line) || /^(pre)?setenv\s/.test(line)) lines.push(line);
  }
  return needsContext ? lines : lines.filter((line) => SETTINGS.has(keywordOf(line)));
}

/** Adds the lines to `global`, except for the settings that the text has itself. */
export function withPrivileges(text: string, lines: readonly string[]): string {
  if (lines.length === 0) return text;
  const own = new Set(privilegeLinesOf(text).flatMap((line) => SETTINGS.get(keywordOf(line)) ?? []));
  const missing = lines.filter((line) => !own.has(SETTINGS.get(keywordOf(line)) ?? ""));
  return text.replace(/^global\n/m, (header) => header + markKept(missing, "  "));
}

function keywordOf(line: string): string {
  return line.split(/[\s#]/, 1)[0] ?? "";
}
