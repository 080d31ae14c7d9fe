/** Moves Redis clusters from Sentinel to the coordinators. At no time do both perform failovers. */
import { rm } from "node:fs/promises";
import { setTimeout as delay } from "node:timers/promises";

import { systemClock } from "../../common/async/clock.js";
import { withDeadline } from "../../common/async/deadline.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { printReadiness } from "../output/print-readiness.js";
import type { CliSession } from "../client/session.js";
import { policyIn, timeoutsFor, withClusters, withFailover } from "./clusters-yaml.js";
import type { FoundCluster } from "./clusters-yaml.js";
import { discoverClusters, connectAll } from "./discover.js";
import type { Logins } from "./logins.js";
import { monitorAgain } from "./restore.js";
import { writeSaved } from "./saved-settings.js";
import type { SavedSettings } from "./saved-settings.js";
import type { SentinelLink } from "./sentinel-connection.js";
import type { TlsPlan } from "./tls.js";

const POLL_INTERVAL_MS = 200;
/** The time that health checks get to reach every node with the generated settings. */
const ROLES_TIMEOUT_MS = 30_000;

export type AdoptOptions = {
  readonly addresses: readonly string[];
  readonly logins: Logins;
  readonly tls: TlsPlan;
  /** Where the Sentinels' settings are saved for `sentinels restore`. */
  readonly file: string;
  readonly isDryRun: boolean;
  /** Continue even if the readiness checklist fails. */
  readonly isForced: boolean;
};

/** Takes over the clusters. On failure, undoes its changes or prints what remains. @throws ClusterduckError */
export async function adopt(session: CliSession, options: AdoptOptions): Promise<void> {
  const { control, call, io } = session;
  const { addresses, logins, tls, file } = options;
  const sentinels = await connectAll(addresses, logins, tls);
  try {
    const saved: SavedSettings = { version: 1, logins, sentinels: [] };
    for (const sentinel of sentinels)
      saved.sentinels.push({
        address: sentinel.address,
        tls: sentinel.tls,
        watches: [...(await sentinel.monitored())],
      });
    const config = await control.getConfig({}, call);
    const clusters = await discoverClusters(sentinels, saved, tls, config.yaml);
    const staged = withClusters(config.yaml, clusters);
    const final = withFailover(
      staged,
      clusters.map(({ name }) => name),
      "auto",
    );
    for (const cluster of clusters) io.out(formatCluster(cluster, staged));
    io.out(`monitored by Sentinel at ${sentinels.map(({ address }) => address).join(", ")}\n`);
    // An invalid final configuration is refused before anything changes.
    await control.applyConfig({ yaml: final, isDryRun: true, ifRevision: config.revision }, call);
    if (options.isDryRun) {
      io.err("Nothing was done (--dry-run)\n");
      return;
    }
    await takeOver(session, { sentinels, saved, clusters, config, staged, final }, options);
    io.err(`The coordinators now handle failover. To undo this, run: duckctl sentinels restore ${file}\n`);
  } finally {
    for (const sentinel of sentinels) sentinel.close();
  }
}

type Takeover = {
  readonly sentinels: readonly SentinelLink[];
  readonly saved: SavedSettings;
  readonly clusters: readonly FoundCluster[];
  /** The configuration before the takeover. */
  readonly config: { readonly yaml: string; readonly revision: bigint };
  /** The configuration with the clusters and `failover: off`. */
  readonly staged: string;
  /** The same with `failover: auto`. */
  readonly final: string;
};

