import * as z from "zod";
import { mapValues } from "../../map-values.js";
import { formats } from "./hints.js";
import type { Place, ReportKey } from "./place.js";
import { name, path } from "./values.js";
import { refuseKey } from "./issues.js";

/** A type of value whose form in the model differs from its form in the file. */
export class Codec<Schema extends z.ZodType, Model> {
  readonly schema: Schema;
  /** Converts the schema's output to the model. Runs only if the whole file is valid. */
  readonly load: (parsed: z.output<Schema>, place: Place) => Model;
  /** Converts the model back to the keys and units of the file. Only replicated sections are printed. */
  readonly print: (model: Model) => unknown;

  constructor(
    schema: Schema,
    load: (parsed: z.output<Schema>, place: Place) => Model,
    print: (model: Model) => unknown = (model) => model,
  ) {
    this.schema = schema;
    this.load = load;
    this.print = print;
  }

  /** Adds a rule that involves several keys. It gets them by their YAML names. */
  check(rule: (value: z.output<Schema>, report: ReportKey) => void): Codec<Schema, Model> {
    const schema = this.schema.superRefine((value, context) =>
      rule(value, (key, message) => refuseKey(context, key, message)),
    );
    return new Codec(schema, this.load, this.print);
  }

  /** Converts the model further, for fields that do not correspond to exactly one key. */
  map<Next>(convert: (model: Model, place: Place) => Next, print?: (model: Next) => unknown) {
    return new Codec(this.schema, (parsed, place) => convert(this.load(parsed, place), place), print);
  }
}

/** A codec, or a schema whose output is already the model. */
export type ValueType =
  | z.ZodType
  | { readonly schema: z.ZodType; load(parsed: never, place: Place): unknown };
export type SchemaOf<Type extends ValueType> = Type extends { schema: z.ZodType } ? Type["schema"] : Type;
export type ModelOf<Type> = Type extends { load(parsed: never, place: Place): infer Model }
  ? Readonly<Model>
  : DeepReadonly<z.output<Type>>;

type DeepReadonly<Value> = Value extends readonly (infer Item)[]
  ? readonly DeepReadonly<Item>[]
  : { readonly [Key in keyof Value]: DeepReadonly<Value[Key]> };

/** Prints the output of a schema in the unit that is registered for it, if any. */
export function printValue(schema: z.core.$ZodType, value: unknown): unknown {
  const { def } = (schema as z.core.$ZodTypes)._zod;
  if ("innerType" in def) return printValue(def.innerType, value);
  return typeof value === "number" ? (formats.get(schema)?.format(value) ?? value) : value;
}

/** Prints options that keep their YAML names in the model. */
export function printOptions(shape: z.ZodRawShape, options: Readonly<Record<string, unknown>>) {
  return mapValues(options, (value, key) => (shape[key] ? printValue(shape[key], value) : value));
}

/** A schema whose output is already the model, but which is printed in another form. */
export function printedAs<Type extends z.ZodType>(schema: Type, print: (model: ModelOf<Type>) => unknown) {
  return new Codec(schema, (parsed) => parsed as ModelOf<Type>, print);
}

/** A file system path, which is absolute in the model. */
export const resolvedPath = new Codec(path, (text, place) => place.resolve(text));

/** @param list The schema of the list, if it is not a plain array of items. */
export function listOf<Schema extends z.ZodType, Model>(
  item: Codec<Schema, Model>,
  list: z.ZodType<z.output<Schema>[]> = z.array(item.schema),
) {
  return new Codec(
    list,
    (items, place): readonly Model[] => items.map((each, index) => item.load(each, place.at(index))),
    (items) => items.map(item.print),
  );
}

/** A mapping with user-chosen names. */
export function byName<Schema extends z.ZodType, Model>(entry: Codec<Schema, Model>, names = name) {
  return new Codec(
    z.record(names, entry.schema),
    (entries, place) => mapValues(entries, (each, key) => entry.load(each, place.at(key))),
    (entries) => mapValues(entries, entry.print),
  );
}

/** One of several mappings, selected by the key `type`. */
export function byType<Variant extends Exclude<ValueType, z.ZodType>>(variants: readonly Variant[]) {
  type Typed = { readonly type: string };
  const codecs = variants as unknown as readonly Codec<z.ZodType, ModelOf<Variant>>[];
  const variantOf = (value: unknown) =>
    codecs.find(({ schema }) => schema._zod.propValues?.["type"]?.has((value as Typed).type));
  const union: z.ZodType = z.discriminatedUnion("type", codecs.map(({ schema }) => schema) as [z.ZodObject]);
  return new Codec(
    union as z.ZodType<z.output<Variant["schema"]>>,
    (parsed, place) => variantOf(parsed)?.load(parsed, place) as ModelOf<Variant>,
    (model) => variantOf(model)?.print(model),
  );
}
