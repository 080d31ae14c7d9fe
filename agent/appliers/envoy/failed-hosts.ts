import type { Clock } from "../../../common/async/clock.js";
import { commaList } from "../../../common/text/name-list.js";

/** Long enough for a dead node to leave rotation, and for a returning one to pass Envoy's own checks. */
const GRACE_MS = 10_000;

/** Returns a function that finds, in the text of Envoy's `/clusters`, the nodes that only its own checks keep out. */
export function createFailedHostCheck(
  clock: Pick<Clock, "monotonicMs">,
): (clusters: string) => readonly string[] {
  let sinceMs = new Map<string, number>();
  return (clusters) => {
    const nowMs = clock.monotonicMs();
    const failed = clusters.split("\n").flatMap((line) => {
      const [host = "", flags = ""] = line.split("::health_flags::");
      return flags.includes("failed_active_hc") && !flags.includes("eds") ? host.replace("::", "/") : [];
    });
    sinceMs = new Map(failed.map((host) => [host, sinceMs.get(host) ?? nowMs]));
    const names = [...sinceMs].flatMap(([host, atMs]) => (nowMs - atMs >= GRACE_MS ? host : []));
    return names.length === 0
      ? []
      : [`Envoy sends no traffic to ${commaList(names, 3)}: its own health check fails`];
  };
}
