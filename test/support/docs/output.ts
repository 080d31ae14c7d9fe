import { hostname } from "node:os";

import { VERSION } from "../../../common/version.js";

/*
 * Compares documented output with actual output. On a page, a line `...` matches any number of lines, and `…` matches
 * any text within a line. Values that vary between runs are replaced by placeholders on both sides.
 */

const PLACEHOLDERS: readonly (readonly [pattern: RegExp, word: string])[] = [
  [/\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g, "<time>"],
  [/\b[0-9A-HJKMNP-TV-Z]{26}\b/g, "<id>"],
  [/\b(?=[0-9a-f]*\d)(?=[0-9a-f]*[a-f])[0-9a-f]{8,64}\b/g, "<hash>"],
  // The status headline gains this sentence after a minute.
  [/ Nothing has changed for [^.]+\./g, ""],
  [/\b(\d+(\.\d+)?(ms|s|m|h|d))+\b|\b\d+ min( \d+ s)?\b|\b\d+(\.\d+)? (ms|s)\b/g, "<duration>"],
  [/\b(pid|process|index|term|cut|revision|run) \d+(\.\d+)?\b/g, "$1 <number>"],
  [/\bduck-(coordinator|agent) \d+\b/g, "duck-$1 <number>"],
  [/\b(leader|follower)(?= +healthy\b)/g, "<voter>"],
  [/\b\d+ (bytes|entries)\b/g, "<number> $1"],
];

/** Null if the output matches. Otherwise a message with both sides, normalized. */
export function mismatch(expected: readonly string[], actual: string): string | null {
  const expectedLines = expected.map(normalize).filter((line) => line !== "");
  const actualLines = actual
    .split("\n")
    .map(normalize)
    .filter((line) => line !== "");
  const pattern = expectedLines
    .map((line) => (line === "..." ? "(?:[^\\n]*\\n)*?" : `${escape(line)}\\n`))
    .join("");
  if (new RegExp(`^${pattern}$`).test(actualLines.map((line) => `${line}\n`).join(""))) return null;
  return `the page shows:\n${indent(expectedLines)}\nit printed:\n${indent(actualLines)}`;
}

function normalize(line: string): string {
  let text = line.replaceAll(VERSION, "<version>");
  text = text.replaceAll(new RegExp(`(?<![\\w-])${escape(hostname())}(?![\\w-])`, "g"), "myhost");
  for (const [pattern, word] of PLACEHOLDERS) text = text.replaceAll(pattern, word);
  return text.replaceAll(/\s+/g, " ").trim();
}

function escape(text: string): string {
  return text.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&").replaceAll("…", "[^\\n]*");
}

function indent(lines: readonly string[]): string {
  return lines.map((line) => `    ${line}`).join("\n");
}
