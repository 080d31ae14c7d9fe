import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Replica } from "../replica/replica.js";
import { allows } from "../state/features.js";
import type { DeliveryRecord } from "../state/proxies/model.js";
import type { ProxySyncStatus } from "./sync-status.js";

type DeliveryResult = Omit<DeliveryRecord, "atMs">;

type RecorderOptions = {
  readonly replica: Replica;
  readonly logger: Logger;
  /** Whether this coordinator is currently responsible for committing these results. */
  readonly mayRecord: () => boolean;
};

/**
 * Commits delivery results to the log, for a new leader and for `duckctl explain`. Each proxy has at most one proposal
 * in flight. Results that arrive in the meantime are coalesced, because only the newest matters.
 */
export class DeliveryRecorder {
  readonly #options: RecorderOptions;
  readonly #pending = new Map<string, { readonly delivery: DeliveryResult; readonly isRepeated: boolean }>();
  readonly #running = new Map<string, Promise<void>>();
  #isClosed = false;

  constructor(options: RecorderOptions) {
    this.#options = options;
  }

  /** Queues a proxy's result. @param options.isRepeated Commits it even if unchanged, to refresh its timestamp. */
  record(
    balancer: string,
    status: Pick<ProxySyncStatus, "target" | "wantedGeneration" | "appliedGeneration" | "error"> &
      Partial<Pick<ProxySyncStatus, "state">>,
    { isRepeated } = { isRepeated: false },
  ): void {
    const { target, wantedGeneration, appliedGeneration, error } = status;
    const key = `${balancer}@${target}`;
    const isLate = status.state === "behind";
    if (isLate && !allows(this.#options.replica.state, "conditions")) return;
    const delivery = {
      balancer,
      target,
      wantedGeneration,
      appliedGeneration,
      error,
      ...(isLate ? { isLate: true as const } : {}),
    };
    this.#pending.set(key, { delivery, isRepeated });
    if (this.#running.has(key)) return;
    const work = this.#drain(key).finally(() => this.#running.delete(key));
    this.#running.set(key, work);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#running.values());
  }

  async #drain(key: string): Promise<void> {
    const { replica, mayRecord, logger } = this.#options;
    for (let next = this.#pending.get(key); next !== undefined; next = this.#pending.get(key)) {
      this.#pending.delete(key);
      if (this.#isClosed || !mayRecord()) return;
      const { delivery, isRepeated } = next;
      if (!isRepeated && isSameResult(replica.state.deliveries.get(key), delivery)) continue;
      try {
        await replica.propose({ type: "recordDelivery", delivery }, "leader");
      } catch (thrown) {
        // The status in memory is still correct, and the next change is recorded again.
        logger.debug("delivery.not_recorded", { target: key, error: messageOf(thrown) });
      }
    }
  }
}

function isSameResult(known: DeliveryRecord | undefined, next: DeliveryResult): boolean {
  const fields = ["wantedGeneration", "appliedGeneration", "error", "isLate"] as const;
  return fields.every((field) => known?.[field] === next[field]);
}
