/** Carries out a planned adoption. At no time do both the Sentinels and the coordinators perform failovers. */
import { rm } from "node:fs/promises";

import type { GetStatusResponse } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliSession } from "../client/session.js";
import { printReadiness } from "../output/print-readiness.js";
import { queryEndpoints } from "./client-endpoints.js";
import { listWatches } from "./discover.js";
import type { DiscoveredCluster, SentinelWatch } from "./discover.js";
import { isSameServer } from "./distinct-servers.js";
import { monitoredAs, restoreOptions, startMonitoring } from "./monitoring.js";
import { strangersOn } from "./redis-servers.js";
import { savedLogin, writeSaved } from "./saved-settings.js";
import type { SavedSettings } from "./saved-settings.js";
import { savingFailures, stopMonitoring } from "./sentinel-connection.js";
import type { SentinelLink } from "./sentinel-connection.js";
import {
  allFinished,
  failOn,
  setModes,
  uninterrupted,
  VERIFIABLE_LEVEL,
  waitUntilClear,
  warnOf,
  withUndo,
} from "./steps.js";
import type { Gate, Obstacle, OnFailure } from "./steps.js";

export const NOT_ADOPTED = "Failover stays with the Sentinels";
/** The checklist item on Sentinels that monitor the servers. */
const SENTINEL_CHECK = "sentinel";

export type Takeover = {
  /** In the order of `saved.sentinels`. */
  readonly sentinels: readonly SentinelLink[];
  readonly watches: readonly SentinelWatch[];
  readonly saved: SavedSettings;
  readonly clusters: readonly DiscoveredCluster[];
  readonly names: readonly string[];
  /** The status and the configuration before the takeover. */
  readonly status: GetStatusResponse;
  readonly config: { readonly yaml: string; readonly revision: bigint };
  /** The configuration with the clusters, in a mode that changes no roles. */
  readonly staged: string;
};

export function startObserving(session: CliSession, plan: Takeover): Promise<void> {
  return withUndo(session, "Check the clusters with duckctl config show", async (onFailure) => {
    await stage(session, plan, onFailure);
    for (const cluster of plan.names)
      printReadiness(session.io, "table", await session.control.checkFailover({ cluster }, session.call));
  });
}

export async function takeOver(session: CliSession, plan: Takeover, file: string, gate: Gate): Promise<void> {
  const { sentinels, watches, clusters, names, status } = plan;
  const wayBack = `duckctl sentinels restore ${file}`;
  const accepted = new Set<string>();
  gate(await savingFailures(sentinels));
  await withUndo(session, `Run: ${wayBack}`, async (onFailure) => {
    await writeSaved(file, plan.saved);
    onFailure(`remove ${file}`, () => rm(file));
    const strangers = Promise.all(
      clusters.map(({ primary, tls, login }) => strangersOn({ address: primary, tls, login }, sentinels)),
    );
    await stage(session, plan, onFailure);
    // Not forcible: two systems would promote different replicas.
    failOn((await strangers).flat(), NOT_ADOPTED);
    gate(await runChecklists(session, names, accepted));
    gate(await queryEndpoints(session, status, names, sentinels[0] as SentinelLink));
    failOn(await changesSincePlan(plan), NOT_ADOPTED);
    session.call.signal.throwIfAborted();
    onFailure("restore monitoring on the Sentinels", () => monitorAgain(session, plan));
    await allFinished(watches.map(({ sentinel, primary }) => stopMonitoring(sentinel, primary.name)));
  });
  // No undo from here on: the next request may enable failover even if it fails, and Sentinel must not also run it.
  await setModes(session, clusters, () => "auto").catch((thrown: unknown) => {
    session.io.err(
      `The Sentinels have stopped monitoring, but automatic failover may still be off. Set failover: auto (duckctl config edit), or run: ${wayBack}\n`,
    );
    throw thrown;
  });
  for (const name of names) {
    const remaining = await waitUntilClear(session, () => unfinished(session, plan, name, accepted)).catch(
      (thrown: unknown) => {
        session.io.err(
          `The Sentinels have stopped monitoring and failover is auto, but the result is not verified. Run duckctl status, or go back with: ${wayBack}\n`,
        );
        throw thrown;
      },
    );
    failOn(
      remaining,
      `${name} has failover: auto, but the takeover is incomplete (to go back, run ${wayBack})`,
      "COMMAND_FAILED",
    );
  }
}

/** Adds the clusters, and waits until the health checks see the roles that the Sentinels report. */
async function stage(
  session: CliSession,
  { config, staged, clusters }: Takeover,
  onFailure: OnFailure,
): Promise<void> {
  const { control } = session;
  const call = uninterrupted(session);
  const { revision } = await control.applyConfig({ yaml: staged, ifRevision: config.revision }, call);
  onFailure(`restore revision ${config.revision} of the configuration`, () =>
    control.applyConfig({ yaml: config.yaml, ifRevision: revision }, call),
  );
  for (const cluster of clusters)
    failOn(
      await waitUntilClear(session, () => unexpectedRoles(session, cluster)),
      NOT_ADOPTED,
      "COMMAND_FAILED",
    );
}

