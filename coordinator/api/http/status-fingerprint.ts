import type { Plain } from "../../../common/wire/plain.js";

/** Fields that change even when nothing happens: ages, counters and measurements. */
const VOLATILE_FIELDS: ReadonlySet<string> = new Set([
  ...["uptimeSeconds", "asOf", "commitIndex", "appliedIndex", "ageMs", "heartbeatAgeMs", "latencyMs"],
  ...["selfDoubt", "selfDoubtCause", "lastHeardAt", "matchIndex", "connections", "traffic"],
]);

/** Equal for responses that differ only in volatile fields. */
export function statusFingerprintOf(status: Plain): string {
  return JSON.stringify(status, (key, value: unknown) => (VOLATILE_FIELDS.has(key) ? undefined : value));
}
