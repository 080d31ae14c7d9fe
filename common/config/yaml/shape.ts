import type * as z from "zod";
import { isObject } from "./preprocess.js";
import type { JsonValue, PathSegment } from "../json.js";
import { hints } from "../schema/hints.js";
import type { SchemaHint } from "../schema/hints.js";

type Schema = z.core.$ZodType;
type Definition = z.core.$ZodTypes["_zod"]["def"];

const SCALARS = ["string", "number", "boolean"] as const;

/** The kinds of input that the Zod schema accepts at one path, with unions, defaults and transforms resolved. */
export class SchemaShape {
  /** Alternatives: a value is valid if one of them accepts it. */
  readonly schemas: readonly Schema[];
  readonly types = new Set<Definition["type"]>();
  readonly literals = new Set<unknown>();
  readonly hints = new Set<SchemaHint>();
  /** Numbers and booleans are accepted only as a way to write text, as in a header. */
  isText = false;
  /** Any JSON value is accepted, and its type matters. */
  isJson = false;
  defaultValue: unknown;
  /** The fixed keys of a mapping that also accepts user-defined keys, as a node does. Otherwise empty. */
  readonly fixedKeys: string[] = [];
  readonly #objects: z.core.$ZodObjectDef[] = [];
  readonly #items: Schema[] = [];
  readonly #entries: Schema[] = [];
  #discriminator: string | undefined;
  readonly #children = new Map<string | number | null, SchemaShape>();
  readonly #variants = new Map<z.core.$ZodObjectDef, SchemaShape>();
  readonly #objectSchemas: Schema[] = [];

  constructor(schemas: readonly Schema[]) {
    this.schemas = schemas;
    for (const schema of schemas) this.#add(schema);
  }

  hasKey(key: PathSegment): boolean {
    return this.#objects.some(({ shape }) => Object.hasOwn(shape, key));
  }

  /** The union member that a mapping selects with its `type` or `via`, or this shape if there is none. */
  variantFor(value: JsonValue): SchemaShape {
    const key = this.#discriminator;
    if (key === undefined || !isObject(value)) return this;
    const chosen = this.#objectSchemas.filter((schema) =>
      schema._zod.propValues?.[key]?.has(value[key] as string),
    );
    const definition = chosen[0]?._zod.def as z.core.$ZodObjectDef | undefined;
    if (definition === undefined) return this;
    const variant = this.#variants.get(definition) ?? new SchemaShape(chosen);
    this.#variants.set(definition, variant);
    return variant;
  }

  /** The shape of a list item (for a number) or of a mapping's value (for a key). */
  child(segment: PathSegment): SchemaShape {
    if (this.isJson) return this;
    const id = typeof segment === "number" ? 0 : this.hasKey(segment) ? segment : null;
    const child =
      this.#children.get(id) ?? new SchemaShape(typeof id === "number" ? this.#items : this.#valuesOf(id));
    this.#children.set(id, child);
    return child;
  }

  #valuesOf(key: string | null): readonly Schema[] {
    if (key === null) return [...this.#entries, ...this.#objects.flatMap(catchallOf)];
    return this.#objects.flatMap(({ shape }) => (Object.hasOwn(shape, key) ? [shape[key] as Schema] : []));
  }

  #add(schema: Schema): void {
    const definition = schema._zod.def as Definition;
    const hint = hints.get(schema)?.hint;
    if (hint !== undefined) this.hints.add(hint);
    if ("defaultValue" in definition) this.defaultValue = definition.defaultValue;
    if ("innerType" in definition) return this.#add(definition.innerType);
    this.types.add(definition.type);
    switch (definition.type) {
      case "pipe":
        if ((definition.out._zod.def as { transform?: unknown }).transform === String) this.isText = true;
        return this.#add(definition.in._zod.def.type === "transform" ? definition.out : definition.in);
      case "union": {
        const types = definition.options.map((option) => option._zod.def.type);
        if (SCALARS.every((type) => types.includes(type))) this.isText = true;
        if ("discriminator" in definition) this.#discriminator ??= String(definition.discriminator);
        for (const option of definition.options) this.#add(option);
        return;
      }
      case "object":
        this.#objects.push(definition);
        this.#objectSchemas.push(schema);
        if (catchallOf(definition).length > 0) this.fixedKeys.push(...Object.keys(definition.shape));
        return;
      case "array":
        this.#items.push(definition.element);
        return;
      case "record":
        this.#entries.push(definition.valueType);
        return;
      case "enum":
      case "literal":
        for (const literal of schema._zod.values ?? []) this.literals.add(literal);
        return;
      default:
        // `z.json()` is the only recursive schema.
        if (["lazy", "any", "unknown"].includes(definition.type)) this.isJson = true;
    }
  }
}

function catchallOf({ catchall }: z.core.$ZodObjectDef): Schema[] {
  return catchall === undefined || catchall._zod.def.type === "never" ? [] : [catchall];
}
