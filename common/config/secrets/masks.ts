import { createHmac } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { isAlias, isMap, isScalar, isSeq } from "yaml";
import type { Document, Scalar } from "yaml";

import { ClusterduckError } from "../../errors.js";
import { isExtensionKey } from "../yaml/preprocess.js";
import { CONFIG_LIMITS } from "../defaults.js";
import type { JsonObject, JsonValue, KeyPath } from "../json.js";
import { forEachNode, parseYaml } from "../yaml/document.js";
import { checkYamlLimits, tokensOf } from "../yaml/limits.js";
import { isMerge, keyName, rangeOf } from "../yaml/nodes.js";
import { mapValues } from "../../map-values.js";
import { COMMENT_SECRET, EMBEDDED_SECRET, isSecretKey } from "./patterns.js";

/*
 * Masks secrets in a configuration text, because viewers must not see its passwords. Each secret is replaced by a
 * placeholder that only the coordinators can resolve, so the masked text can be edited and applied.
 */

/** A placeholder is a plain word, so it is valid wherever YAML allows text, and editors do not change it. */
const MASK = /masked-secret-([0-9a-f]{16})/g;
/** A variable reference, optionally after a scheme such as `Bearer`, reveals nothing. A default value would. */
const VARIABLE_ONLY = /^\s*(?:[A-Za-z]+\s+)?\$\{\w+\}\s*$/;

/** Replaces secrets with placeholders. With the same `key`, a secret always gets the same placeholder. */
export function maskSecrets(text: string, key: string): string {
  const masked = secretsIn(parseYaml(text)).map((secret) => {
    const [start, end] = rangeOf(secret.node);
    return { start, end, text: maskOf(secret, key) };
  });
  return applyReplacements(text, [...masked, ...secretComments(text)]);
}

/**
 * Replaces placeholders with their secrets, each taken from the first of `texts` that contains it.
 * @throws ClusterduckError CONFIG_INVALID if a placeholder matches no secret.
 */
export function unmaskSecrets(text: string, texts: readonly string[], key: string): string {
  // Validation refuses a text that exceeds a limit.
  if (text.search(MASK) < 0 || checkYamlLimits(text) !== null) return text;
  const rest = [...texts];
  const known = new Map<string, Secret>();
  const findSecret = (mask: string): Secret | undefined => {
    // Parsing is slow and most texts are never needed, so they are parsed lazily.
    while (!known.has(mask) && rest.length > 0)
      for (const secret of secretsIn(parseYaml(rest.shift() ?? ""))) known.set(maskOf(secret, key), secret);
    return known.get(mask);
  };
  const found: Replacement[] = [];
  forEachNode(parseYaml(text).contents, null, (node) => {
    if (!isScalar(node) || typeof node.value !== "string") return;
    const [mask] = node.value.match(MASK) ?? [];
    if (mask === undefined) return;
    const secret = findSecret(node.value);
    if (secret === undefined) {
      throw new ClusterduckError(
        "CONFIG_INVALID",
        `Cannot use the configuration: ${mask} does not match a secret in any stored revision`,
        { hint: "replace it with the real secret, or start again from the output of: duckctl config show" },
      );
    }
    const [start, end] = rangeOf(node);
    found.push({ start, end, text: secret.type === "string" ? JSON.stringify(secret.text) : secret.text });
  });
  return applyReplacements(text, found);
}

/** Returns a copy of a model value with its secrets replaced by "(secret)", for messages and diffs. */
export function describeWithoutSecrets(value: JsonValue, path: KeyPath): JsonValue {
  if (value === null) return null;
  if (typeof value !== "object") {
    return isSecretKey(path) || EMBEDDED_SECRET.test(String(value)) ? "(secret)" : value;
  }
  if (Array.isArray(value))
    return value.map((item: JsonValue, index) => describeWithoutSecrets(item, [...path, index]));
  return mapValues(value as JsonObject, (item, name) => describeWithoutSecrets(item, [...path, name]));
}

/** Whether a part of the model contains a secret. */
export function hasSecrets(value: JsonValue): boolean {
  return !isDeepStrictEqual(describeWithoutSecrets(value, []), value);
}

/** Masks a line of a rendered file from its first secret on, because the end of a secret depends on the syntax. */
export function maskLine(line: string): string {
  const found = EMBEDDED_SECRET.exec(line);
  return found === null ? line : `${line.slice(0, found.index + found[0].length)}(secret)`;
}

