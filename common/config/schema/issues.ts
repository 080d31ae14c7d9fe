import * as z from "zod";
import { messageOf } from "../../errors.js";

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
