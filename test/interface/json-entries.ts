/** Turns JSON values, JSON Schemas and OpenAPI documents into baseline entries. */
import { requirement } from "./baseline.js";
import type { Entries } from "./baseline.js";

export type Schema = {
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, Schema>>;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
};

type Body = { readonly content?: Readonly<Record<string, { readonly schema?: Schema }>> };
type Operation = {
  readonly parameters?: readonly { name: string; in: string; required?: boolean; schema?: Schema }[];
  readonly requestBody?: Body;
  readonly responses?: Readonly<Record<string, Body>>;
};
export type OpenApi = {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
};

/** Every path in a value, with its type unless it is null. */
export function valueEntries(path: string, value: unknown): Entries {
  if (value === null) return [path];
  if (Array.isArray(value)) return [path, ...value.flatMap((item) => valueEntries(`${path}[]`, item))];
  if (typeof value !== "object") return [path, `${path}: ${typeof value}`];
  return [path, ...Object.entries(value).flatMap(([key, item]) => valueEntries(`${path}.${key}`, item))];
}

/** The keys of an object, or of the objects in a list. */
export function topLevelEntries(path: string, value: unknown): Entries {
  if (Array.isArray(value))
    return [`${path}[]`, ...value.flatMap((item) => topLevelEntries(`${path}[]`, item))];
  return Object.keys(value as object).map((key) => `${path}.${key}`);
}

type SchemaOptions = {
  /** Users write this data, so a required key is a requirement on them. */
  readonly isInput: boolean;
  /** References to these definitions are expanded. Other references are listed by name. */
  readonly definitions?: Readonly<Record<string, Schema>>;
};

/** Keys, types and enum values. Variants of a union are told apart by their `type` key. */
export function schemaEntries(base: string, schema: Schema, options: SchemaOptions): Entries {
  if (schema.$ref !== undefined) {
    const name = schema.$ref.split("/").at(-1) ?? "";
    // Leaving the definition out ends the expansion of a recursive one.
    const { [name]: definition, ...definitions } = options.definitions ?? {};
    if (definition !== undefined) return schemaEntries(base, definition, { ...options, definitions });
    return options.definitions === undefined ? [`${base}: ${name}`] : [];
  }
  const variant = schema.properties?.["type"]?.const;
  const path = typeof variant === "string" ? `${base}(${variant})` : base;
  const below = (suffix: string, inner: Schema | boolean | undefined): Entries =>
    typeof inner === "object" ? schemaEntries(`${path}${suffix}`, inner, options) : [];
  const values = schema.enum ?? ("const" in schema ? [schema.const] : []);
  const required = options.isInput ? (schema.required ?? []) : [];
  return [
    ...[schema.type ?? []].flat().map((type) => `${path}: ${type}`),
    ...values.map((value) => `${path} = ${JSON.stringify(value)}`),
    ...required.map((key) => requirement(`${path}: object`, key)),
    ...Object.entries(schema.properties ?? {}).flatMap(([key, inner]) => {
      const entries = below(`.${key}`, inner);
      return entries.length > 0 ? entries : [`${path}.${key}`];
    }),
    ...below(".*", schema.additionalProperties),
    ...below("[]", schema.items),
    ...[schema.anyOf, schema.oneOf, schema.allOf].flat().flatMap((inner) => below("", inner)),
  ];
}

/** Routes with their parameters, bodies and responses, and the schemas that these refer to. */
export function openApiEntries({ paths, components }: OpenApi): Entries {
  const routes = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, operation]) =>
      operationEntries(`${method.toUpperCase()} /api/v1${path}`, operation),
    ),
  );
  const schemas = Object.entries(components.schemas).flatMap(([name, schema]) =>
    schemaEntries(name, schema, { isInput: false }),
  );
  return [...routes, ...schemas];
}

function operationEntries(
  route: string,
  { parameters = [], requestBody, responses = {} }: Operation,
): Entries {
  const bodyEntries = (name: string, body: Body | undefined, isInput: boolean): Entries =>
    Object.entries(body?.content ?? {}).flatMap(([mediaType, { schema = {} }]) => [
      `${route} ${name} as ${mediaType}`,
      ...schemaEntries(`${route} ${name}`, schema, { isInput }),
    ]);
  return [
    route,
    ...parameters.flatMap(({ name, in: place, required, schema = {} }) => [
      ...schemaEntries(`${route} ${place} ${name}`, schema, { isInput: true }),
      ...(required === true ? [requirement(route, name)] : []),
    ]),
    ...bodyEntries("body", requestBody, true),
    ...Object.entries(responses).flatMap(([status, body]) => [
      `${route} ${status}`,
      ...bodyEntries(status, body, false),
    ]),
  ];
}
