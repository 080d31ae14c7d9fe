/** Compares two fenced servers key by key, in the background. That is the only proof left once both have lost their offsets. */
import { withAnySignal } from "../../../../common/async/any-signal.js";
import { backoffMs } from "../../../../common/async/backoff.js";
import { messageOf } from "../../../../common/errors.js";
import { datasetId } from "../../../../common/redis/status.js";
import { ipRoutesOf } from "../../../../coordinator/state/failover/policy.js";
import { DATASET_BACKOFF } from "./cluster-backups.js";
import type { ClusterBackupsOptions } from "./cluster-backups.js";
import { pairId } from "./confirmed-writes.js";
import { serverAt } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

export class Comparisons {
  readonly #options: ClusterBackupsOptions;
  #running: {
    readonly isCurrent: (view: ClusterView) => boolean;
    readonly stopping: AbortController;
  } | null = null;

  constructor(options: ClusterBackupsOptions) {
    this.#options = options;
  }

  /** Abandons the comparison when either dataset is gone, because a host runs one order for each server. */
  observe(view: ClusterView): void {
    if (this.#running?.isCurrent(view) === false) this.#running.stopping.abort();
  }

  /** Never rejects. */
  async run(view: ClusterView, server: LiveServer, target: LiveServer): Promise<void> {
    const { observer, clock, logger, onChange } = this.#options;
    const { addr, attempts } = server;
    const id = pairId(server.status, target.status);
    const failures = attempts.comparison?.id === id ? attempts.comparison.failures : 0;
    // A server does not respond while it serializes a large key.
    const isCurrent = (later: ClusterView): boolean =>
      pairId(
        serverAt(later, addr)?.status ?? server.status,
        serverAt(later, target.addr)?.status ?? target.status,
      ) === id;
    const stopping = new AbortController();
    this.#running?.stopping.abort();
    this.#running = { isCurrent, stopping };
    observer.noteAttempt(addr, { comparison: { id, isEqual: false, failures, retryAtMs: Infinity } });
    try {
      await withAnySignal([this.#options.signal, stopping.signal], async (signal) => {
        await this.#assertContained(view, server, target, signal);
        // A key that only the target has may be one whose deletion the other server confirmed.
        await this.#assertContained(view, target, server, signal);
      });
      observer.noteAttempt(addr, { comparison: { id, isEqual: true, failures, retryAtMs: Infinity } });
    } catch (thrown) {
      logger.debug("failover.datasets_differ", { cluster: view.name, addr, message: messageOf(thrown) });
      // A comparison also fails for passing reasons, such as an agent that restarts.
      const retryAtMs = clock.monotonicMs() + backoffMs(DATASET_BACKOFF, failures + 1);
      observer.noteAttempt(addr, { comparison: { id, isEqual: false, failures: failures + 1, retryAtMs } });
    }
    onChange();
  }

  async #assertContained(
    view: ClusterView,
    part: LiveServer,
    whole: LiveServer,
    signal: AbortSignal,
  ): Promise<void> {
    const primary = ipRoutesOf(view.policy, [whole.node])[whole.addr] ?? whole.addr;
    await this.#options.saveDataset({
      node: { cluster: view.name, addr: part.addr },
      datasetId: datasetId(part.status),
      kind: "precaution",
      filesMax: 0,
      fileBytesMax: 0,
      comparison: { primary, runId: whole.status.runId, discardBytesMax: 0 },
      onProgress: () => undefined,
      signal,
    });
  }
}
