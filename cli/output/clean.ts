import { clean } from "../../common/text/sanitize.js";
import type { CliIo } from "../io.js";

/** Errors and questions have no colours of ours: any that they hold came with foreign text. */
const PLAIN = { hasColours: false };

/** The same terminal, which nothing unclean reaches. */
export function cleanIo(io: CliIo): CliIo {
  const { ask } = io;
  return {
    ...io,
    out: (text) => io.out(clean(text, io)),
    err: (text) => io.err(clean(text, PLAIN)),
    ask: ask === null ? null : (question) => ask(clean(question, PLAIN)),
  };
}

/** A text in one line, for tables and lists. */
export function oneLine(text: string): string {
  const lines = text.split(/[\r\n]+/);
  return lines.length === 1 ? text : lines.map((line) => line.trim()).join(" ");
}
