import { NO_REQUESTS } from "../../../common/model/requests.js";
import type { RequestCounters, ServerCounters } from "../../../common/model/requests.js";

const COUNTER = /::rq_(total|success|error)::(\d+)$/;

/** Reads each host's request counters from the text of Envoy's `/clusters`. A restart shows only in their decrease. */
export function hostRequestsIn(clusters: string): RequestCounters {
  const hosts = new Map<string, ServerCounters>();
  for (const line of clusters.split("\n")) {
    const match = COUNTER.exec(line);
    if (match === null || match[2] === "0") continue;
    const host = line.slice(0, match.index);
    const [backend = "", ...parts] = host.split("::");
    const server = parts.join("::").replace(/^\//, "unix:/");
    const count = Number(match[2]);
    const outcome = match[1] === "success" ? { succeeded: count } : { failed: count };
    const before = hosts.get(host) ?? { backend, server, ...NO_REQUESTS };
    hosts.set(host, { ...before, ...(match[1] === "total" ? { sent: count, balanced: count } : outcome) });
  }
  return { epoch: "", servers: [...hosts.values()] };
}
