/**
 * Reads a long text with js-yaml, which needs a fraction of the time and memory of `yaml`. The result has the nodes of
 * `yaml`, but only their start positions, so it serves for values and warnings. Problems and edits need `parseYaml`.
 */
import { COLLECTION_STYLE, EVENT_ID, SCALAR_STYLE, getScalarValue, parseEvents } from "js-yaml";
import type { Event, ScalarEvent } from "js-yaml";
import { Alias, Document, Pair, Scalar, YAMLMap, YAMLSeq, isPair, isScalar } from "yaml";
import type { Node } from "yaml";
import { CONFIG_LIMITS } from "../defaults.js";

/** js-yaml's offset of something that the text omits. */
const ABSENT = -1;

/** The two libraries disagree about a lone CR, a tab in the indentation, an empty key and the end of a document. */
const DISPUTED = /\r(?!\n)|^ *\t|^[ ?-]*:\s|^\.\.\./m;
/** A value below a comment line. `yaml` can take the comment's indentation for that of the value. */
const VALUE_AFTER_COMMENT = /^ *#.*[\r\n]\s*(?!#|-\s|[\w"'./<-]+:\s)\S/m;
/** An empty line after an escaped line break, which js-yaml drops. */
const EMPTY_LINE_AFTER_ESCAPE = /\\\r?\n *\r?\n/;
/** YAML's limit for the distance from the start of a key to its colon, which only `yaml` enforces. */
const KEY_LENGTH_MAX = 1_024;

/**
 * @param text Must have passed `checkYamlLimits` or `hasFewTokens`.
 * @returns Null for a text that is left to `parseYaml`: it has errors, is close to a limit, or has rare syntax such as
 * tags and directives.
 */
export function parseYamlFast(text: string): Document | null {
  if ([DISPUTED, VALUE_AFTER_COMMENT, EMPTY_LINE_AFTER_ESCAPE].some((pattern) => pattern.test(text)))
    return null;
  try {
    const events = parseEvents(text, { maxDepth: CONFIG_LIMITS.depth / 2 });
    return events.every((event, index) => isCommon(text, event, index))
      ? compose(text, events.reverse())
      : null;
  } catch {
    return null;
  }
}

function isCommon(text: string, event: Event, index: number): boolean {
  if (event.type === EVENT_ID.DOCUMENT) return index === 0 && event.directives.length === 0;
  if (event.type === EVENT_ID.POP) return true;
  // `yaml` refuses a name that ends with a colon, or that touches its value.
  if (event.anchorEnd !== ABSENT && /^(:|.[[{])/.test(text.slice(event.anchorEnd - 1))) return false;
  if (event.type !== EVENT_ID.ALIAS && event.tagStart !== ABSENT) return false;
  if (event.type !== EVENT_ID.SCALAR) return true;
  // The libraries keep different parts of a block scalar that is empty or has a line of spaces.
  const isBlock = event.style === SCALAR_STYLE.LITERAL_BLOCK || event.style === SCALAR_STYLE.FOLDED_BLOCK;
  if (isBlock && /^\s*$|\n +(\r?\n|$)/.test(text.slice(event.valueStart, event.valueEnd))) return false;
  const length = event.valueEnd - event.valueStart;
  const isLongKey = length > KEY_LENGTH_MAX / 2 && /^["']?\s*:/.test(text.slice(event.valueEnd));
  return !isLongKey && length < CONFIG_LIMITS.valueLength / 2;
}

/** @param events In reverse order, so that each can be removed, and its memory freed, once it is read. */
function compose(text: string, events: Event[]): Document {
  const document = new Document(null, { version: "1.2", schema: "core" });
  const anchors = new Map<string, Scalar | YAMLMap | YAMLSeq>();
  /** Null at the end of a list or mapping. */
  const next = (): Node | null => {
    const event = events.pop();
    if (event === undefined || event.type === EVENT_ID.POP) return null;
    if (event.type === EVENT_ID.DOCUMENT) return next();
    const name = text.slice(event.anchorStart, event.anchorEnd);
    const anchored = <Target extends Scalar | YAMLMap | YAMLSeq>(node: Target): Target => {
      if (name !== "") anchors.set(name, Object.assign(node, { anchor: name }));
      return node;
    };
    if (event.type === EVENT_ID.SCALAR) return anchored(scalarOf(text, event, document));
    if (event.type === EVENT_ID.ALIAS) {
      const target = anchors.get(name);
      return startingAt(event.anchorStart - 1, Object.assign(new Alias(name), { resolve: () => target }));
    }
    const isList = event.type === EVENT_ID.SEQUENCE;
    const collection = anchored(isList ? new YAMLSeq() : new YAMLMap());
    const items: unknown[] = [];
    for (let item = next(); item !== null; item = next()) items.push(isList ? item : new Pair(item, next()));
    if (items.length >= CONFIG_LIMITS.entries) throw new RangeError("Too many entries");
    if (items.some((item) => isPair(item) && !isScalar(item.key))) throw new TypeError("Complex key");
    // The copy has no spare capacity.
    collection.items = items.slice();
    collection.flow = event.style === COLLECTION_STYLE.FLOW;
    return startingAt(event.start, collection);
  };
  return Object.assign(document, { contents: next() });
}

function scalarOf(text: string, event: ScalarEvent, { schema }: Document): Scalar {
  const source = getScalarValue(text, event);
  const isPlain = event.style === SCALAR_STYLE.PLAIN;
  const tag = isPlain ? schema.tags.find((each) => !each.collection && each.test?.test(source)) : undefined;
  const value = tag === undefined || tag.collection ? source : tag.resolve(source, () => undefined, {});
  const node = isScalar(value) ? value : new Scalar(value);
  node.source = source;
  node.type = isPlain ? Scalar.PLAIN : Scalar.QUOTE_DOUBLE;
  // The offset is that of the value, after its quote or header.
  return startingAt(event.valueStart - (isPlain ? 0 : 1), node);
}

function startingAt<Target extends Node>(offset: number, node: Target): Target {
  // A `range` array would double the size of a node.
  if (offset === ABSENT) node.range = [0, 0, 0];
  else (node as Target & { start: number }).start = offset;
  return node;
}
