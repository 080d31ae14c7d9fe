/**
 * Declares configuration keys. Validation, the default, the JSON Schema, the model's field with its type, and the YAML
 * output all follow from one entry in a section:
 *
 *     waitMs: defaulted("wait", duration(TIMER), "10s").describe("Delay before the first notification"),
 */
import { isDeepStrictEqual } from "node:util";
import * as z from "zod";
import { Codec, printValue } from "./codec.js";
import type { ModelOf, SchemaOf, ValueType } from "./codec.js";
import { shownDefaults } from "./hints.js";
import type { ShownDefault } from "./hints.js";
import type { Place } from "./place.js";

/** A required key, or one whose schema has its own default. */
export function key<Name extends string, Type extends ValueType>(name: Name, type: Type) {
  return new Key<Name, ParsedOf<Type>, ModelOf<Type>>(name, type, schemaOf(type));
}

/** A key with a default, which is written as in YAML. */
export function defaulted<Name extends string, Type extends ValueType>(
  name: Name,
  type: Type,
  value: Partial<z.input<SchemaOf<Type>>> | z.input<SchemaOf<Type>>,
) {
  const schema = schemaOf(type);
  const needsParsing = schema.type === "pipe" || typeof value === "object";
  const withDefault = needsParsing ? schema.prefault(value) : schema.default(value);
  return new Key<Name, ParsedOf<Type>, ModelOf<Type>>(name, type, withDefault);
}

/** A key without a default. If it is not set, its field is absent. */
export function optional<Name extends string, Type extends ValueType>(name: Name, type: Type) {
  return optionalOr(name, type, undefined).printedIfEmpty();
}

/** A key without a default. If it is not set, its field is null. */
export function nullable<Name extends string, Type extends ValueType>(name: Name, type: Type) {
  return optionalOr(name, type, null);
}

/** Like `defaulted`, but `fallback` is a value of the model, and rules can tell whether the key is set. */
export function optionalOr<Name extends string, Type extends ValueType, const Fallback>(
  name: Name,
  type: Type,
  fallback: Fallback,
) {
  type Model = Fallback extends ModelOf<Type> ? ModelOf<Type> : ModelOf<Type> | Fallback;
  return new Key<Name, ParsedOf<Type> | undefined, Model>(name, type, schemaOf(type).optional(), fallback);
}

type ParsedOf<Type extends ValueType> = z.output<SchemaOf<Type>>;

function schemaOf(type: ValueType): z.ZodType {
  return "schema" in type ? type.schema : type;
}

/** The methods that return the key complete its declaration, and change it in place. */
class Key<Name extends string, Parsed, Model> {
  readonly name: Name;
  schema: z.ZodType<Parsed>;
  readonly #codec: Codec<z.ZodType, unknown> | null;
  readonly #fallback: unknown;
  #absentIf: unknown;
  #printedIfAbsent: unknown;
  #isPrintedIfEmpty = false;

  constructor(name: Name, type: ValueType, schema: z.ZodType, fallback?: unknown) {
    this.name = name;
    this.schema = schema as z.ZodType<Parsed>;
    this.#codec = "schema" in type ? (type as Codec<z.ZodType, unknown>) : null;
    this.#fallback = fallback;
  }

  /** The text that editors and the reference show. If the default is not a fixed value, end with `. Default: TEXT`. */
  describe(description: string): this {
    this.schema = this.schema.describe(description);
    return this;
  }

  /** Shows a default in editors and in the reference, without changing the model. By default, that of `optionalOr`. */
  showDefault(value = this.#fallback as ShownDefault): this {
    shownDefaults.add(this.schema, { value });
    return this;
  }

  /** Leaves the field out if it has this value, so that the hash of a configuration without the key stays the same. */
  absentIf<const Value extends Model>(value: Value) {
    this.#absentIf = value;
    return this as Key<Name, Parsed, unknown> as Key<Name, Parsed, Exclude<Model, Value> | undefined>;
  }

  /** What an absent field means, as a value of the model. */
  printedIfAbsent(value: Model | Parsed): this {
    this.#printedIfAbsent = value;
    return this;
  }

  /** Without this, an empty value is printed as `Unset`. */
  printedIfEmpty(): this {
    this.#isPrintedIfEmpty = true;
    return this;
  }

  /** The schema's output if the file does not have the key. */
  get unsetValue(): Parsed | undefined {
    return this.schema.type === "optional" ? undefined : this.schema.safeParse(undefined).data;
  }

