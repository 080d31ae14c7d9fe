/**
 * Gives the installation a past of 30 days.
 *
 * The outages, maintenance and configuration changes are scripted, but they really happen: the coordinators start with
 * their clocks in the past, and the time between the steps is skipped. The coordinators therefore record the
 * availability, events, incidents and trigger runs themselves. The check latency and replication lag of that time are
 * generated numbers.
 */
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { realDisk } from "../../coordinator/log/storage/disk.js";
import { ClusterMeasurements } from "../../coordinator/measurements/cluster-measurements.js";
import { MEASUREMENTS_FILE, saveMeasurements } from "../../coordinator/measurements/measurements-file.js";
import { SERIES_MINUTE_MS } from "../../coordinator/measurements/series.js";
import { until } from "../support/until.js";
import { CLUSTERS, CLUSTERS_YAML, FOLDER, startInstallation } from "./installation.js";
import type { Installation } from "./installation.js";

/** Times in this file are minutes before the present. */
const HOUR = 60;
const DAY = 24 * HOUR;
const START = 31 * DAY;

type Outage = { readonly nodes: readonly string[]; readonly from: number; readonly minutes: number };

const OUTAGES = {
  shop: { nodes: ["10.0.4.12:8080"], from: 12 * DAY, minutes: 95 },
  queue: { nodes: CLUSTERS.queue.nodes, from: 19 * HOUR, minutes: 3 },
  api: { nodes: ["10.0.2.13:8080", "10.0.2.14:8080"], from: 9 * HOUR, minutes: 38 },
} as const satisfies Record<string, Outage>;

const SKIPPED_FILE = join(FOLDER, "skipped-seconds");

/**
 * Runs inside each coordinator, before its own code. The coordinator's clock starts at `Date.now()`, and also counts
 * the time for which the host was suspended, which it reads from the uptime. `Date.now()` itself never jumps, because
 * the coordinator would record a jump as time without data.
 */
const PAST_CLOCK = `
import { existsSync, readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
const [{ now }, { uptime }, file] = [Date, os, ${JSON.stringify(SKIPPED_FILE)}];
Date.now = () => now() - ${START * SERIES_MINUTE_MS};
os.uptime = () => uptime() + (existsSync(file) ? Number(readFileSync(file, "utf8")) : 0);
syncBuiltinESMExports();
`;

/** Resolves in the present, with no node down and one in maintenance. */
export async function startWithHistory(): Promise<Installation> {
  const NODE_OPTIONS = `--import data:text/javascript,${encodeURIComponent(PAST_CLOCK)}`;
  const installation = await startInstallation({ NODE_OPTIONS });
  const { duckctl } = installation;
  const applyConfig = (yaml: string): Promise<string> => {
    writeFileSync(join(FOLDER, "clusters.yaml"), yaml);
    return duckctl("config", "apply", join(FOLDER, "clusters.yaml"), "--yes");
  };
  await untilDown(installation, 0);

  await playOutage(installation, OUTAGES.shop);
  await skipTo(6 * DAY);
  const secondYaml = CLUSTERS_YAML.replace("roundrobin", "leastconn");
  await applyConfig(secondYaml);
  await playOutage(installation, OUTAGES.queue);
  await playOutage(installation, OUTAGES.api);
  await skipTo(5 * HOUR);
  await applyConfig(secondYaml.replace("- 10.0.2.16:8080", "- { addr: 10.0.2.16:8080, weight: 50 }"));
  await skipTo(80);
  await duckctl(
    ..."nodes maintenance shop 10.0.4.14:8080 --for 4h --yes --reason".split(" "),
    "kernel update",
  );
  await skipTo(0);

  const series = generateMeasurements();
  await installation.restartCoordinators((dataDir) =>
    saveMeasurements({ all: () => series }, { disk: realDisk, path: join(dataDir, MEASUREMENTS_FILE) }),
  );
  await untilDown(installation, 0);
  return installation;
}

async function skipTo(minutesAgo: number): Promise<void> {
  writeFileSync(`${SKIPPED_FILE}.new`, String((START - minutesAgo) * 60));
  renameSync(`${SKIPPED_FILE}.new`, SKIPPED_FILE);
  // A coordinator reads the uptime at most once per second.
  await delay(1_100);
}

async function playOutage(installation: Installation, { nodes, from, minutes }: Outage): Promise<void> {
  process.stdout.write(`Playing an outage of ${nodes.join(" and ")}\n`);
  await skipTo(from);
  for (const addr of nodes) installation.stopNode(addr);
  await untilDown(installation, nodes.length);
  await skipTo(from - minutes);
  await Promise.all(nodes.map(installation.startWebNode));
  await untilDown(installation, 0);
}

/** Waits until `count` nodes are down, all others are healthy, and an incident is open unless `count` is 0. */
export async function untilDown({ query }: Installation, count: number): Promise<void> {
  const total = Object.values(CLUSTERS).flatMap(({ nodes }) => nodes).length;
  let seen = "";
  const isReached = async (): Promise<boolean> => {
    const nodes = await query<{ state: string }[]>("nodes", "list");
    const all = await query<{ state: string }[]>("incidents", "list");
    const incidents = all.filter(({ state }) => state !== "over");
    const [down, healthy] = ["down", "healthy"].map(
      (each) => nodes.filter(({ state }) => state === each).length,
    );
    seen = `${down} down, ${healthy} healthy, open incidents: ${JSON.stringify(incidents)}`;
    return down === count && healthy === total - count && incidents.length === Math.min(count, 1);
  };
  // Queries fail during a leader election.
  const onError = (thrown: unknown): false => {
    seen = String(thrown);
    return false;
  };
  await until(
    () => isReached().catch(onError),
    () => `${count} of ${total} nodes are down; last seen: ${seen}`,
    120_000,
  );
}

/** Latency and lag follow a daily cycle with noise. They rise while other nodes of the cluster are down. */
function generateMeasurements() {
  const nowMinute = Math.floor(Date.now() / SERIES_MINUTE_MS);
  const noise = (spread: number): number => Math.exp(spread * (Math.random() + Math.random() - 1));
  return Object.entries(CLUSTERS).flatMap(([cluster, { isRedis, latencyMs, nodes }]) => {
    const measurements = new ClusterMeasurements();
    const outage = (OUTAGES as Record<string, Outage | undefined>)[cluster];
    const measured = nodes.map((addr) => ({ addr, node: measurements.addNode(addr) }));
    for (let ago = START; ago >= 0; ago -= ago > DAY ? 20 : 1) {
      const minute = nowMinute - ago;
      const isOutage = outage !== undefined && ago <= outage.from && ago > outage.from - outage.minutes;
      const load = (1 + 0.2 * Math.sin((2 * Math.PI * minute) / DAY)) * noise(0.4) * (isOutage ? 2 : 1);
      for (const [at, { addr, node }] of measured.entries()) {
        if (isOutage && outage.nodes.includes(addr)) continue;
        // The last minute outweighs the real checks that follow, which a busy machine slows down.
        for (let left = ago === 0 ? 50_000 : 20; left > 0; left--)
          measurements.addLatency(node, minute, latencyMs * load * noise(0.7));
        if (!isRedis || at === 0) continue;
        const lagBytes = 2_000 * load * noise(1.5);
        for (const { series } of [node, measurements]) series.addLag(minute, lagBytes);
      }
    }
    const ofNodes = measured.map(({ addr, node }) => ({ cluster, addr, series: node.series }));
    return [{ cluster, addr: "", series: measurements.series }, ...ofNodes];
  });
}
