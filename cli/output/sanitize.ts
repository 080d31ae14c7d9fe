import { sanitize } from "../../common/text/sanitize.js";
import type { CliIo } from "../io.js";

/** duckctl never colours errors or prompts, so any colour code in them comes from untrusted text. */
const PLAIN = { hasColours: false };

/** Wraps `io` so that terminal control sequences in untrusted text are escaped. */
export function sanitizedIo(io: CliIo): CliIo {
  const { prompt } = io;
  return {
    ...io,
    out: (text) => io.out(sanitize(text, io)),
    err: (text) => io.err(sanitize(text, PLAIN)),
    prompt: prompt === null ? null : (question) => prompt(sanitize(question, PLAIN)),
  };
}
