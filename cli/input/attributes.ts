import { coerceAttributes } from "../../common/config/node-attributes.js";
import { ClusterduckError } from "../../common/errors.js";
import { SILENT_IO } from "../io.js";
import type { CliIo } from "../io.js";

export type AttributeValue = string | number | boolean;

/**
 * Parses `weight=10 backup=true comment="the new one"`. Values get the same types as in a YAML file.
 * @throws ClusterduckError INVALID_ARGUMENT for a missing `=`, a duplicate or reserved name, or control characters.
 */
export function parseAttributes(
  words: readonly string[],
  io: Pick<CliIo, "err"> = SILENT_IO,
): Record<string, AttributeValue> {
  const attributes: Record<string, string> = {};
  for (const word of words) {
    const at = word.indexOf("=");
    const name = word.slice(0, at);
    if (at < 1) throw invalid(word, "expected NAME=VALUE, for example weight=10");
    // Attributes are written to proxy configurations and command environments, one per line.
    if (/\p{Cc}/u.test(word)) throw invalid(word, "the value must be one line without control characters");
    if (name === "__proto__") throw invalid(word, "this name is reserved");
    if (Object.hasOwn(attributes, name)) {
      throw new ClusterduckError("INVALID_ARGUMENT", `Attribute "${name}" is given twice`);
    }
    attributes[name] = word.slice(at + 1);
  }
  return coerceAttributes(attributes, (message) => io.err(`warning: ${message}\n`));
}

function invalid(word: string, why: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid attribute ${JSON.stringify(word)}: ${why}`);
}
