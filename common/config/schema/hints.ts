import * as z from "zod";

/** The meaning of a schema whose input types do not show it. Used by coerce.ts. */
export type SchemaHint = "duration" | "path";

export const hints = z.registry<{ readonly hint: SchemaHint }>();
