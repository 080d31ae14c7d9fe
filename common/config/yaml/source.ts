import { isAlias, isMap, isScalar, isSeq } from "yaml";
import type { Document, Node, Scalar, YAMLMap } from "yaml";
import { messageOf } from "../../errors.js";
import { attributeEntry, isDistinctive, secretsUsedIn } from "../secrets/variables.js";
import { isExtensionKey, isObject } from "./preprocess.js";
import { CONFIG_LIMITS } from "../defaults.js";
import { isCommandPath, expandVariables, publishedKindOf } from "./expand.js";
import type { Environment } from "./expand.js";
import type { JsonValue, KeyPath } from "../json.js";
import { readUnquoted, toScalar } from "./raw-scalar.js";
import { parseYaml } from "./document.js";
import { TOO_DEEP } from "./limits.js";
import { anchorKeysOf, isMerge, keyName, rangeOf, FORBIDDEN_KEY } from "./nodes.js";
import { SYNTAX_ERRORS_MAX, TooManyProblems } from "../problems/yaml-problems.js";
import type { YamlProblems } from "../problems/yaml-problems.js";
import { isHiddenValue, isSecretAttribute, isSecretPath } from "../secrets/patterns.js";

const TOO_MANY_ALIASED = `aliases (*name) expand to more than ${CONFIG_LIMITS.aliasedValues} values`;
const TOO_MUCH_TEXT = `aliases and variables expand to more than ${CONFIG_LIMITS.expandedLength} characters`;

/** Options for reading part of a text that may be invalid elsewhere. */
type PartialRead = {
  /** Read only these top-level keys. */
  readonly sections?: readonly string[];
  /** Ignore syntax errors from this offset on. */
  readonly errorsBefore?: number;
};

/**
 * Converts a YAML text that has passed `checkYamlLimits` to plain data, with aliases, merge keys and variables
 * expanded. Scalars can be `RawScalar`.
 */
export class YamlSource {
  /** Undefined if the text is not YAML or exceeds a limit. A value that has a problem is null. */
  readonly data: JsonValue | undefined;
  /** The top-level `x-` keys that define anchors. */
  readonly anchorKeys: ReadonlySet<string> = new Set();
  /** The `attributeEntry` of each node attribute with a secret variable that is not distinctive. */
  readonly secretAttributes = new Set<string>();
  readonly #env: Environment;
  readonly #problems: YamlProblems;
  /** Variables under an `x-` key matter only if the key is a cluster: an alias expands them where it is used. */
  readonly #deferred: { readonly node: Scalar; readonly path: KeyPath; readonly message: string }[] = [];
  #aliasedValues = 0;
  #expandedLength = 0;
  #isAborted = false;

  /** @throws TooManyProblems */
  constructor(
    text: string,
    env: Environment,
    problems: YamlProblems,
    { sections, errorsBefore = Infinity }: PartialRead = {},
  ) {
    this.#env = env;
    this.#problems = problems;
    const document = this.#parse(text, errorsBefore);
    if (document === undefined) return;
    const { contents } = document;
    if (sections !== undefined && isMap(contents))
      contents.items = contents.items.filter((pair) => sections.includes(keyName(pair) ?? ""));
    problems.document = document;
    this.anchorKeys = anchorKeysOf(document);
    const data = this.#read(document.contents, [], 0, []);
    this.data = this.#isAborted ? undefined : data;
  }

  /** Reports the variable problems under the `x-` keys that have turned out to be clusters. */
  reportDeferred(clusters: readonly string[]): void {
    const names = new Set(clusters);
    for (const { node, path, message } of this.#deferred)
      if (names.has(String(path[0]))) this.#reject(node, path, message);
  }

  #parse(text: string, errorsBefore: number): Document | undefined {
    try {
      const document = parseYaml(text);
      const errors = [...document.errors, ...document.warnings].filter(({ pos }) => pos[1] < errorsBefore);
      if (errors.length === 0) return document;
      this.#problems.addSyntaxErrors(errors);
      if (errors.length >= SYNTAX_ERRORS_MAX) throw new TooManyProblems();
    } catch (thrown) {
      if (thrown instanceof TooManyProblems) throw thrown;
      const reason =
        thrown instanceof RangeError ? `the file ${TOO_DEEP}` : `not valid YAML: ${messageOf(thrown)}`;
      this.#problems.add([0, 1], [], reason);
    }
    return undefined;
  }