  load(parsed: unknown = this.unsetValue, section: Place): Model {
    if (parsed === undefined) return this.#fallback as Model;
    const value = this.#codec === null ? parsed : this.#codec.load(parsed, section.at(this.name));
    return (isDeepStrictEqual(value, this.#absentIf) ? undefined : value) as Model;
  }

  print(value: unknown = this.#printedIfAbsent): unknown {
    if (value === undefined) return undefined;
    const isEmpty = value === "" || (typeof value === "object" && Object.keys(value ?? {}).length === 0);
    if (isEmpty && !this.#isPrintedIfEmpty) return new Unset(value);
    return this.#codec === null ? printValue(this.schema, value) : this.#codec.print(value);
  }
}

/** A setting that is not in the file. The model has null, 0, or an empty text, list or mapping for it. */
export class Unset {
  readonly empty: unknown;

  constructor(empty: unknown) {
    this.empty = empty;
  }
}

type Mapping = Readonly<Record<string, unknown>>;
/** Keys by the names of their fields in the model. Messages and the JSON Schema list them in this order. */
export type KeyTable = Readonly<Record<string, Pick<Key<string, unknown, unknown>, KeyMember>>>;
type KeyMember = "name" | "schema" | "unsetValue" | "load" | "print";
type ShapeOf<Keys extends KeyTable> = { [Field in keyof Keys as Keys[Field]["name"]]: Keys[Field]["schema"] };
type ValuesOf<Keys extends KeyTable> = { [Field in keyof Keys]: ReturnType<Keys[Field]["load"]> };
type Defined<Value> = Exclude<Value, undefined>;
type WithoutUndefined<Values> = Readonly<
  { [Field in keyof Values as undefined extends Values[Field] ? never : Field]: Values[Field] } & {
    [Field in keyof Values as undefined extends Values[Field] ? Field : never]?: Defined<Values[Field]>;
  }
>;

/** The validated values, by YAML name. */
export type InputOf<Keys extends KeyTable> = z.output<z.ZodObject<ShapeOf<Keys>, z.core.$strict>>;
/** The model of a section. */
export type FieldsOf<Keys extends KeyTable> = WithoutUndefined<ValuesOf<Keys>>;

/** A mapping with these keys and no others. @param printedFirst See `printKeys`. */
export function section<Keys extends KeyTable>(keys: Keys, printedFirst?: string) {
  return new Codec(
    z.strictObject(shapeOf(keys)),
    (parsed, place) => loadKeys(keys, parsed, place),
    (model) => printKeys<KeyTable>(keys, model, printedFirst),
  );
}

export function shapeOf<Keys extends KeyTable>(keys: Keys): ShapeOf<Keys> {
  return Object.fromEntries(Object.values(keys).map(({ name, schema }) => [name, schema])) as ShapeOf<Keys>;
}

/** Keys that `parsed` lacks get their defaults, so it can be the expansion of a shorthand. */
export function loadKeys<Keys extends KeyTable>(keys: Keys, parsed: Mapping, place: Place): FieldsOf<Keys> {
  const model: Record<string, unknown> = {};
  for (const [field, each] of Object.entries(keys)) {
    const value = each.load(parsed[each.name], place);
    if (value !== undefined) model[field] = value;
  }
  return model as FieldsOf<Keys>;
}

/** @param first YAML names, separated by spaces. The other keys follow in the order of their declaration. */
export function printKeys<Keys extends KeyTable>(
  keys: Keys,
  model: { readonly [Field in keyof Keys]?: ValuesOf<Keys>[Field] | undefined },
  first?: string,
): Mapping {
  const form: Record<string, unknown> = {};
  for (const name of first?.split(" ") ?? []) form[name] = undefined;
  for (const [field, each] of Object.entries(keys)) form[each.name] = each.print(model[field]);
  return form;
}

/** The YAML names of the keys that have another value than their default. */
export function givenKeys(keys: KeyTable, parsed: Mapping): readonly string[] {
  return Object.values(keys)
    .filter(({ name, unsetValue }) => !isDeepStrictEqual(parsed[name], unsetValue))
    .map(({ name }) => name);
}

/** Separates the fields of `keys` from the rest of a model. */
export function splitFields<Keys extends KeyTable, Model extends Mapping>(keys: Keys, model: Model) {
  const own: Record<string, unknown> = {};
  const rest: Record<string, unknown> = {};
  for (const [field, value] of Object.entries(model)) (field in keys ? own : rest)[field] = value;
  return [own as FieldsOf<Keys>, rest as Omit<Model, keyof Keys>] as const;
}
