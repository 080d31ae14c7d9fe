import type { Clock } from "../../../common/async/clock.js";
import type { RequestCounters, ServerCounters } from "../../../common/model/requests.js";
import type { RunningTraffic } from "../file/driver.js";
import type { RuntimeChannel } from "./cli.js";

/** The type mask of `show stat` that selects the totals of frontends and backends. Source: management manual. */
const FRONTENDS_AND_BACKENDS = 1 + 2;

/** @throws ClusterduckError UNREACHABLE or TIMED_OUT. */
export async function queryTraffic(channel: RuntimeChannel): Promise<RunningTraffic | null> {
  return parseTraffic(await channel.run(["show info", `show stat -1 ${FRONTENDS_AND_BACKENDS} -1`]));
}

/** Sums the request and error counters in the output of `show info` and `show stat`. Null for any other text. */
export function parseTraffic(text: string): RunningTraffic | null {
  const info = (name: string): string => new RegExp(`^${name}: (\\d+)$`, "m").exec(text)?.[1] ?? "";
  const lines = text.split("\n");
  const header = lines.findIndex((line) => line.startsWith("# pxname,"));
  if (header < 0 || info("Pid") === "") return null;
  const columns = lines[header]?.slice(2).split(",") ?? [];
  const sum = { requests: 0, errors: 0 };
  let http: RunningTraffic["http"];
  for (const line of lines.slice(header + 1)) {
    const cells = line.split(",");
    const count = (name: string): number => Number(cells[columns.indexOf(name)] ?? 0);
    const isHttp = cells[columns.indexOf("mode")] === "http";
    if (cells[1] === "FRONTEND" && isHttp) {
      sum.requests += count("req_tot");
      sum.errors += count("hrsp_5xx");
    } else if (cells[1] === "BACKEND" && !isHttp) {
      // In TCP mode, failed connections are the only visible errors.
      sum.requests += count("stot");
      sum.errors += count("econ");
    } else if (cells[1] === "BACKEND") {
      http = { total: (http?.total ?? 0) + count("stot"), open: (http?.open ?? 0) + count("scur") };
    }
  }
  return {
    worker: `${info("Pid")}@${info("Start_time_sec")}`,
    connections: Number(info("CurrConns")),
    traffic: sum,
    ...(http && { http }),
  };
}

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
export function createCounterReader(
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
    // An error message must not pass for counters that were reset.
    if (lines[0]?.startsWith("# pxname,") !== true) return null;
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
