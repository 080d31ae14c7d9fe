import { ClusterduckError } from "../errors.js";
import type { NodeAttributes } from "../model/node.js";
import { coerceTypes } from "./yaml/coerce.js";
import type { JsonValue } from "./json.js";
import { nodeAttributes } from "./schema/node.js";
import { SchemaShape } from "./yaml/shape.js";
import { readUnquoted, yamlValue } from "./yaml/raw-scalar.js";
import { FORBIDDEN_KEY } from "./yaml/nodes.js";
import { PARSE_OPTIONS, reportIssues } from "./problems/zod-problems.js";
import { mapValues } from "../map-values.js";

/** Characters in all attributes of a node. They are stored on every coordinator and rendered for every proxy. */
const SIZE_MAX = 8_192;

/**
 * Validates attributes from a request or command by the rules of the file, so that the API cannot bypass them.
 * @throws ClusterduckError INVALID_ARGUMENT that names every invalid attribute and what is allowed.
 */
export function validateNodeAttributes(input: Readonly<Record<string, unknown>>): NodeAttributes {
  const invalid = (message: string) => new ClusterduckError("INVALID_ARGUMENT", message);
  if (Object.hasOwn(input, "addr"))
    throw invalid('Invalid attribute "addr": specify the address separately, not as an attribute');
  const size = Object.entries(input).reduce(
    (sum, [name, value]) => sum + name.length + String(value).length,
    0,
  );
  if (size > SIZE_MAX)
    throw invalid(`The node's attributes have ${size} characters in total, the limit is ${SIZE_MAX}`);
  // The schema would silently drop this key, and protobuf cannot carry it.
  if (Object.hasOwn(input, FORBIDDEN_KEY))
    throw invalid(`Invalid attribute "${FORBIDDEN_KEY}": is a reserved name: use another name`);
  const parsed = nodeAttributes.safeParse(input, PARSE_OPTIONS);
  if (parsed.success) return omitUndefined(parsed.data);
  const problems: string[] = [];
  reportIssues(parsed.error.issues, input as JsonValue, (path, message) => {
    problems.push(`Invalid attribute ${JSON.stringify(path.join("."))}: ${message}`);
  });
  throw invalid(problems.join("; "));
}

/** Gives the `NAME=VALUE` arguments of a command the types that they would have in a file. Does not validate them. */
export function coerceAttributes(
  texts: Readonly<Record<string, string>>,
  warn: (message: string) => void,
): NodeAttributes {
  const scalars = mapValues(texts, (text) => {
    const value = readUnquoted(text);
    return yamlValue(value) === null ? text : value;
  });
  const report = (path: readonly unknown[], message: string): void => warn(`"${path.join(".")}" ${message}`);
  const reporter = { refuse: report, warn: report };
  return coerceTypes(new SchemaShape([nodeAttributes]), scalars, reporter) as NodeAttributes;
}

function omitUndefined(attributes: Partial<NodeAttributes>): NodeAttributes {
  return Object.fromEntries(
    Object.entries(attributes).flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
  );
}
