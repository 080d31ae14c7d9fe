import { readFileSync } from "node:fs";
import { ClusterduckError, hasCode, messageOf } from "../errors.js";
import { counted } from "../text/plural.js";

/** 128 bits in hexadecimal. */
const TOKEN_CHARS_MIN = 32;
/** A token must fit in an HTTP header and in a sign-in request. */
const TOKEN_CHARS_MAX = 1_024;
export const TOKENS_PER_FILE_MAX = 16;

/**
 * Reads one token per line. Errors never quote the content.
 * @param key The configuration key that names the file.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export function readTokenFile(file: string, key: string): readonly string[] {
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (cause) {
    const reason = hasCode(cause, "ENOENT") ? "the file does not exist" : messageOf(cause);
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot read ${key} "${file}": ${reason}`, { cause });
  }
  const invalid = (problem: string): ClusterduckError =>
    new ClusterduckError("CONFIG_INVALID", `Cannot use ${key} "${file}": ${problem}`, {
      hint: "Write one random token per line, for example from `openssl rand -hex 24`",
    });
  const lines = text.split("\n").map((line) => line.trim());
  for (const [at, line] of lines.entries()) {
    if (/[^!-~]/.test(line))
      throw invalid(`line ${at + 1} has a space, or a character that is not printable ASCII`);
    if (line !== "" && (line.length < TOKEN_CHARS_MIN || line.length > TOKEN_CHARS_MAX))
      throw invalid(
        `line ${at + 1} has ${counted(line.length, "character")}, must have ${TOKEN_CHARS_MIN} to ${TOKEN_CHARS_MAX}`,
      );
  }
  const tokens = lines.filter((line) => line !== "");
  if (tokens.length === 0) throw invalid("the file is empty");
  if (tokens.length > TOKENS_PER_FILE_MAX)
    throw invalid(`it has ${tokens.length} tokens, the limit is ${TOKENS_PER_FILE_MAX}`);
  return tokens;
}
