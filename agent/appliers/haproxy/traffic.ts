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
