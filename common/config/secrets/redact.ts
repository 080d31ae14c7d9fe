import type { JsonValue, KeyPath, PathSegment } from "../json.js";
import { describeWithoutSecrets } from "./masks.js";
import { containsSecret, looksSecret } from "./patterns.js";

/*
 * Keeps secrets out of error messages. The rules are broader than those for `config show`, because an invalid file can
 * have a secret anywhere, and hiding too much costs little: the message still has the line and column.
 */

/** Mappings under these keys usually have a secret, which can be under a misspelt key. */
const SECRET_PARENTS: ReadonlySet<PathSegment> = new Set(["notifications", "triggers", "health_checks"]);

/** A value for a message, with the secrets in a list or mapping replaced. */
export function redactValue(value: JsonValue, path: KeyPath): JsonValue {
  const described = describeWithoutSecrets(value, path);
  if (typeof value !== "object" || value === null) return described;
  const isHidden =
    path.some((segment) => SECRET_PARENTS.has(segment)) || looksSecret(JSON.stringify(described));
  return isHidden ? "(hidden)" : described;
}

/** How far back the parents of a line are searched, in characters. */
const CONTEXT_LENGTH = 64 * 1024;

/**
 * Whether the line from `start` to `end` can belong to a secret. The line may be indented wrongly or continue a value,
 * so the previous line and its parents count as well as its own. So does a secret's key that is commented out.
 */
export function isInSecretContext(text: string, start: number, end: number): boolean {
  const indentOf = (line: string): number => line.search(/[^ -]|$/);
  const before = text.slice(Math.max(0, start - CONTEXT_LENGTH), start).split("\n");
  if (looksSecret(before.at(-2) ?? "")) return true;
  const lines = [text.slice(start, end), ...before.filter((line) => !/^\s*(#|$)/.test(line)).reverse()];
  let indent = Infinity;
  for (const [index, line] of lines.entries()) {
    if (index > 1 && indentOf(line) >= indent) continue;
    // An anchor can be used for a secret elsewhere, and a command can have one as an argument.
    if (looksSecret(line) || /(^|\s)&\S|^x-|\b(commands?|body|send|options):/.test(line)) return true;
    if (index > 0) indent = indentOf(line);
  }
  // No top-level key was within the searched range, so the parents are unknown.
  return start > CONTEXT_LENGTH && indent > 0;
}

/** Replaces the quoted parts of a message that contain a secret or one of the `known` values. */
export function redactMessage(message: string, known: ReadonlySet<string>): string {
  return message.replaceAll(/"(?:[^"\\]|\\.){0,5000}(?:"|$)/g, (quoted) => {
    const isKnown = [...known].some((value) =>
      quoted.includes(JSON.stringify(value).slice(1, -1).slice(0, 40)),
    );
    return isKnown || containsSecret(quoted) ? "(hidden)" : quoted;
  });
}