async function takeOver(
  session: CliSession,
  { sentinels, saved, clusters, config, staged, final }: Takeover,
  { file, isForced }: AdoptOptions,
): Promise<void> {
  const { control, call, io } = session;
  // The undo steps also run after Ctrl-C, which aborts `call.signal`.
  const undoCall = { ...call, signal: new AbortController().signal };
  const undo: { readonly step: string; readonly run: () => Promise<unknown> }[] = [];
  try {
    await writeSaved(file, saved);
    undo.push({ step: `remove ${file}`, run: () => rm(file) });

    const { revision } = await control.applyConfig({ yaml: staged, ifRevision: config.revision }, call);
    undo.push({
      step: `restore revision ${config.revision} of the configuration`,
      run: () => control.applyConfig({ yaml: config.yaml, ifRevision: revision }, undoCall),
    });
    await withDeadline(systemClock, ROLES_TIMEOUT_MS, (expired) => waitForRoles(session, clusters, expired));
    await requireReadiness(session, clusters, isForced);

    undo.push({
      step: "restore monitoring on the Sentinels",
      run: () => monitorAgain(sentinels, saved, new Map()),
    });
    for (const [at, { watches }] of saved.sentinels.entries())
      for (const { name } of watches) await sentinels[at]?.remove(name);
    // No undo from here on: the next request may enable failover even if it fails, and Sentinel must not also run it.
    undo.splice(0);
    await control.applyConfig({ yaml: final, ifRevision: revision }, call).catch((thrown: unknown) => {
      io.err(
        `The Sentinels have stopped monitoring, but automatic failover may still be off. Set failover: auto (duckctl config edit), or run: duckctl sentinels restore ${file}\n`,
      );
      throw thrown;
    });
  } catch (thrown) {
    for (const { step, run } of undo.toReversed()) {
      try {
        await run();
      } catch (cause) {
        io.err(`Could not ${step}: ${messageOf(cause)}. The Sentinels' settings are in ${file}\n`);
        break;
      }
    }
    throw thrown;
  }
}

function formatCluster({ name, nodes, duplicates, downAfterMs }: FoundCluster, yaml: string): string {
  const policy = policyIn(yaml, name);
  const timeouts = Object.entries(timeoutsFor(downAfterMs)).map(([key, value]) =>
    policy[key] === value ? `${key} ${value}` : `${key} ${String(policy[key])} (already configured)`,
  );
  return (
    `cluster ${name} with nodes ${nodes.join(", ")}\n` +
    [...(duplicates ?? [])]
      .map(([addr, kept]) => `  ${addr} is left out: it is the same Redis server as ${kept}\n`)
      .join("") +
    `  down-after-milliseconds ${downAfterMs} becomes failover_policy: ${timeouts.join(", ")}\n`
  );
}

/** Waits until health checks have found each node's Redis role. @throws ClusterduckError COMMAND_FAILED */
async function waitForRoles(
  { control, call }: CliSession,
  clusters: readonly FoundCluster[],
  expired: AbortSignal,
): Promise<void> {
  for (const { name, nodes } of clusters) {
    for (;;) {
      const { nodes: listed } = await control.listNodes({ cluster: name }, call);
      const unknown = nodes.filter((addr) => !listed.some((node) => node.addr === addr && node.role !== ""));
      if (unknown.length === 0) break;
      if (expired.aborted) {
        const causes = unknown.map(
          (addr) =>
            `${addr} (${listed.find((node) => node.addr === addr)?.cause ?? `not a node of ${name}`})`,
        );
        throw new ClusterduckError(
          "COMMAND_FAILED",
          `The coordinators cannot determine the role of ${causes.join(", ")}`,
          {
            hint: "Pass the passwords and certificates with --sentinel-conf FILE. Certificate files must exist on the hosts of the coordinators and agents",
          },
        );
      }
      await delay(POLL_INTERVAL_MS, undefined, { signal: call.signal });
    }
  }
}

/** Prints each cluster's checklist. @throws ClusterduckError CONFLICT if an item fails */
async function requireReadiness(
  session: CliSession,
  clusters: readonly FoundCluster[],
  isForced: boolean,
): Promise<void> {
  const { control, call, io } = session;
  const failed: string[] = [];
  for (const { name } of clusters) {
    const report = await control.checkFailover({ cluster: name }, call);
    // The checklist evaluates the mode that the cluster is about to get.
    printReadiness(io, "table", { ...report, mode: "auto" });
    if (!report.isReady) failed.push(name);
  }
  if (failed.length === 0) return;
  const problem = `the failover checklist failed for ${failed.join(", ")}`;
  if (isForced) return io.err(`warning: ${problem}; continuing because of --force\n`);
  throw new ClusterduckError("CONFLICT", `Failover stays with the Sentinels: ${problem}`, {
    hint: "Fix the failed items and run the command again, or accept the risk with --force",
  });
}
