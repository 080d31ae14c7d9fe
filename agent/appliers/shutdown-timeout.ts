/** After a reload, nginx and HAProxy close the connections of their old workers when a timeout expires. */
import { DAY_MS } from "../../common/text/duration.js";

export const SHUTDOWN_TIMEOUT_PATTERN =
  /^(?:[^#\n\r\u2028\u2029]*[;}])?[ \t]*(hard-stop-after|worker_shutdown_timeout)\s+["']?([^\s;"']+)/m;
const UNIT_MS: Readonly<Record<string, number>> = {
  us: 0.001,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: DAY_MS,
  w: 7 * DAY_MS,
};

/** The timeout that a configuration sets. 0 if it sets none. */
export function shutdownTimeoutMsIn(text: string): number {
  const [, directive, value = ""] = SHUTDOWN_TIMEOUT_PATTERN.exec(text) ?? [];
  const defaultUnit = directive === "hard-stop-after" ? "ms" : "s";
  return [...value.matchAll(/(\d{1,10})([a-z]*)/g)].reduce(
    (sum, [, digits, unit]) => sum + Number(digits) * (UNIT_MS[unit || defaultUnit] ?? 0),
    0,
  );
}