/** The words of a rendered file that may be secrets, longest first. A proxy quotes them one by one in its errors. */
export function secretWordsOf(text: string): readonly string[] {
  const words = text.split("\n").flatMap((line) => {
    const found = EMBEDDED_SECRET.exec(line);
    if (found === null) return [];
    // The secret may follow a scheme such as `Bearer`, or a user name.
    const rest = line.slice(found.index + found[0].length);
    return rest.match(/[^\s"'\\:;@&]+/g)?.slice(0, 2) ?? [];
  });
  return [...new Set(words)]
    .filter((word) => word.length >= SECRET_WORD_LENGTH_MIN && !/^(bearer|basic)$/i.test(word))
    .sort((left, right) => right.length - left.length);
}

/** Masking a shorter word would garble the rest of a message. */
const SECRET_WORD_LENGTH_MIN = 5;

/** `text` is the scalar as it is written, so that `0123` and `123` are different secrets. */
type Secret = { readonly node: Scalar; readonly type: string; readonly text: string };

/** The scalars that hold a secret where they are written, or where an alias uses them. */
export function secretsIn(document: Document): readonly Secret[] {
  const found = new Map<Scalar, Secret>();
  let aliasedValues = 0;
  const walk = (node: unknown, path: KeyPath, aliasDepth: number): void => {
    // Only a document that is being refused exceeds these limits.
    if (aliasDepth > CONFIG_LIMITS.depth || path.length > CONFIG_LIMITS.depth) return;
    if (aliasDepth > 0 && ++aliasedValues > CONFIG_LIMITS.aliasedValues) return;
    if (isAlias(node)) walk(node.resolve(document), path, aliasDepth + 1);
    else if (isSeq(node)) node.items.forEach((item, index) => walk(item, [...path, index], aliasDepth));
    else if (isMap(node)) {
      for (const pair of node.items) {
        if (!isMerge(pair)) walk(pair.value, [...path, keyName(pair) ?? ""], aliasDepth);
        else
          for (const merged of isSeq(pair.value) ? pair.value.items : [pair.value])
            walk(merged, path, aliasDepth);
      }
    } else if (isScalar(node) && ["string", "number", "boolean"].includes(typeof node.value)) {
      const text = node.source ?? String(node.value);
      // Embedded secrets in an aliased value were already searched for at its anchor.
      if (isSecretScalar(text, path) || (aliasDepth === 0 && EMBEDDED_SECRET.test(text)))
        found.set(node, { node, type: typeof node.value, text });
    }
  };
  walk(document.contents, [], 0);
  return [...found.values()];
}

function isSecretScalar(text: string, path: KeyPath): boolean {
  // A receiver under an anchor that nothing uses yet.
  const isReceiver = isExtensionKey(String(path[0])) && path.at(-1) === "url" && text.startsWith("http");
  if (!isReceiver && !isSecretKey(path)) return false;
  // A TLS key is usually given as a path, which is not secret.
  const isPath = path.at(-2) === "tls" && path.at(-1) === "key" && !text.includes("-----BEGIN");
  return !isPath && text !== "" && !VARIABLE_ONLY.test(text);
}

type Replacement = { readonly start: number; readonly end: number; readonly text: string };

/** Secrets that were commented out must be hidden too. */
function secretComments(text: string): readonly Replacement[] {
  const found: Replacement[] = [];
  for (const { type, offset, source } of tokensOf(text)) {
    if (type === "comment" && COMMENT_SECRET.test(source))
      found.push({
        start: offset,
        end: offset + source.length,
        text: source.replace(COMMENT_SECRET, "$1(secret)"),
      });
  }
  return found;
}

export function applyReplacements(text: string, replacements: readonly Replacement[]): string {
  let result = "";
  let copiedUpTo = 0;
  for (const { start, end, text: inserted } of [...replacements].sort((a, b) => a.start - b.start)) {
    // A comment in the header of a block scalar is replaced with the scalar.
    if (start < copiedUpTo) continue;
    // A block scalar's range includes its final line break, which must be kept.
    result += `${text.slice(copiedUpTo, start)}${inserted}${text[end - 1] === "\n" ? "\n" : ""}`;
    copiedUpTo = end;
  }
  return result + text.slice(copiedUpTo);
}

/** An HMAC, so that a placeholder cannot be used to guess the password offline. */
function maskOf({ type, text }: Secret, key: string): string {
  const digest = createHmac("sha256", key).update(`masked ${type} ${text}`).digest("hex");
  return `masked-secret-${digest.slice(0, 16)}`;
}
