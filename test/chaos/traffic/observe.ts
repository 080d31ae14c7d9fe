/** Reads what DNS, the trigger and duckctl report, with hosts instead of their addresses. */
import { Resolver } from "node:dns/promises";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import type { LogLine } from "../real/managers.js";
import type { Ending } from "./history.js";
import type { TrafficHosts } from "./hosts.js";
import { DNS_PORT } from "./installation.js";
import type { TrafficInstallation } from "./installation.js";
import { PROXY_HOST } from "./schedule.js";

type StatusJson = {
  readonly headline: string;
  readonly clusters: readonly { readonly healthy: number }[];
  readonly problems: readonly { readonly subject: string; readonly message: string }[];
};

export async function queryDns(hosts: TrafficHosts): Promise<Ending["dns"]> {
  const resolver = new Resolver({ timeout: 1_000, tries: 1 });
  resolver.setServers([`${hosts.at(PROXY_HOST).ip}:${DNS_PORT}`]);
  return resolver.resolve4("shop.service.duck").then(
    (ips) => ips.map((ip) => hosts.named(ip)),
    ({ code }: NodeJS.ErrnoException) => (code === "ENODATA" || code === "ENOTFOUND" ? [] : null),
  );
}

/** The text of each run is its list, as JSON. */
export function triggerRuns(hosts: TrafficHosts): readonly LogLine[] {
  const lines = hosts.named(readFileSync(join(hosts.folder, "triggered"), { encoding: "utf8", flag: "a+" }));
  return [...lines.matchAll(/^(\d+) (.+)\n/gm)].map(([, time, text = ""]) => ({
    wallMs: Number(time),
    text,
  }));
}

export async function queryStatus(
  hosts: TrafficHosts,
  installation: TrafficInstallation,
): Promise<Ending["status"]> {
  const query = async (...args: readonly string[]) =>
    JSON.parse(hosts.named(await installation.duckctl(...args, "-o", "json")));
  try {
    const { headline, clusters, problems }: StatusJson = await query("status");
    return {
      headline,
      healthy: clusters[0]?.healthy ?? 0,
      problems: problems.map(({ subject, message }) => `${subject}: ${message}`),
      nodes: await query("nodes", "list", "shop"),
    };
  } catch (thrown) {
    hosts.note(`OPERATOR status: ${(thrown as Error).message}`);
    return null;
  }
}

/** Empty if the command fails. A restore discards the events before it, but the programs' logs have them. */
export async function queryEvents(installation: TrafficInstallation): Promise<readonly LogLine[]> {
  const output = await installation.duckctl("events").catch(() => "");
  return [...output.matchAll(/^(\S+Z) +\S+ +(\S+) .* {2}(\S.*)$/gm)]
    .filter(([line]) => !/ run\.(queued|started|finished .* succeeded$)/.test(line))
    .map(([, time = "", type, message]) => ({ wallMs: Date.parse(time), text: `${type}: ${message}` }));
}
