import * as z from "zod";

/** What a schema stands for, where its types do not show it. interpret.ts reads it. */
export type Hint = "duration" | "path";

export const hints = z.registry<{ readonly hint: Hint }>();
