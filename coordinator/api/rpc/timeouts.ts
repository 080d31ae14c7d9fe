import { invalidArgument } from "../../../common/errors.js";
import { DEFAULT_DRAIN_TIMEOUT_MS } from "../../../common/model/restart.js";
import { DAY_MS, formatDuration } from "../../../common/text/duration.js";
import type { StartRestartRequest } from "../../../proto/gen/clusterduck/v1/control_pb.js";

/** @throws ClusterduckError INVALID_ARGUMENT */
export function readDrainTimeout({ drainTimeoutMs }: Pick<StartRestartRequest, "drainTimeoutMs">): number {
  return readTimeout("drain timeout", drainTimeoutMs ?? DEFAULT_DRAIN_TIMEOUT_MS, 0);
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function readTimeout(name: string, timeoutMs: number, minSeconds: number): number {
  if (timeoutMs >= minSeconds * 1_000 && timeoutMs <= DAY_MS) return Math.round(timeoutMs);
  const given = Number.isFinite(timeoutMs) ? formatDuration(timeoutMs) : timeoutMs;
  throw invalidArgument(`${name} ${given}`, `${minSeconds}s to 24h`);
}
