import * as z from "zod";
import { durationMs, redisConnectionShape } from "./common-options.js";

/** Options of the Redis check `info`, which evaluates the replies to ROLE and INFO. */
export const infoOptions = z.strictObject({
  ...redisConnectionShape,
  require_role: z
    .enum(["primary", "replica"])
    .optional()
    .describe("Keep nodes in the other role out of rotation, on standby"),
  max_lag: durationMs
    .optional()
    .describe("Degrade a replica whose last contact with its primary is older than this"),
  max_lag_bytes: z
    .int()
    .min(0)
    .optional()
    .describe("Degrade a replica that has received, but not applied, more than this many bytes"),
  stale_replica: z
    .enum(["degraded", "failed", "allowed"])
    .default("degraded")
    .describe(
      "Outcome for a replica that is disconnected from its primary. Use `allowed` if stale reads are acceptable",
    ),
  canary: z
    .string()
    .min(1)
    .max(512)
    .optional()
    .describe(
      "Name of an expiring key that each check writes on a primary: the only reliable test that writes work",
    ),
});
export type InfoOptions = z.infer<typeof infoOptions>;