async function unexpectedRoles(
  { control, call }: CliSession,
  { name, nodes, primary, down }: DiscoveredCluster,
): Promise<readonly Obstacle[]> {
  const { nodes: listed } = await control.listNodes({ cluster: name }, call);
  return nodes.flatMap((addr) => {
    const { role = "", cause = `not a node of ${name}` } = listed.find((node) => node.addr === addr) ?? {};
    if (down.includes(addr) || role === (addr === primary ? "primary" : "replica")) return [];
    return role === ""
      ? {
          message: `the coordinators cannot determine the role of ${addr} (${cause})`,
          hint: "The coordinators and agents need a route to this address, the certificate files, and an info health check with the password from --sentinel-conf FILE",
        }
      : {
          message: `${addr} is a ${role}, which is not the role that the Sentinels report`,
          hint: "Run the command again when Sentinel has reconfigured the servers",
        };
  });
}

/** Prints each cluster's checklist, and adds the items that are not ok to `accepted`, as "CLUSTER CHECK". */
async function runChecklists(
  { control, call, io }: CliSession,
  names: readonly string[],
  accepted: Set<string>,
): Promise<readonly Obstacle[]> {
  const failed: Obstacle[] = [];
  for (const cluster of names) {
    const report = await control.checkFailover({ cluster }, call);
    // The checklist evaluates the state that the cluster is about to get.
    const items = report.items.filter(({ check }) => check !== SENTINEL_CHECK);
    const isReady = items.every(({ result }) => result !== "failed");
    printReadiness(io, "table", { ...report, items, isReady, mode: "auto" });
    for (const { check, result, nodes } of items)
      if (result === "failed" || (result === "warning" && nodes.includes(report.primary)))
        accepted.add(`${cluster} ${check}`);
    if (!isReady)
      failed.push({
        message: `the failover checklist failed for ${cluster}`,
        hint: items.some(({ check, result }) => check === "commands" && result === "failed")
          ? "Fix the failed items, or give the health check another user with duckctl config edit, and run the command again"
          : "Fix the failed items and run the command again",
      });
  }
  return failed;
}

async function changesSincePlan({ sentinels, watches }: Takeover): Promise<readonly Obstacle[]> {
  const isPlanned = (now: SentinelWatch): boolean =>
    watches.some(({ sentinel, primary }) => sentinel === now.sentinel && isSameServer(primary, now.primary));
  return (await listWatches(sentinels))
    .filter((now) => !isPlanned(now))
    .map(({ primary }) => ({
      message: `the primary of ${primary.name} has just changed`,
      hint: "Run the command again",
    }));
}

function monitorAgain(session: CliSession, { sentinels, saved }: Takeover): Promise<void> {
  return allFinished(
    sentinels.map(async (sentinel, at) => {
      for (const watch of saved.sentinels[at]?.watches ?? []) {
        if ((await monitoredAs(sentinel, watch.name)) !== undefined) continue;
        await startMonitoring(sentinel, watch, savedLogin(saved, watch.name));
        warnOf(session, await restoreOptions(sentinel, watch));
      }
    }),
  );
}

/** What still keeps the coordinators from being the only system that would fail over this cluster. */
async function unfinished(
  { control, call }: CliSession,
  { sentinels, status }: Takeover,
  cluster: string,
  accepted: ReadonlySet<string>,
): Promise<readonly Obstacle[]> {
  for (const sentinel of sentinels)
    if ((await monitoredAs(sentinel, cluster).catch(() => undefined)) !== undefined)
      return [
        {
          message: `Sentinel ${sentinel.address} monitors it again`,
          hint: `Stop the program that configures this Sentinel, and run SENTINEL REMOVE ${cluster}`,
        },
      ];
  const { items, primary, guardedNodes } = await control.checkFailover({ cluster }, call);
  const { failovers } = await control.listFailovers({ cluster }, call);
  const hint = `Run duckctl failovers check ${cluster}`;
  const isAccepted = (check: string): boolean => accepted.has(`${cluster} ${check}`);
  const failed = items.filter(({ check, result }) => result === "failed" && !isAccepted(check));
  // A cluster that was forced despite a failed item may never get further.
  if (items.some(({ result }) => result === "failed")) return failed;
  if (failovers.find(({ outcome }) => outcome === "done")?.to !== primary)
    return [{ message: `the leader has not recorded ${primary} as the primary`, hint }];
  if (isAccepted("fencing") || status.featureLevel < VERIFIABLE_LEVEL) return [];
  return guardedNodes.includes(primary)
    ? items.filter(
        ({ check, result, nodes }) => check === "fencing" && result !== "ok" && nodes.includes(primary),
      )
    : [{ message: `the agent of ${primary} has not started fencing`, hint }];
}
