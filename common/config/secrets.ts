import { createHmac } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { isAlias, isMap, isScalar, isSeq } from "yaml";
import type { Document, Scalar } from "yaml";

import { ClusterduckError } from "../errors.js";
import { isExtensionKey } from "./preprocess.js";
import { CONFIG_LIMITS } from "./defaults.js";
import type { JsonValue } from "./model.js";
import { isSecretPath } from "./problem.js";
import type { PathSegment } from "./problem.js";
import { forEachNode, parseYaml } from "./yaml-document.js";
import { findExcess, tokensOf } from "./yaml-limits.js";
import { isMerge, keyName, rangeOf } from "./yaml-nodes.js";

/*
 * A configuration is shown to more people than may know its passwords. In its text each secret is replaced by a word
 * that only the tier can turn back, so that what was shown can be edited and applied.
 */

/** Whole words that an editor leaves alone, wherever a text may stand. */
const MASK = /masked-secret-([0-9a-f]{16})/g;
/** A variable tells nothing, with the scheme of a header before it or not. One with a default does. */
const HARMLESS = /^\s*(?:[A-Za-z]+\s+)?\$\{\w+\}\s*$/;
const IN_COMMENT =
  /((?:pass(?:word|wd|phrase)?|secret|token|credential|authorization|api_?key|key)\w{0,100}["']?\s*[:=]\s*|https:\/\/(?:hooks\.slack|[\w.-]+\.(?:logic\.azure|webhook\.office|powerplatform))\.com[:\d]*\/)\S.*/i;

/** The text without its secrets. `key` is the tier's own; the same secret always gets the same word. */
export function maskSecrets(text: string, key: string): string {
  const masked = secretsIn(parseYaml(text)).map((secret) => {
    const [start, end] = rangeOf(secret.node);
    return { start, end, word: maskOf(secret, key) };
  });
  return replace(text, [...masked, ...secretComments(text)]);
}

/**
 * The text with secrets in the place of their words: those of the first of the known texts that has them.
 * @throws ClusterduckError CONFIG_INVALID for a word that stands for none.
 */
export function unmaskSecrets(text: string, texts: readonly string[], key: string): string {
  // Validation refuses a text that exceeds a limit.
  if (text.search(MASK) < 0 || findExcess(text) !== null) return text;
  const rest = [...texts];
  const known = new Map<string, Secret>();
  const secretOf = (word: string): Secret | undefined => {
    // Most texts are never needed, and reading one takes a while.
    while (!known.has(word) && rest.length > 0)
      for (const secret of secretsIn(parseYaml(rest.shift() ?? ""))) known.set(maskOf(secret, key), secret);
    return known.get(word);
  };
  const found: Replacement[] = [];
  forEachNode(parseYaml(text).contents, null, (node) => {
    if (!isScalar(node) || typeof node.value !== "string") return;
    const [word] = node.value.match(MASK) ?? [];
    if (word === undefined) return;
    const secret = secretOf(node.value);
    if (secret === undefined) {
      throw new ClusterduckError(
        "CONFIG_INVALID",
        `Cannot use the configuration: ${word} does not match a secret in any stored revision`,
        { hint: "replace it with the real secret, or start again from the output of: duckctl config show" },
      );
    }
    const [start, end] = rangeOf(node);
    found.push({ start, end, word: secret.type === "string" ? JSON.stringify(secret.text) : secret.text });
  });
  return replace(text, found);
}

/** A value of the model, for messages: what stands at a secret's place is never told. */
export function describeWithoutSecrets(value: JsonValue, path: readonly PathSegment[]): JsonValue {
  if (value === null) return null;
  if (typeof value !== "object") {
    return isSecretPlace(path) || SECRET_INSIDE.test(String(value)) ? "(secret)" : value;
  }
  if (Array.isArray(value)) {
    return (value as readonly JsonValue[]).map((item, index) =>
      describeWithoutSecrets(item, [...path, index]),
    );
  }
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [name, describeWithoutSecrets(item, [...path, name])]),
  );
}

