/** Runs the backups of one cluster in the background, so that a failover does not wait for them, and commits them. */
import { isDeepStrictEqual } from "node:util";
import { withAnySignal } from "../../../../common/async/any-signal.js";
import { backoffMs } from "../../../../common/async/backoff.js";
import type { Clock } from "../../../../common/async/clock.js";
import type { FailoverPolicy } from "../../../../common/config/schema/modules/failover-policy.js";
import { backupHostName } from "../../../../common/display/failover-text.js";
import { messageOf } from "../../../../common/errors.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { formatBytes } from "../../../../common/text/format-bytes.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { datasetId } from "../../../../common/redis/status.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { allows } from "../../../../coordinator/state/features.js";
import type { BackupRequest, SaveDataset } from "./backups.js";
import type { Journal } from "../journal.js";
import type { ClusterObserver } from "../observer.js";
import { backupLimitReason, planBackup } from "../plan/plan-backup.js";
import { backupInProgress, divergedDataset, failedAttempt } from "../reports/problems.js";
import { overwriteId } from "./overwrites.js";
import { serverAt } from "../view.js";
import type { ClusterView, FailoverProblem, LiveServer } from "../view.js";

export type ClusterBackupsOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly observer: Pick<ClusterObserver, "noteAttempt">;
  readonly journal: Pick<Journal, "note">;
  readonly saveDataset: SaveDataset;
  /** Called when a backup has ended. */
  readonly onChange: () => void;
  readonly signal: AbortSignal;
};

type RunningBackup = {
  readonly datasetId: string;
  readonly stopping: AbortController;
  progress?: FailoverProblem;
};

/** A backup or a comparison reads the whole dataset, so a failed one is repeated less often than other actions. */
export const DATASET_BACKOFF = { firstMs: TIMING.restartMs / 2, maxMs: TIMING.rareMs };

export class ClusterBackups {
  readonly #options: ClusterBackupsOptions;
  readonly #running = new Map<string, RunningBackup>();
  /** The policy under which a server's last backup failed. */
  readonly #failedUnder = new Map<string, FailoverPolicy>();

  constructor(options: ClusterBackupsOptions) {
    this.#options = options;
  }

  /** One warning for each running backup. */
  get progress(): readonly FailoverProblem[] {
    return [...this.#running.values()].flatMap(({ progress }) => progress ?? []);
  }

  /** Abandons the backups of datasets that are gone, and ends the backoff of failed ones when the policy changes. */
  observe(view: ClusterView): void {
    for (const [addr, backup] of this.#running) {
      const status = serverAt(view, addr)?.status;
      // A server does not respond while it serializes a large key.
      if (status === null) continue;
      if (status?.role !== "fenced" || datasetId(status) !== backup.datasetId) backup.stopping.abort();
    }
    for (const [addr, policy] of this.#failedUnder) {
      if (isDeepStrictEqual(policy, view.policy)) continue;
      this.#failedUnder.delete(addr);
      this.#options.observer.noteAttempt(addr, { failures: 0, retryAtMs: 0, problem: null });
    }
  }

  /** Never rejects. */
  async run(view: ClusterView, server: LiveServer): Promise<void> {
    const { observer, saveDataset, onChange } = this.#options;
    const { addr } = server;
    const order = planBackup(view, server);
    observer.noteAttempt(addr, { isBackingUp: true });
    // The observer forgets its attempts when the health checks change.
    if (this.#running.has(addr)) return;
    const backup: RunningBackup = { datasetId: order.datasetId, stopping: new AbortController() };
    this.#running.set(addr, backup);
    const onProgress: BackupRequest["onProgress"] = (progress, host) => {
      backup.progress = backupInProgress(view, server, progress, backupHostName(host));
      observer.noteAttempt(addr, { isComparing: order.comparison !== null && progress.phase !== "saving" });
    };
    await withAnySignal([this.#options.signal, backup.stopping.signal], async (signal) => {
      try {
        await this.#commit(view, server, await saveDataset({ ...order, onProgress, signal }));
        observer.noteAttempt(addr, { failures: 0, problem: null });
      } catch (thrown) {
        if (!signal.aborted) this.#backOff(view, server, messageOf(thrown));
      }
    });
    this.#running.delete(addr);
    observer.noteAttempt(addr, { isBackingUp: false, isComparing: false });
    onChange();
  }

  /** Allows the resync of the dataset that the server held in `view`, and of no other. */
  async #commit(
    view: ClusterView,
    { addr, status }: LiveServer,
    result: Awaited<ReturnType<SaveDataset>>,
  ): Promise<void> {
    const { observer, journal, replica, clock, logger } = this.#options;
    const { id = "", to = "" } = view.record ?? {};
    const atMs = Math.round(clock.wallMs());
    if ("differingBytes" in result) {
      const finding =
        result.differingBytes === 0
          ? `${to} holds all of its keys, with the same content`
          : `${to} lacks at most ${formatBytes(result.differingBytes)} of its data, which max_discard allows`;
      await journal.note(id, [{ atMs, text: `${addr} needs no backup: ${finding}` }], {});
      return observer.noteAttempt(addr, { allowedOverwrite: overwriteId(view, status) });
    }
    const { keys } = status;
    const text = `The dataset of ${addr} was saved to ${result.path} on ${backupHostName(result)}`;
    const identity = allows(replica.state, "agentBackups") ? { datasetId: datasetId(status) } : {};
    await journal.note(id, [{ atMs, text }], { backup: { ...result, ...identity, addr, keys, atMs } });
    if (!replica.state.failovers.has(id)) throw new Error("its failover has left the failover history");
    logger.warn("failover.backed_up", { cluster: view.name, addr, path: result.path, keys });
    observer.noteAttempt(addr, { savedDataset: datasetId(status) });
  }

  #backOff(view: ClusterView, server: LiveServer, reason: string): void {
    const { observer, clock, logger } = this.#options;
    const { addr, attempts } = server;
    const message = [backupLimitReason(view, server) ?? [], reason].flat().join("; ");
    logger.error("failover.backup_failed", { cluster: view.name, addr, message });
    const failures = attempts.failures + 1;
    // With `min-replicas-to-write`, the clients wait for this replica.
    const waitMs = backoffMs(DATASET_BACKOFF, view.evidence?.rejection === undefined ? failures : 1);
    const problem = failedAttempt(divergedDataset(view, server, message), clock.wallMs(), waitMs);
    observer.noteAttempt(addr, { failures, retryAtMs: clock.monotonicMs() + waitMs, problem });
    this.#failedUnder.set(addr, view.policy);
  }
}
