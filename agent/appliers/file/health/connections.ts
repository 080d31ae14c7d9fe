import { readFile } from "node:fs/promises";

import type { Endpoint } from "../driver.js";

/** Matches the local port and the state in a row of /proc/net/tcp. Source: proc_net_tcp in the Linux documentation. */
const ROW = /^[ \t]*\d+: [0-9A-F]+:([0-9A-F]{4}) [0-9A-F]+:[0-9A-F]{4} ([0-9A-F]{2}) /gm;
const ESTABLISHED = "01";
const LISTEN = "0A";

export type PortUsage = {
  /** The ports without a listening socket. */
  readonly closed: readonly number[];
  /** The number of established connections to the ports. */
  readonly connections: number;
};

/** Reads the listeners and connections of local TCP ports from /proc. Null if unavailable, as on non-Linux systems. */
export async function readPortUsage(endpoints: readonly Endpoint[]): Promise<PortUsage | null> {
  const tables = await Promise.all(
    ["/proc/net/tcp", "/proc/net/tcp6"].map((path) => readFile(path, "latin1").catch(() => null)),
  );
  const text = tables.filter((table) => table !== null).join("");
  return text === "" ? null : parsePortUsage(text, new Set(endpoints.map(({ port }) => port)));
}

export function parsePortUsage(table: string, ports: ReadonlySet<number>): PortUsage {
  const listening = new Set<number>();
  let connections = 0;
  for (const [, local = "", state] of table.matchAll(ROW)) {
    const port = Number.parseInt(local, 16);
    if (!ports.has(port)) continue;
    if (state === LISTEN) listening.add(port);
    else if (state === ESTABLISHED) connections++;
  }
  return {
    closed: [...ports].filter((port) => !listening.has(port)).sort((a, b) => a - b),
    connections,
  };
}
