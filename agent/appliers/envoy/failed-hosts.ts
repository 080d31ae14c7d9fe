import type { Clock } from "../../../common/async/clock.js";

/** Long enough for a dead node to leave rotation, and for a returning one to pass Envoy's own checks. */
const GRACE_MS = 10_000;
/** Outlier detection lets a node back in for a moment to try it, which does not show that it has recovered. */
const RETRIAL_MS = 5_000;

/** Returns a function that finds, in the text of Envoy's `/clusters`, the nodes in rotation that fail for Envoy. */
export function createFailedHostCheck(
  clock: Pick<Clock, "monotonicMs">,
): (clusters: string) => readonly string[] {
  let failures = new Map<string, { readonly sinceMs: number; readonly untilMs: number }>();
  return (clusters) => {
    const nowMs = clock.monotonicMs();
    const before = failures;
    failures = new Map();
    for (const line of clusters.split("\n")) {
      const [host = "", flags] = line.split("::health_flags::");
      if (flags === undefined || flags.includes("eds")) continue;
      const name = host.replace(/::(\/?)/, (_, slash) => (slash === "" ? "/" : "/unix:/"));
      const known = before.get(name);
      const untilMs = nowMs + (flags.includes("failed_outlier_check") ? RETRIAL_MS : 0);
      if (flags.includes("failed_")) failures.set(name, { sinceMs: known?.sinceMs ?? nowMs, untilMs });
      else if (known !== undefined && nowMs < known.untilMs) failures.set(name, known);
    }
    return [...failures].flatMap(([name, { sinceMs }]) => (nowMs - sinceMs >= GRACE_MS ? name : []));
  };
}
