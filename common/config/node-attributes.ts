import { ClusterduckError } from "../errors.js";
import type { NodeAttributes } from "../model/node.js";
import { interpret } from "./interpret.js";
import type { JsonValue } from "./model.js";
import { nodeAttributes } from "./schema/node.js";
import { Shape } from "./shape.js";
import { readUnquoted, yamlValue } from "./spelled.js";
import { UNUSABLE_KEY } from "./yaml-nodes.js";
import { PARSE_OPTIONS, reportIssues } from "./zod-problems.js";

/** Of all attributes of a node, in characters: each coordinator keeps them, and each proxy's file has a line for them. */
const SIZE_MAX = 8_192;

/**
 * Attributes that come in a message or a command, under the rules of those in a file: what a file could not
 * say must not enter the state another way.
 * @throws ClusterduckError INVALID_ARGUMENT that names every wrong attribute and what is allowed.
 */
export function readNodeAttributes(given: Readonly<Record<string, unknown>>): NodeAttributes {
  if (Object.hasOwn(given, "addr")) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      'Invalid attribute "addr": specify the address separately, not as an attribute',
    );
  }
  const size = Object.entries(given).reduce(
    (sum, [name, value]) => sum + name.length + String(value).length,
    0,
  );
  if (size > SIZE_MAX) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `The node's attributes have ${size} characters in total, the limit is ${SIZE_MAX}`,
    );
  }
  // The schema would pass over it, and no message could carry it: it must not vanish without a word.
  if (Object.hasOwn(given, UNUSABLE_KEY)) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Invalid attribute "${UNUSABLE_KEY}": is a reserved name: use another name`,
    );
  }
  const parsed = nodeAttributes.safeParse(given, PARSE_OPTIONS);
  if (parsed.success) return definedOf(parsed.data);
  const problems: string[] = [];
  reportIssues(parsed.error.issues, given as JsonValue, (path, message) => {
    problems.push(`Invalid attribute ${JSON.stringify(path.join("."))}: ${message}`);
  });
  throw new ClusterduckError("INVALID_ARGUMENT", problems.join("; "));
}

/** Gives the `NAME=VALUE` arguments of a command the types that they would have in a file. Does not validate them. */
export function interpretAttributes(
  texts: Readonly<Record<string, string>>,
  warn: (message: string) => void,
): NodeAttributes {
  const written = Object.entries(texts).map(([name, text]) => {
    const value = readUnquoted(text);
    return [name, yamlValue(value) === null ? text : value] as const;
  });
  const report = (path: readonly unknown[], message: string): void => warn(`"${path.join(".")}" ${message}`);
  const findings = { refuse: report, warn: report };
  return interpret(new Shape([nodeAttributes]), Object.fromEntries(written), findings) as NodeAttributes;
}

function definedOf(
  attributes: Readonly<Record<string, string | number | boolean | undefined>>,
): NodeAttributes {
  return Object.fromEntries(
    Object.entries(attributes).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  );
}
