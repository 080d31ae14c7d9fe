import { compareText } from "../text/compare-text.js";
import type { RenderedFile } from "./delivery.js";

/* A set of files is compared, validated, hashed and rolled back as one string. A single file is its own content. */

/** File contents by name. A value is null if that file does not exist. */
export type FileTexts = Readonly<Record<string, string | null>>;

export function joinTexts(texts: FileTexts): string {
  return JSON.stringify(Object.fromEntries(Object.entries(texts).sort(([a], [b]) => compareText(a, b))));
}

export function splitTexts(joined: string): FileTexts {
  return JSON.parse(joined) as FileTexts;
}

export function combinedText(files: readonly RenderedFile[]): string {
  const [only] = files;
  if (only !== undefined && only.name === undefined) return only.text;
  return joinTexts(Object.fromEntries(files.map(({ name = "", text }) => [name, text])));
}

/** The files for display, each under a heading with its name. */
export function displayText(files: readonly RenderedFile[]): string {
  return files.map(({ name, text }) => (name === undefined ? text : `==> ${name} <==\n${text}`)).join("\n");
}
