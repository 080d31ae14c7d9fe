import { EMBEDDED_SECRET } from "../../text/embedded-secret.js";
import type { JsonValue, KeyPath, PathSegment } from "../json.js";
import { isSecretPath } from "../problems/problem.js";
import { describeWithoutSecrets, SECRET_CONTAINERS } from "./masks.js";

/*
 * Keeps secrets out of error messages. The rules are broader than those for `config show`, because an invalid file can
 * have a secret anywhere, and hiding too much costs little: the message still has the line and column.
 */

/** `user:password@` or `//user@` in an address. */
const USER_INFO = /(:(?!\/\/)|\/\/)[^\s*]\S{0,200}@/;
/** Only this many characters are searched, because no message shows more of a value. */
const SEARCHED_LENGTH = 10_000;
/** A Redis or HAProxy `auth`, a private key, or the URL of a chat's webhook. */
const CREDENTIALS =
  /\b(auth|requirepass|masterauth|bearer|--pass\w{0,6})["', ]{1,4}[^\s"',]|(redis|valkey)-cli.{0,200} -a |PRIVATE KEY|hooks?[./]\S/i;
/** Keys whose values can be secrets, with common misspellings of "password". */
const SECRET_KEY =
  /\b(env|environment|headers?|metadata|cookie|auth|pw|pwd|pas{1,3}(w\w{0,4})?|url|key)\b["']?\s{0,20}[:=]|\burl\W{1,20}http|[_-]key["']?:|pas{1,3}w|sswo|secret|token|credential|passphrase/i;

/** Whether a text contains a secret, wherever it is written. */
export function containsSecret(text: string): boolean {
  const start = text.slice(0, SEARCHED_LENGTH);
  return (
    (start.includes("@") && USER_INFO.test(start)) || CREDENTIALS.test(start) || EMBEDDED_SECRET.test(start)
  );
}

/** Whether a message must not show the value at `path`. */
export function isHiddenValue(path: KeyPath, value: JsonValue | undefined): boolean {
  if (isSecretPath(path) || path.slice(2).some((segment) => SECRET_CONTAINERS.includes(String(segment))))
    return true;
  return typeof value === "string" && containsSecret(value);
}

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

/** Whether a line of the file may contain a secret, regardless of its context. */
export function looksSecret(line: string): boolean {
  const rest = line.replaceAll(/\burl["']?: {1,20}["']?\//g, "");
  return SECRET_KEY.test(rest) || containsSecret(rest) || isSecretPath([rest]);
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