/** Whether a part of the model holds something that not everybody may know. */
export function hasSecrets(value: JsonValue): boolean {
  return !isDeepStrictEqual(describeWithoutSecrets(value, []), value);
}

/** All that environments and headers hold counts: who can say which of it is harmless? */
export const HOLDERS = ["env", "headers", "metadata"];
/** In an address, a body, or a command that a shell reads; `$VAR` there tells nothing. */
export const SECRET_INSIDE =
  /:\/\/[^/\s:@]*:[^/\s@$]+@|authorization["']?\s*:\s*(?!(?:\w+\s+)?\$)[^\s"']|(?:passw(?:or)?d|secret|token|api[_-]?key)(?:=["']?|"\s*:\s*")[^\s"'$&]/i;

/** By the last names alone: a cluster may be called "tokens". */
function isSecretPlace(path: readonly PathSegment[]): boolean {
  const [name = "", holder = ""] = path.filter((segment) => typeof segment === "string").reverse();
  // The length excludes the health checks of a top-level cluster named "notifications".
  if (path[0] === "notifications" && path.length <= 3 && name === "url") return true;
  return (
    isSecretPath([["tls", "do", "actions"].includes(holder) ? holder : "", name]) ||
    (HOLDERS.includes(holder) && !name.endsWith("_file"))
  );
}

/** `text` is the scalar as it is written, so that `0123` and `123` are different secrets. */
type Secret = { readonly node: Scalar; readonly type: string; readonly text: string };

/** The scalars that hold a secret where they are written, or where an alias uses them. */
export function secretsIn(document: Document): readonly Secret[] {
  const found = new Map<Scalar, Secret>();
  let aliasedValues = 0;
  const walk = (node: unknown, path: readonly PathSegment[], aliasDepth: number): void => {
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
      // The text alone was already checked where it is written.
      if (isAtSecretPlace(text, path) || (aliasDepth === 0 && SECRET_INSIDE.test(text)))
        found.set(node, { node, type: typeof node.value, text });
    }
  };
  walk(document.contents, [], 0);
  return [...found.values()];
}

function isAtSecretPlace(text: string, path: readonly PathSegment[]): boolean {
  // A receiver under an anchor that nothing uses yet.
  const isReceiver = isExtensionKey(String(path[0])) && path.at(-1) === "url" && text.startsWith("http");
  if (!isReceiver && !isSecretPlace(path)) return false;
  // A key for TLS is mostly named by its file.
  const isPath = path.at(-2) === "tls" && path.at(-1) === "key" && !text.includes("-----BEGIN");
  return !isPath && text !== "" && !HARMLESS.test(text);
}

type Replacement = { readonly start: number; readonly end: number; readonly word: string };

/** What was commented out is no less secret. */
function secretComments(text: string): readonly Replacement[] {
  const found: Replacement[] = [];
  for (const { type, offset, source } of tokensOf(text)) {
    if (type === "comment" && IN_COMMENT.test(source))
      found.push({
        start: offset,
        end: offset + source.length,
        word: source.replace(IN_COMMENT, "$1(secret)"),
      });
  }
  return found;
}

function replace(text: string, replacements: readonly Replacement[]): string {
  let result = "";
  let done = 0;
  for (const { start, end, word } of [...replacements].sort((a, b) => a.start - b.start)) {
    // A comment in the header of a block scalar is replaced with the scalar.
    if (start < done) continue;
    // A block of lines ends with the line break before what follows.
    result += `${text.slice(done, start)}${word}${text[end - 1] === "\n" ? "\n" : ""}`;
    done = end;
  }
  return result + text.slice(done);
}

/** Keyed: who sees the word cannot try passwords until one fits. */
function maskOf({ type, text }: Secret, key: string): string {
  const digest = createHmac("sha256", key).update(`masked ${type} ${text}`).digest("hex");
  return `masked-secret-${digest.slice(0, 16)}`;
}
