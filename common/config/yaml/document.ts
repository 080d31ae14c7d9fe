import { isAlias, isCollection, isPair, isScalar, isSeq, parseDocument } from "yaml";
import type { Document, Scalar, ScalarTag, YAMLMap, YAMLSeq } from "yaml";
import type { JsonValue } from "../json.js";
import { toScalar, RawScalar } from "./raw-scalar.js";

/* Check untrusted text with `checkYamlLimits` first. */

const RAW_SCALAR_TAG: ScalarTag = {
  tag: "!spelled",
  default: true,
  identify: (value) => value instanceof RawScalar,
  resolve: (text) => text,
  stringify: ({ value }) => (value as RawScalar).text,
};

/** Parses with the YAML 1.2 core schema and merge keys. Aliases resolve in constant time. */
export function parseYaml(text: string): Document.Parsed {
  const { stackTraceLimit } = Error;
  // Every syntax error is an Error object, and a stack trace is most of its cost.
  Error.stackTraceLimit = 0;
  // The parser reads process.env.LOG_TOKENS for every token. That is slow, and would print the secrets if it is set.
  const { env } = process;
  process.env = {};
  try {
    const document = parseDocument(text, {
      version: "1.2",
      schema: "core",
      merge: true,
      customTags: [RAW_SCALAR_TAG],
      // The library's duplicate check is quadratic in the number of keys.
      uniqueKeys: false,
      prettyErrors: false,
      logLevel: "error",
    });
    linkAliases(document);
    return document;
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
    process.env = env;
  }
}

/** The library searches the whole document each time it resolves an alias. */
function linkAliases(document: Document): void {
  const anchors = new Map<string, Scalar | YAMLMap | YAMLSeq>();
  forEachNode(document.contents, null, (node) => {
    if (isAlias(node)) {
      const target = anchors.get(node.source);
      node.resolve = () => target;
      // The library's version expects its own `resolve` to have converted the target.
      node.toJSON = (key, context) => target?.toJSON(key, context) as unknown;
    } else if ((isScalar(node) || isCollection(node)) && node.anchor !== undefined)
      anchors.set(node.anchor, node);
  });
}

/**
 * Parses a user's text for editing. Values such as `0123` and `1.10` become `RawScalar`, also in the result of
 * `toData`, so that printing the document keeps their spelling.
 */
export function editableYaml(text: string): Document.Parsed {
  const document = parseYaml(text);
  forEachNode(document.contents, null, (node, parent) => {
    if (!isScalar(node) || node.source === undefined || node.tag !== undefined) return;
    const { value, source } = node;
    const isKey = isPair(parent) && parent.key === node;
    if (
      typeof value === "number" ||
      typeof value === "boolean" ||
      (value === null && (isKey || isSeq(parent)))
    )
      node.value = isKey ? source : toScalar(value, source);
  });
  return document;
}

/** The contents with aliases and merge keys resolved, and without variable expansion. */
export function toData(document: Document): JsonValue {
  return document.toJS({ maxAliasCount: -1 }) as JsonValue;
}

/** Visits keys, values and list items in the order of the text. Aliases are not followed. */
export function forEachNode(
  node: unknown,
  parent: unknown,
  visit: (node: unknown, parent: unknown) => void,
): void {
  if (isPair(node)) {
    forEachNode(node.key, node, visit);
    forEachNode(node.value, node, visit);
    return;
  }
  visit(node, parent);
  if (isCollection(node)) for (const item of node.items) forEachNode(item, node, visit);
}
