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
  args: readonly string[],
  io: Pick<CliIo, "err"> = SILENT_IO,
): Record<string, AttributeValue> {
  const attributes: Record<string, string> = {};
  for (const arg of args) {
    const at = arg.indexOf("=");
    const name = arg.slice(0, at);
    if (at < 1) throw invalid(arg, "expected NAME=VALUE, for example weight=10");
    // Attributes are written to proxy configurations and command environments, one per line.
    if (/\p{Cc}/u.test(arg)) throw invalid(arg, "the value must be one line without control characters");
    if (name === "__proto__") throw invalid(arg, "this name is reserved");
    if (Object.hasOwn(attributes, name)) {
      throw new ClusterduckError("INVALID_ARGUMENT", `Attribute "${name}" is given twice`);
    }
    attributes[name] = arg.slice(at + 1);
  }
  return coerceAttributes(attributes, (message) => io.err(`warning: ${message}\n`));
}

function invalid(arg: string, reason: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Invalid attribute ${JSON.stringify(arg)}: ${reason}`);
}
