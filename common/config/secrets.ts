import { createHmac } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { isMap, isScalar, isSeq, Lexer, parseDocument } from "yaml";
import type { Scalar } from "yaml";

import { ClusterduckError } from "../errors.js";
import type { JsonValue } from "./model.js";
import { isSecret } from "./problem.js";
import type { PathSegment } from "./problem.js";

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
  const masked = secretsOf(text).map(({ node, value }) => ({
    start: node.range?.[0] ?? 0,
    end: node.range?.[1] ?? 0,
    word: maskOf(value, key),
  }));
  return replace(text, [...masked, ...secretComments(text)]);
}

/**
 * The text with secrets in the place of their words: those of the first of the known texts that has them.
 * @throws ClusterduckError CONFIG_INVALID for a word that stands for none.
 */
export function unmaskSecrets(text: string, texts: readonly string[], key: string): string {
  if (text.search(MASK) < 0) return text;
  const rest = [...texts];
  const known = new Map<string, string | number | boolean>();
  const secretOf = (word: string): string | number | boolean | undefined => {
    // Most texts are never needed, and reading one takes a while.
    while (!known.has(word) && rest.length > 0)
      for (const { value } of secretsOf(rest.shift() ?? "")) known.set(maskOf(value, key), value);
    return known.get(word);
  };
  const found = scalarsOf(text).flatMap(({ node }) => {
    if (typeof node.value !== "string" || node.value.search(MASK) < 0 || node.range == null) return [];
    const value = secretOf(node.value);
    if (value === undefined) {
      throw new ClusterduckError(
        "CONFIG_INVALID",
        `Cannot use the configuration: ${node.value} does not match a secret in any stored revision`,
        { hint: "replace it with the real secret, or start again from the output of: duckctl config show" },
      );
    }
    return [{ start: node.range[0], end: node.range[1], word: JSON.stringify(value) }];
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
const HOLDERS = ["env", "headers", "metadata"];
/** In an address, a body, or a command that a shell reads; `$VAR` there tells nothing. */
const SECRET_INSIDE =
  /:\/\/[^/\s:@]*:[^/\s@$]+@|authorization["']?\s*:\s*(?!(?:\w+\s+)?\$)[^\s"']|(?:passw(?:or)?d|secret|token|api[_-]?key)(?:=["']?|"\s*:\s*")[^\s"'$&]/i;

/** By the last names alone: a cluster may be called "tokens". */
function isSecretPlace(path: readonly PathSegment[]): boolean {
  const [name = "", holder = ""] = path.filter((segment) => typeof segment === "string").reverse();
  // The length excludes the health checks of a top-level cluster named "notifications".
  if (path[0] === "notifications" && path.length <= 3 && name === "url") return true;
  return (
    isSecret([["tls", "do", "actions"].includes(holder) ? holder : "", name]) ||
    (HOLDERS.includes(holder) && !name.endsWith("_file"))
  );
}

type Found = { readonly node: Scalar; readonly path: readonly PathSegment[] };

function secretsOf(text: string): readonly (Found & { readonly value: string | number | boolean })[] {
  return scalarsOf(text).flatMap(({ node, path }) => {
    const { value } = node;
    if (typeof value !== "string" && typeof value !== "number" && typeof value !== "boolean") return [];
    // A key for TLS is mostly named by its file.
    const isPath = path.at(-2) === "tls" && path.at(-1) === "key" && !String(value).includes("-----BEGIN");
    const isAtPlace = isSecretPlace(path) && !isPath && value !== "" && !HARMLESS.test(String(value));
    const isHidden = isAtPlace || SECRET_INSIDE.test(String(value));
    return isHidden && node.range != null ? [{ node, path, value }] : [];
  });
}

/** Each once, where it is written: an alias holds nothing of its own. */
function scalarsOf(text: string): readonly Found[] {
  const found: Found[] = [];
  const walk = (node: unknown, path: readonly PathSegment[]): void => {
    if (isScalar(node)) found.push({ node, path });
    else if (isSeq(node)) node.items.forEach((item, index) => walk(item, [...path, index]));
    else if (isMap(node)) {
      for (const { key, value } of node.items) walk(value, [...path, isScalar(key) ? String(key.value) : ""]);
    }
  };
  walk(parseDocument(text, { merge: true, uniqueKeys: false, logLevel: "silent" }).contents, []);
  return found;
}

type Replacement = { readonly start: number; readonly end: number; readonly word: string };

/** What was commented out is no less secret. */
function secretComments(text: string): readonly Replacement[] {
  const found: Replacement[] = [];
  let at = 0;
  let isScalarNext = false;
  for (const token of new Lexer().lex(text)) {
    // Marks of the lexer stand in no text: a document, an error in a flow, a scalar.
    if (["\u0002", "\u0018", "\u001f"].includes(token)) {
      isScalarNext = token === "\u001f";
      continue;
    }
    if (token.startsWith("#") && !isScalarNext && IN_COMMENT.test(token)) {
      found.push({ start: at, end: at + token.length, word: token.replace(IN_COMMENT, "$1(secret)") });
    }
    isScalarNext = false;
    at += token.length;
  }
  return found;
}

function replace(text: string, replacements: readonly Replacement[]): string {
  let result = text;
  for (const { start, end, word } of [...replacements].sort((a, b) => b.start - a.start)) {
    // A block of lines ends with the line break before what follows.
    const ending = result.slice(start, end).endsWith("\n") ? "\n" : "";
    result = `${result.slice(0, start)}${word}${ending}${result.slice(end)}`;
  }
  return result;
}

/** Keyed: who sees the word cannot try passwords until one fits. */
function maskOf(value: string | number | boolean, key: string): string {
  const digest = createHmac("sha256", key)
    .update(`masked ${typeof value} ${value}`)
    .digest("hex");
  return `masked-secret-${digest.slice(0, 16)}`;
}
