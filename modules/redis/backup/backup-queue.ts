import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { isBackupRunning } from "../../../common/model/redis/backup.js";
import type { BackupState, BackupUpdate, DatasetOrder } from "../../../common/model/redis/backup.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import { PARTIAL_BACKUP_SUFFIX, deletePartialBackups, pruneBackups } from "./backup-folder.js";
import { runBackupProcess } from "./backup-process.js";
import { backupRoot } from "../../../common/config/files/state-dir.js";

type BackupQueueOptions = {
  /** The agent's `state_dir` or the coordinator's `data_dir`. */
  readonly dir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called in response to each order, and when its backup ends. */
  readonly onUpdate: (update: BackupUpdate) => void;
  /** Replaces the child process in tests. */
  readonly runProcess?: typeof runBackupProcess;
};

type Job = {
  order: DatasetOrder;
  state: BackupState;
  isStarted: boolean;
  cancelExpiry?: () => void;
  readonly checks: readonly CheckConfig[];
  readonly stopping: AbortController;
};

const PROCESSES_MAX = 2;
/** A backup continues for this long without an order, which covers an election or a restart of the coordinators. */
const ORDER_EXPIRY_MS = 120_000;

/** The backups of one host, in order of arrival. Each node has at most one. */
export class BackupQueue {
  readonly #options: BackupQueueOptions;
  readonly #root: string;
  readonly #jobs = new Map<NodeKey, Job>();
  readonly #running = new Set<Promise<void>>();
  readonly #cleanup: Promise<void>;

  constructor(options: BackupQueueOptions) {
    this.#options = options;
    this.#root = backupRoot(options.dir);
    this.#cleanup = deletePartialBackups(this.#root).catch(() => undefined);
  }

  /**
   * Idempotent. A new leader's order for the same work takes the running backup over.
   * @param checks The node's health checks. Undefined if the node is not assigned to this host.
   */
  handleOrder(order: DatasetOrder, checks: readonly CheckConfig[] | undefined): void {
    const { clock, onUpdate } = this.#options;
    const { id, node } = order;
    if (checks === undefined)
      return onUpdate({ id, state: { phase: "failed", message: "the node is not assigned to this agent" } });
    let job = this.#jobs.get(nodeKey(node));
    if (job === undefined || !continues(job, order)) {
      this.cancel(node);
      const state = { phase: "queued", keys: 0, bytes: 0 } as const;
      job = { order, checks, state, isStarted: false, stopping: new AbortController() };
      this.#jobs.set(nodeKey(node), job);
    }
    job.order = order;
    job.cancelExpiry?.();
    job.cancelExpiry = clock.after(ORDER_EXPIRY_MS, () => this.cancel(node));
    this.#startNext();
    onUpdate({ id, state: job.state });
  }

  cancel(node: NodeRef): void {
    const job = this.#jobs.get(nodeKey(node));
    this.#jobs.delete(nodeKey(node));
    job?.cancelExpiry?.();
    job?.stopping.abort();
  }

  async close(): Promise<void> {
    for (const { order } of this.#jobs.values()) this.cancel(order.node);
    await Promise.all(this.#running);
  }

  #startNext(): void {
    if (this.#running.size >= PROCESSES_MAX) return;
    const job = [...this.#jobs.values()].find(({ isStarted }) => !isStarted);
    if (job === undefined) return;
    job.isStarted = true;
    const running = this.#run(job).finally(() => {
      this.#running.delete(running);
      this.#startNext();
    });
    this.#running.add(running);
  }

  async #run(job: Job): Promise<void> {
    const { logger, onUpdate, runProcess = runBackupProcess } = this.#options;
    const { order, checks, stopping } = job;
    const { cluster } = order.node;
    const partial = join(this.#root, cluster, randomUUID() + PARTIAL_BACKUP_SUFFIX);
    try {
      await this.#cleanup;
      const outcome = await runProcess(
        { order, checks, partial },
        (state) => (job.state = state),
        stopping.signal,
      );
      if (outcome.phase === "saved")
        for (const path of await pruneBackups(outcome.path, order))
          logger.warn("failover.backup_deleted", { cluster, path });
      job.state = outcome;
    } catch (thrown) {
      job.state = { phase: "failed", message: messageOf(thrown) };
    }
    if (!stopping.signal.aborted) onUpdate({ id: job.order.id, state: job.state });
  }
}

function continues({ order, state }: Job, next: DatasetOrder): boolean {
  return (
    order.id === next.id || (isBackupRunning(state) && isDeepStrictEqual({ ...order, id: next.id }, next))
  );
}
