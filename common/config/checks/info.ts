import * as z from "zod";
import { durationMs, redisConnectionShape } from "./common-options.js";

/** Options of the Redis check `info`, which evaluates the replies to ROLE and INFO. */
export const infoOptions = z.strictObject({
  ...redisConnectionShape,
  /** A node with any other role is degraded. */
  require_role: z.enum(["primary", "replica"]).optional(),
  /** A replica is degraded if its last contact with the primary is older than this. */
  max_lag: durationMs.optional(),
  /** A replica is degraded if it has received, but not applied, more than this many bytes. */
  max_lag_bytes: z.int().min(0).optional(),
  /** How to rate a replica that is disconnected from its primary and serves stale data. */
  stale_replica: z.enum(["degraded", "failed", "allowed"]).default("degraded"),
  /**
   * An expiring key that every check writes on a primary: the only reliable test that writes work. Off by default,
   * because it changes the user's data.
   */
  canary: z.string().min(1).max(512).optional(),
});
export type InfoOptions = z.infer<typeof infoOptions>;
