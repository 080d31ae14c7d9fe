/** On the leader, disconnects the clients of every former primary that rejects writes, however late they have arrived. */
import { leavesRolesAlone } from "../../../../common/config/cluster-types.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeRef } from "../../../../common/model/node.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { currentPrimary, primaryRecord } from "../../../../coordinator/state/failover/primary.js";
import { clusterConfig, clusterNodes } from "../../../../coordinator/state/state.js";
import { hasBeenPrimary } from "../records.js";
import { StrayClients } from "./stray-clients.js";
import type { StrayClientsOptions, StraySample } from "./stray-clients.js";

type Options = StrayClientsOptions & {
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly logger: Logger;
};

/** The pause between two samples is this share of the time since the server returned or changed its role. */
const PAUSE = { share: 0.25, minMs: 500, maxMs: 10_000 };

/** The returned function stops watching. */
export function watchFormerPrimaries(options: Options): () => void {
  const { replica, log } = options;
  const watches = new Map<string, AbortController>();
  const restart = (cluster: string): void => {
    watches.get(cluster)?.abort();
    watches.delete(cluster);
    const record = primaryRecord(replica.state, cluster);
    if (record === undefined || !log.leadership().isLeader) return;
    const watch = new AbortController();
    watches.set(cluster, watch);
    for (const node of clusterNodes(replica.state, cluster))
      if (node.addr !== record.to && hasBeenPrimary(replica.state, node))
        void watchFormerPrimary(node, { ...options, replacedAtMs: record.end.atMs, signal: watch.signal });
  };
  const restartAll = (): void => Object.keys(replica.state.config.value.clusters).forEach(restart);
  const stops = [
    log.onLeadership(restartAll),
    replica.onApplied(({ command }) => {
      if (command?.type === "endFailover") restart(replica.state.failovers.get(command.id)?.cluster ?? "");
    }),
    () => watches.forEach((watch) => watch.abort()),
  ];
  restartAll();
  return () => stops.forEach((stop) => stop());
}

/**
 * Redis does not say which client it has rejected, so readers are disconnected too. The time between two disconnects
 * therefore doubles: a client that is configured with this address never leaves.
 */
export async function watchFormerPrimary(
  { cluster, addr }: NodeRef,
  options: StrayClientsOptions &
    Pick<Options, "logger"> & { readonly replacedAtMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const { replica, clock, logger, signal } = options;
  const clients = new StrayClients({ cluster, addr }, options);
  let changedMs = clock.monotonicMs() - Math.max(0, clock.wallMs() - options.replacedAtMs);
  /** The last sample that needed no disconnect. */
  let last: StraySample | null = null;
  let [isFirst, wasAway] = [true, false];
  let backoff = { untilMs: 0, nextMs: PAUSE.minMs };
  while (!signal.aborted && replica.state.nodes.has(nodeKey({ cluster, addr }))) {
    // The first sample is only the baseline, so it does not wait long.
    const pauseMs = isFirst ? 0 : (clock.monotonicMs() - changedMs) * PAUSE.share;
    isFirst = false;
    await clock.sleep(Math.min(PAUSE.maxMs, Math.max(PAUSE.minMs, pauseMs)), signal);
    // Without a working primary, the clients have nowhere to go.
    if (signal.aborted || currentPrimary(replica.state, cluster)?.isServing !== true) continue;
    if (leavesRolesAlone(clusterConfig(replica.state, cluster)?.failover)) continue;
    const sample = await clients.sample().catch(() => null);
    const nowMs = clock.monotonicMs();
    if (sample !== null && wasAway) changedMs = nowMs;
    wasAway = sample === null;
    if (sample === null || signal.aborted) continue;
    if (last !== null && (sample.runId !== last.runId || sample.role !== last.role))
      [last, changedMs, backoff] = [sample, nowMs, { untilMs: 0, nextMs: PAUSE.minMs }];
    const mayHaveWriter = await clients.mayHaveWriter();
    // Subscribers and readers cause no error, and a server that stays fenced never gets their data.
    const hasStrays: boolean =
      last === null ? sample.role === "fenced" : sample.rejectedWrites > last.rejectedWrites && mayHaveWriter;
    if (!hasStrays) last = sample;
    if (!hasStrays || nowMs < backoff.untilMs || !(await clients.disconnect())) continue;
    backoff = { untilMs: nowMs + backoff.nextMs, nextMs: 2 * backoff.nextMs };
    // Writes that were rejected just before the disconnect are no reason for another one.
    last = (await clients.sample().catch(() => null)) ?? sample;
    logger.info("failover.clients_disconnected", { cluster, addr, rejected_writes: sample.rejectedWrites });
  }
  clients.close();
}
