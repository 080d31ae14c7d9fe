/** The parameters of `POST /pre-stop` on the agent's socket. */
import { invalidArgument } from "../../../common/errors.js";
import { parseDuration } from "../../../common/text/duration.js";
import type { ServerSelector } from "./select-server.js";

/** Leaves Redis a third of the 30 s that Kubernetes allows a pod by default. */
export const PRE_STOP_TIMEOUT = "20s";
const TIMEOUT_MAX_MS = 3_600_000;

/** @throws ClusterduckError INVALID_ARGUMENT */
export function parsePreStopQuery(query: URLSearchParams): {
  readonly selector: ServerSelector;
  readonly timeoutMs: number;
} {
  const { timeout = PRE_STOP_TIMEOUT, ...selector } = Object.fromEntries(query);
  const unknown = Object.keys(selector).find((key) => !["server", "cluster", "pid"].includes(key));
  if (unknown !== undefined)
    throw invalidArgument(`parameter ${JSON.stringify(unknown)}`, "server, cluster, pid or timeout");
  const pid = query.get("pid");
  if (pid !== null && !/^[1-9]\d*$/.test(pid))
    throw invalidArgument(`PID ${JSON.stringify(pid)}`, "a positive whole number");
  const timeoutMs = parseDuration(timeout);
  if (timeoutMs <= 0 || timeoutMs > TIMEOUT_MAX_MS)
    throw invalidArgument(`timeout ${JSON.stringify(timeout)}`, "1ms to 1h");
  return { selector, timeoutMs };
}
