import { readFile } from "node:fs/promises";

import type { Endpoint } from "./driver.js";

/** Columns 2 to 4 of the kernel's table: local address, remote address, state. Source: proc_net_tcp in Linux's documentation. */
const ROW = /^[ \t]*\d+: [0-9A-F]+:([0-9A-F]{4}) [0-9A-F]+:[0-9A-F]{4} ([0-9A-F]{2}) /gm;
const ESTABLISHED = "01";
const LISTEN = "0A";

export type PortUse = {
  /** Ports of the endpoints that nobody listens on. */
  readonly deaf: readonly number[];
  /** Connections to the others, open now. */
  readonly connections: number;
};

/** Who listens and talks on TCP endpoints of this host; null where the system does not tell (only Linux does). */
export async function portUse(endpoints: readonly Endpoint[]): Promise<PortUse | null> {
  const tables = await Promise.all(
    ["/proc/net/tcp", "/proc/net/tcp6"].map((path) => readFile(path, "latin1").catch(() => null)),
  );
  const text = tables.filter((table) => table !== null).join("");
  return text === "" ? null : readPortUse(text, new Set(endpoints.map(({ port }) => port)));
}

export function readPortUse(table: string, ports: ReadonlySet<number>): PortUse {
  const listening = new Set<number>();
  let connections = 0;
  for (const [, local = "", state] of table.matchAll(ROW)) {
    const port = Number.parseInt(local, 16);
    if (!ports.has(port)) continue;
    if (state === LISTEN) listening.add(port);
    else if (state === ESTABLISHED) connections++;
  }
  return { deaf: [...ports].filter((port) => !listening.has(port)).sort((a, b) => a - b), connections };
}
