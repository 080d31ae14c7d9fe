import * as z from "zod";
import { messageOf } from "../../errors.js";
import type { KeyPath, PathSegment } from "../json.js";

/** Reports an error thrown by `parse` as a Zod issue of the current value. */
export function tryParse<Result>(context: z.RefinementCtx, parse: () => Result): Result {
  try {
    return parse();
  } catch (thrown) {
    return refuseValue(context, messageOf(thrown));
  }
}

/** Reports the current value as invalid. A transform returns the result in place of its output. */
export function refuseValue(context: z.RefinementCtx, message: string): never {
  context.addIssue({ code: "custom", message });
  return z.NEVER;
}

/** Text that is refused if `problemOf` returns a message. */
export function checkedText(problemOf: (text: string) => string | null) {
  return z.string().superRefine((text, context) => {
    const message = problemOf(text);
    if (message !== null) refuseValue(context, message);
  });
}

/** Reports a key or a key path of the current mapping as invalid. */
export function refuseKey(context: z.RefinementCtx, key: PathSegment | KeyPath, message: string): void {
  context.addIssue({ code: "custom", path: [key].flat(), message });
}

/** A check that makes Zod skip the rules of the enclosing mappings, which would get an invalid value unconverted. */
export function abortIfInvalid(payload: z.core.ParsePayload): void {
  payload.issues = payload.issues.map((issue) => ({ ...issue, continue: false }));
}