  #read(node: unknown, path: KeyPath, depth: number, aliases: readonly Node[]): JsonValue {
    if (this.#isAborted) return null;
    if (depth > CONFIG_LIMITS.depth) return this.#abort(node, path, TOO_DEEP);
    if (aliases.length > 0 && ++this.#aliasedValues > CONFIG_LIMITS.aliasedValues)
      return this.#abort(node, path, TOO_MANY_ALIASED);
    if (isAlias(node)) {
      const target = node.resolve(this.#problems.document as Document);
      if (target === undefined) {
        this.#problems.addUnknownAlias(node, path);
        return null;
      }
      if (aliases.includes(target)) return this.#abort(node, path, `alias *${node.source} contains itself`);
      return this.#read(target, path, depth + 1, [...aliases, target]);
    }
    if (isMap(node)) return this.#readMap(node, path, depth, aliases);
    if (isSeq(node))
      return node.items.map((item, index) => this.#read(item, [...path, index], depth + 1, aliases));
    return isScalar(node) ? this.#readScalar(node, path) : null;
  }

  #readMap(map: YAMLMap, path: KeyPath, depth: number, aliases: readonly Node[]): JsonValue {
    const result: Record<string, JsonValue> = {};
    let merged: Record<string, JsonValue> | undefined;
    const firstKeys = new Map<string, unknown>();
    for (const pair of map.items) {
      const name = keyName(pair);
      if (this.#isAborted || !this.#chargeLength(name ?? "", pair.key, path)) return null;
      const keyPath = [...path, name ?? ""];
      if (name === null) {
        this.#problems.addUnusableKey(pair.key, path);
      } else if (name === FORBIDDEN_KEY) {
        this.#reject(pair.key, keyPath, `the key "${name}" is not allowed: use another name`);
      } else if (isMerge(pair)) {
        merged ??= {};
        for (const value of [this.#read(pair.value, path, depth + 1, aliases)].flat()) {
          // Of several merged mappings, the first one wins.
          if (isObject(value))
            for (const [key, item] of Object.entries(value)) {
              if (!Object.hasOwn(merged, key)) merged[key] = item;
            }
          else if (!this.#isAborted)
            this.#reject(pair.value, path, "<< needs a mapping, or a list of mappings");
        }
      } else if (firstKeys.has(name)) {
        const line = this.#problems.lineOf(firstKeys.get(name));
        this.#reject(pair.key, keyPath, `duplicate key "${name}": it is already set on line ${line}`);
      } else {
        firstKeys.set(name, pair.key);
        result[name] = this.#read(pair.value, keyPath, depth + 1, aliases);
      }
    }
    return merged === undefined ? result : Object.assign(merged, result);
  }

  #readScalar(node: Scalar, path: KeyPath): JsonValue {
    const { value, source = "" } = node;
    if (!this.#chargeLength(source, node, path)) return null;
    if (value === null || typeof value === "boolean" || typeof value === "number") {
      // A tag such as !!int states the type.
      return toScalar(value, node.tag === undefined ? source : String(value ?? ""));
    }
    // The parser produces dates only after a %YAML 1.1 directive.
    if (value instanceof Date && node.tag === undefined) return source;
    if (typeof value !== "string")
      return this.#reject(node, path, "must be text, a number, true, false or null");
    if (!value.includes("$") || isCommandPath(path)) return value;
    const secrets: string[] = [];
    const { text, problems } = expandVariables(value, this.#env, (name, used) => {
      if (used === "" || !isSecretPath([name])) return;
      this.#problems.secretValues.add(used);
      secrets.push(name);
    });
    const kind = publishedKindOf(path);
    const key = String(path.at(-1));
    const tracked = kind === "attribute" ? secretsUsedIn(value, this.#env, key) : [];
    if (tracked.some((each) => !isDistinctive(each.value)))
      this.secretAttributes.add(attributeEntry(key, text));
    if (secrets[0] !== undefined && !isExtensionKey(String(path[0]))) {
      const problem = `uses the secret \${${secrets[0]}}, and service discovery publishes this ${kind}`;
      if (kind === "tag") return this.#reject(node, path, `${problem}: remove it`);
      // Not an error, because templates and triggers may need the attribute.
      if (kind === "attribute" && tracked.length === 0 && !isSecretAttribute(key, text))
        this.#problems.warn(path, `${problem}: add "secret" to the attribute's name to keep it private`);
    }
    for (const problem of problems) {
      const isHidden = problem.startsWith('"') && isHiddenValue(path, value);
      const message = isHidden
        ? "contains an invalid variable reference: write $$ for a literal dollar sign"
        : problem;
      if (isExtensionKey(String(path[0]))) this.#deferred.push({ node, path, message });
      else this.#reject(node, path, message);
    }
    if (!this.#chargeLength(text.slice(value.length), node, path)) return null;
    return node.type === "PLAIN" && text !== value ? readUnquoted(text) : text;
  }

  /** Adds text to the expanded length. Above the limit, aborts and returns false: aliases can repeat long values. */
  #chargeLength(text: string, node: unknown, path: KeyPath): boolean {
    this.#expandedLength += text.length;
    if (this.#expandedLength <= CONFIG_LIMITS.expandedLength) return true;
    this.#abort(node, path, TOO_MUCH_TEXT);
    return false;
  }

  #reject(node: unknown, path: KeyPath, message: string): null {
    this.#problems.add(rangeOf(node), path, message);
    return null;
  }

  #abort(node: unknown, path: KeyPath, message: string): null {
    this.#isAborted = true;
    this.#problems.add(rangeOf(node), path.slice(0, 8), message, { isLineHidden: true });
    return null;
  }
}
