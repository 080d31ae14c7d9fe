/** Turns the mappings of the configuration's JSON Schema into rows of the reference. */
import { configJsonSchema } from "../../common/config/json-schema.js";
import { code } from "./markdown.js";

export type SchemaPart = {
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, SchemaPart>>;
  readonly title?: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly type?: string | readonly string[];
  readonly const?: string | number | boolean;
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly properties?: Readonly<Record<string, SchemaPart>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: SchemaPart | boolean;
  readonly items?: SchemaPart;
  readonly anyOf?: readonly SchemaPart[];
  readonly oneOf?: readonly SchemaPart[];
};

export type KeyRow = readonly [key: string, type: string, defaultText: string, description: string];

/** A mapping that has a table of its own. */
export type LinkedMapping = { readonly mapping: SchemaPart; readonly link: string };

const SCHEMA: SchemaPart = configJsonSchema();

/** The alternative mappings at a path such as `clusters.nodes`, which leaves out list indexes and user-chosen names. */
export function mappingsAt(path: string): readonly SchemaPart[] {
  let mappings: readonly SchemaPart[] = [SCHEMA];
  for (const key of path === "" ? [] : path.split("."))
    mappings = mappings.flatMap(({ properties }) => mappingsOf(properties?.[key] ?? {}));
  if (mappings.length === 0) throw new Error(`The configuration has no mapping at "${path}"`);
  return mappings;
}

function mappingsOf(part: SchemaPart): readonly SchemaPart[] {
  if (part.$ref === "#/$defs/cluster") return mappingsOf(SCHEMA.$defs?.["cluster"] ?? {});
  if (part.properties !== undefined) return [part];
  const inner = part.items ?? part.additionalProperties;
  if (typeof inner === "object") return mappingsOf(inner);
  return alternativesOf(part).flatMap(mappingsOf);
}

/** Without references, which here are a cluster that has the name of a section. */
function alternativesOf(part: SchemaPart): readonly SchemaPart[] {
  return (part.anyOf ?? part.oneOf ?? []).filter(({ $ref }) => $ref === undefined);
}

export type RowContext = {
  readonly linked: readonly LinkedMapping[];
  /** The nested mappings whose keys the table already lists. */
  readonly listed: Set<string>;
};

/**
 * The row of a key, followed by those of its nested keys that have no table of their own, so that none is left out.
 * Throws if a key has no description.
 */
export function rowsOf(name: string, part: SchemaPart, isRequired: boolean, context: RowContext): KeyRow[] {
  if (part.description === undefined)
    throw new Error(`The key "${name}" has no description: add .describe()`);
  const [description = "", computedDefault] = part.description.split(". Default: ");
  const mappings = mappingsOf(part);
  const targets = mappings.map((mapping) => largestLinkedPart(mapping, context.linked));
  const link = targets.find((target) => target !== undefined)?.link;
  const type = [...new Set(typesOf(part))].join(", ");
  const nested = mappings.flatMap((mapping, at) => {
    const identity = JSON.stringify(mapping.properties);
    if (context.listed.has(identity)) return [];
    context.listed.add(identity);
    const keys = Object.entries(mapping.properties ?? {});
    // A mapping with one key is an alternative form of the value.
    const hasSeveralKeys = keys.length > 1;
    return keys
      .filter(([key]) => targets[at]?.mapping.properties?.[key] === undefined)
      .flatMap(([key, inner]) =>
        rowsOf(`${name}.${key}`, inner, hasSeveralKeys && isRequiredIn(mappings, key), context),
      );
  });
  const defaultText = computedDefault ?? (isRequired ? "required" : formatDefault(part.default));
  return [
    [code(name), link === undefined ? type : `[${type}](${link})`, defaultText, description],
    ...nested,
  ];
}

export function isRequiredIn(mappings: readonly SchemaPart[], key: string): boolean {
  return mappings.every(({ required }) => required?.includes(key));
}

/** The mapping with a table that has the most keys in common with this one, and no others. */
function largestLinkedPart(mapping: SchemaPart, linked: readonly LinkedMapping[]): LinkedMapping | undefined {
  const keysOf = (each: LinkedMapping) => Object.entries(each.mapping.properties ?? {});
  return linked
    .filter((each) => keysOf(each).every(([key, part]) => isSameKey(part, mapping.properties?.[key])))
    .sort((left, right) => keysOf(right).length - keysOf(left).length)[0];
}

function isSameKey(part: SchemaPart, other: SchemaPart | undefined): boolean {
  return other !== undefined && other.description === part.description && other.const === part.const;
}

const TYPE_WORDS: Readonly<Record<string, string>> = { string: "text", object: "mapping", array: "list" };

function typesOf(part: SchemaPart): readonly string[] {
  if (part.title !== undefined) return [part.title];
  const values = part.enum ?? (part.const === undefined ? [] : [part.const]);
  if (values.length > 0) return values.map((value) => code(String(value)));
  if (part.$ref !== undefined) return ["any"];
  if (part.type === undefined) return alternativesOf(part).flatMap(typesOf);
  if (part.type === "integer")
    return [part.maximum === Number.MAX_SAFE_INTEGER ? "number" : `${part.minimum}–${part.maximum}`];
  return [part.type].flat().map((type) => TYPE_WORDS[type] ?? type);
}

/** Empty if the default is empty too. */
function formatDefault(value: unknown): string {
  const text = toFlowYaml(
    Array.isArray(value) && value.length === 1 && typeof value[0] === "string" ? value[0] : value,
  );
  return /^(|\[\]|\{ +\})$/.test(text) ? "" : code(text);
}

function toFlowYaml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(toFlowYaml).join(", ")}]`;
  if (typeof value === "object" && value !== null)
    return `{ ${Object.entries(value)
      .map(([key, item]) => `${key}: ${toFlowYaml(item)}`)
      .join(", ")} }`;
  return typeof value === "string" ? value : (JSON.stringify(value) ?? "");
}
