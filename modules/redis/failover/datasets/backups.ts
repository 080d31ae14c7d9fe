/** Sends each backup to the node's agent and follows it. Without an agent that can run it, this coordinator does. */
import { randomUUID } from "node:crypto";
import type { Clock } from "../../../../common/async/clock.js";
import { Wakeup } from "../../../../common/async/wakeup.js";
import { backupHostName } from "../../../../common/display/failover-text.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { isBackupRunning } from "../../../../common/model/redis/backup.js";
import type { BackupProgress, BackupState, DatasetOrder } from "../../../../common/model/redis/backup.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { BackupQueue } from "../../backup/backup-queue.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { knownAgentOf, clusterConfig } from "../../../../coordinator/state/state.js";
import { allows } from "../../../../coordinator/state/features.js";
import type { DatasetBackup } from "../../../../coordinator/state/failover/model.js";
import type { RedisFleet } from "../redis-fleet.js";

type BackupHost = Pick<DatasetBackup, "coordinator" | "agent">;

export type BackupRequest = Omit<DatasetOrder, "id"> & {
  readonly onProgress: (progress: BackupProgress, host: BackupHost) => void;
  readonly signal: AbortSignal;
};

/** Resolves when the file is durable, or when the comparison shows that none is needed. Rejects with the reason. */
export type SaveDataset = (
  request: BackupRequest,
) => Promise<(BackupHost & Pick<DatasetBackup, "path" | "bytes">) | { readonly differingBytes: number }>;

type BackupDispatcherOptions = {
  readonly coordinatorId: string;
  readonly dataDir: string;
  readonly replica: Pick<Replica, "state">;
  readonly fleet: Pick<RedisFleet, "localAgentOf" | "backUp" | "listen">;
  readonly clock: Clock;
  readonly logger: Logger;
};

export class BackupDispatcher {
  readonly #options: BackupDispatcherOptions;
  readonly #queue: BackupQueue;
  /** Key: order ID. `agent` is the sender, or undefined for this coordinator's queue. */
  readonly #receivers = new Map<string, (state: BackupState, agent?: string) => void>();
  readonly #unsubscribe: () => void;

  constructor(options: BackupDispatcherOptions) {
    const { dataDir: dir, fleet, clock, logger } = options;
    this.#options = options;
    this.#queue = new BackupQueue({
      dir,
      clock,
      logger,
      onUpdate: ({ id, state }) => this.#receivers.get(id)?.(state),
    });
    this.#unsubscribe = fleet.listen({
      onBackupReport: (agent, { id, state }) => this.#receivers.get(id)?.(state, agent),
    });
  }

  readonly saveDataset: SaveDataset = async (request) => {
    const { coordinatorId, replica, fleet, clock } = this.#options;
    const { node } = request;
    // After a restart of this coordinator, the agent may not have connected yet.
    const agent = fleet.localAgentOf(node) ?? knownAgentOf(replica.state, node);
    if (agent !== undefined && allows(replica.state, "agentBackups")) {
      let sentMs = clock.monotonicMs();
      const result = await this.#follow(request, { coordinator: "", agent }, (order) => {
        const delivery = fleet.backUp(agent, order);
        if (delivery === "sent") sentMs = clock.monotonicMs();
        return delivery !== "unsupported" && clock.monotonicMs() - sentMs < TIMING.restartMs;
      });
      if (result !== null) return result;
    }
    const result = await this.#follow(request, { coordinator: coordinatorId }, (order) => {
      const checks = clusterConfig(replica.state, node.cluster)?.checks;
      if (checks !== undefined) this.#queue.handleOrder(order, checks);
      return checks !== undefined;
    }).finally(() => this.#queue.cancel(node));
    if (result === null) throw new Error("its cluster was removed");
    return result;
  };

  close(): Promise<void> {
    this.#unsubscribe();
    return this.#queue.close();
  }

  /** Repeats the order until it has an outcome, because an agent may restart. Null once `send` returns false. */
  async #follow(
    { onProgress, signal, ...work }: BackupRequest,
    host: BackupHost,
    send: (order: DatasetOrder) => boolean,
  ): Promise<Awaited<ReturnType<SaveDataset>> | null> {
    const id = randomUUID();
    const wakeup = new Wakeup();
    let state = { phase: "queued", keys: 0, bytes: 0 } as BackupState;
    this.#receivers.set(id, (next, sender) => {
      if (sender !== host.agent || !isBackupRunning(state)) return;
      state = next;
      if (isBackupRunning(next)) onProgress(next, host);
      else wakeup.wake();
    });
    try {
      while (isBackupRunning(state)) {
        signal.throwIfAborted();
        onProgress(state, host);
        if (!send({ ...work, id })) return null;
        await wakeup.wait(signal).finally(this.#options.clock.after(TIMING.secondMs, () => wakeup.wake()));
      }
    } finally {
      this.#receivers.delete(id);
    }
    if (state.phase === "failed") throw new Error(`${state.message} (reported by ${backupHostName(host)})`);
    return state.phase === "saved"
      ? { ...host, path: state.path, bytes: state.bytes }
      : { differingBytes: state.bytes };
  }
}
