import type { Clock } from "../../../common/async/clock.js";
import type { RequestCounters, ServerCounters } from "../../../common/model/requests.js";
import type { RunningTraffic } from "../file/driver.js";
import type { RuntimeChannel } from "./cli.js";

/** The type mask of `show stat` that selects backends and servers. Source: management manual. */
const BACKENDS_AND_SERVERS = 2 + 4;
/** A query takes 0.1 s for 10,000 servers, so this keeps its share of the time at a few percent. */
const PAUSE_PER_SERVER_MS = 0.5;
/** The algorithms that spread one client's requests over all servers. */
const SPREADING = new Set(["roundrobin", "static-rr", "leastconn", "random"]);

/**
 * Returns a function that reads the request counters of the HTTP servers. An idle HAProxy is not queried: the function
 * returns the same object until a counter may have changed.
 */
export function createRequestReader(
  channel: RuntimeChannel,
  clock: Pick<Clock, "monotonicMs">,
): (running: RunningTraffic | null) => Promise<RequestCounters | null> {
  let last: { counters: RequestCounters; running: RunningTraffic; nextMs: number } | null = null;
  return async (running) => {
    if (running?.http === undefined) return null;
    if (last?.running.worker === running.worker) {
      const isIdle = last.running.http?.open === 0 && last.running.http.total === running.http.total;
      if (isIdle || clock.monotonicMs() < last.nextMs) return last.counters;
    }
    const lines = (await channel.run([`show stat -1 ${BACKENDS_AND_SERVERS} -1`])).split("\n");
    const counters = { epoch: running.worker, servers: serverCountersIn(lines) };
    last = { counters, running, nextMs: clock.monotonicMs() + lines.length * PAUSE_PER_SERVER_MS };
    return counters;
  };
}

function serverCountersIn([header = "", ...lines]: readonly string[]): readonly ServerCounters[] {
  const columns = new Map(header.split(",").map((name, at) => [name, at]));
  const servers: ServerCounters[] = [];
  let isSpreading = false;
  // A backend's line follows those of its servers.
  for (const line of lines.reverse()) {
    const cells = line.replaceAll(/"(?:[^"]|"")*"/g, "").split(",");
    const cell = (name: string): string => cells[columns.get(name) ?? -1] ?? "";
    const sum = (...names: readonly string[]): number =>
      names.reduce((total, name) => total + (Number(cell(name)) || 0), 0);
    const [backend = "", server = ""] = cells;
    if (server === "BACKEND") isSpreading = SPREADING.has(cell("algo"));
    else if (cell("mode") === "http" && sum("stot") > 0)
      servers.push({
        backend,
        server,
        sent: sum("stot"),
        // A cookie or a stick table bypasses the algorithm, and `lbtot` with it.
        balanced: isSpreading ? sum("lbtot") : 0,
        succeeded: sum("hrsp_1xx", "hrsp_2xx", "hrsp_3xx", "hrsp_4xx"),
        failed: sum("hrsp_5xx", "eresp"),
        unreached: sum("econ", "wretr", "wredis"),
      });
  }
  return servers;
}
