import * as z from "zod";

/** The meaning of a schema whose input types do not show it. Used by coerce.ts. */
export type SchemaHint = "duration" | "subsecond" | "path";

export const hints = z.registry<{ readonly hint: SchemaHint }>();

/** How the number that a schema produces is written in YAML, such as 1000 as `1s`. */
export const formats = z.registry<{ readonly format: (value: number) => string | number }>();

/** A value of the model. */
export type ShownDefault = string | number | boolean | { readonly host: string; readonly port: number };

/** The default of a key that validation leaves unset, because other code applies it. Only the JSON Schema reads it. */
export const shownDefaults = z.registry<{ readonly value: ShownDefault }>();
