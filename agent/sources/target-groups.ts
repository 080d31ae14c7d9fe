/** Reads the syntax of a `file_sd` file as Prometheus does. Pure. Source: discovery/file and discovery/targetgroup. */
import { parseDocument } from "yaml";
import * as z from "zod";
import { ClusterduckError, tryOr } from "../../common/errors.js";
import type { LabelValues } from "../../common/config/labels.js";

type TargetGroup = { readonly targets: readonly string[]; readonly labels: LabelValues };

/** Bounds the work of one file, in which YAML aliases can repeat a long list many times. */
const ENTRIES_MAX = 200_000;
const ALIASES_MAX = 10_000;
/** Deeper than the blocks of a target group. */
const FLOW_INDENT = " ".repeat(32);

const scalar = z
  .union([z.string(), z.number(), z.boolean(), z.null()], "expected a text")
  .transform((value) => String(value ?? ""));
const targetGroup = z.strictObject({
  targets: z.array(scalar).nullish(),
  labels: z.record(z.string(), scalar).nullish(),
});

export function isJsonPath(path: string): boolean {
  return /\.json$/i.test(path);
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, which PowerShell writes. */
export function decodeTargetFile(bytes: Buffer): string {
  const mark = bytes.toString("hex", 0, 2);
  return new TextDecoder(mark === "fffe" ? "utf-16le" : mark === "feff" ? "utf-16be" : "utf-8").decode(bytes);
}

/** The parsers' own messages are not passed on, because they quote the file. @throws ClusterduckError INVALID_ARGUMENT */
export function parseTargetGroups(text: string, path: string): readonly TargetGroup[] {
  const groups = (isJsonPath(path) ? parseJson(text) : parseYaml(text)) ?? [];
  if (!Array.isArray(groups)) throw invalidTargetFile("it is not a list of target groups");
  let entries = 0;
  return groups.map((group: unknown, at) => {
    const parsed = targetGroup.safeParse(isJsonPath(path) ? withLowerCaseKeys(group) : group);
    if (!parsed.success) {
      const [issue] = parsed.error.issues;
      const place = [`group ${at + 1}`, ...(issue?.path.slice(0, 1).map(String) ?? [])].join(", ");
      throw invalidTargetFile(`${place}: ${issue?.message}`);
    }
    const targets = parsed.data.targets ?? [];
    const labels = parsed.data.labels ?? {};
    entries += targets.length + Object.keys(labels).length;
    if (entries > ENTRIES_MAX)
      throw invalidTargetFile(`it has more than ${ENTRIES_MAX} targets and labels`, SPLIT_HINT);
    return { targets, labels };
  });
}

function parseJson(text: string): unknown {
  const value = tryOr((): unknown => JSON.parse(text), undefined);
  if (value === undefined)
    throw invalidTargetFile(text.trim() === "" ? "it is empty" : "it is not valid JSON");
  return value;
}

/** Go matches the names of JSON fields in any case. */
function withLowerCaseKeys(group: unknown): unknown {
  if (typeof group !== "object" || group === null || Array.isArray(group)) return group;
  return Object.fromEntries(Object.entries(group).map(([key, value]) => [key.toLowerCase(), value]));
}

/** Only the first document counts. Scalars other than null keep their spelling. */
function parseYaml(text: string): unknown {
  const read = (source: string) =>
    parseDocument(source, { schema: "failsafe", customTags: ["null"], merge: true, logLevel: "silent" });
  const lines = text.replaceAll(/\r\n?/g, "\n");
  const strict = read(lines);
  const document = strict.errors.length === 0 ? strict : read(toStrictYaml(lines));
  const [error] = document.errors;
  if (error !== undefined) throw invalidTargetFile(`it is not valid YAML (line ${error.linePos?.[0].line})`);
  try {
    return document.toJS({ maxAliasCount: ALIASES_MAX });
  } catch {
    throw invalidTargetFile("it has an invalid YAML alias, or too many aliases");
  }
}

/**
 * Rewrites what Prometheus's parser accepts and YAML 1.2 does not: unindented lines within brackets or quotes, a comment
 * without a space before it, the escape `\'`, and a lone `-` as a value within brackets.
 */
function toStrictYaml(text: string): string {
  let depth = 0;
  return text.replaceAll(
    /(?<!\S)#.*|(?<![^\s[{,:])(?:"(?:[^"\\]|\\[^])*"|'(?:[^']|'')*')(#.*)?|(?<=[[\]{},])#.*|(?<=: )-(?=[,\]}])|[[\]{}\n]/g,
    (token, comment: string | undefined, at: number) => {
      if (token === "[" || token === "{") depth++;
      if (token === "]" || token === "}") depth = Math.max(0, depth - 1);
      if (token.startsWith("#"))
        return depth > 0 || text[at - 1] === "]" || text[at - 1] === "}" ? "" : token;
      if (token === "-") return depth === 0 ? token : '"-"';
      if (token === "\n" && depth === 0) return token;
      const code = token.slice(0, token.length - (comment?.length ?? 0)).replaceAll("\n", `\n${FLOW_INDENT}`);
      return code.startsWith('"') ? code.replaceAll(/(\\\\)|\\(?=')/g, "$1") : code;
    },
  );
}

export const SPLIT_HINT = "Split it, and set path to a pattern with *";

export function invalidTargetFile(
  problem: string,
  hint = 'Write a list such as [{"targets": ["10.0.0.1:80"]}], or [] for no nodes',
): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", problem, { hint });
}
