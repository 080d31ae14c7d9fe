import type { z } from "zod";
import type { CheckConfig } from "../common/config/checks/index.js";
import { ClusterduckError } from "../common/errors.js";

/**
 * Parses a check's options into their type. They were validated when the configuration file was loaded, but a
 * configuration that another version replicated may still be invalid here.
 * @throws ClusterduckError CONFIG_INVALID, listing every problem.
 */
export function parseOptions<Schema extends z.ZodType>(
  schema: Schema,
  config: CheckConfig,
): z.output<Schema> {
  const result = schema.safeParse(config.options);
  if (result.success) return result.data;
  const problems = result.error.issues.map(
    (issue) => `${issue.path.join(".") || "options"} ${issue.message}`,
  );
  throw new ClusterduckError("CONFIG_INVALID", `Invalid health check "${config.id}": ${problems.join("; ")}`);
}
