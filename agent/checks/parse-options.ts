import type { z } from "zod";
import type { CheckConfig } from "../../common/config/checks/index.js";
import { ClusterduckError } from "../../common/errors.js";

/** The nodes of a cluster share one configuration, and so its result. Checks must not modify their options. */
const parsed = new WeakMap<CheckConfig, unknown>();

/**
 * Parses a check's options into their type. They were validated when the configuration file was loaded, but a
 * configuration that another version replicated may still be invalid here.
 * @throws ClusterduckError CONFIG_INVALID, listing every problem.
 */
export function parseOptions<Schema extends z.ZodType>(
  schema: Schema,
  config: CheckConfig,
): z.output<Schema> {
  if (parsed.has(config)) return parsed.get(config) as z.output<Schema>;
  const result = schema.safeParse(config.options, { jitless: true });
  if (result.success) {
    parsed.set(config, result.data);
    return result.data;
  }
  const problems = result.error.issues.map(
    (issue) => `${issue.path.join(".") || "options"} ${issue.message}`,
  );
  throw new ClusterduckError("CONFIG_INVALID", `Invalid health check "${config.id}": ${problems.join("; ")}`);
}
