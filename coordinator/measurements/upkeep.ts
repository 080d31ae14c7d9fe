/** Loads and saves the measurements, and frees those of removed nodes. A failure here never stops the coordinator. */
import { join } from "node:path";

import type { Clock } from "../../common/async/clock.js";
import { repeatWithPause } from "../../common/async/repeat.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Disk } from "../log/storage/disk.js";
import type { Replica } from "../replica/replica.js";
import type { MeasurementStore } from "./measurement-store.js";
import { MEASUREMENTS_FILE, loadMeasurements, saveMeasurements } from "./measurements-file.js";

type UpkeepOptions = {
  readonly store: MeasurementStore;
  readonly replica: Pick<Replica, "readBarrier">;
  readonly disk: Disk;
  readonly directory: string;
  readonly clock: Clock;
  readonly logger: Logger;
};

const FREE_EVERY_MS = 60_000;
/** A crash loses the measurements of at most this time. */
const SAVE_EVERY_MS = 15 * 60_000;
/** A slow disk delays a stop by at most this time. */
const STOP_TIMEOUT_MS = 5_000;

/** Runs from its construction until `close()`. */
export class MeasurementUpkeep {
  readonly #options: UpkeepOptions;
  readonly #path: string;
  readonly #cancelTimers: readonly (() => void)[];
  readonly #timedOut = new AbortController();
  /** The load and the saves run one at a time. Never rejects. */
  #fileWork: Promise<void>;

  constructor(options: UpkeepOptions) {
    this.#options = options;
    this.#path = join(options.directory, MEASUREMENTS_FILE);
    // In the background, so that the start is not delayed. A loaded series replaces the few samples taken meanwhile.
    this.#fileWork = this.#load();
    this.#cancelTimers = [
      repeatWithPause(options.clock, FREE_EVERY_MS, () => this.#freeRemoved()),
      repeatWithPause(options.clock, SAVE_EVERY_MS, () => this.#save()),
    ];
  }

  /** Saves a last time, unless the coordinator failed to start. Never rejects. */
  async close({ hasStarted }: { readonly hasStarted: boolean }): Promise<void> {
    for (const cancel of this.#cancelTimers) cancel();
    const finished = new AbortController();
    void (hasStarted ? this.#save() : this.#fileWork).then(() => finished.abort());
    await this.#options.clock.sleep(STOP_TIMEOUT_MS, finished.signal);
    this.#timedOut.abort(new Error("the disk is too slow, and the coordinator is stopping"));
  }

  async #freeRemoved(): Promise<void> {
    const { store, replica } = this.#options;
    if (store.removed().length === 0) return;
    try {
      // After a start, the state may lack nodes until this coordinator has caught up with the leader.
      await replica.readBarrier();
    } catch {
      return;
    }
    for (const subject of store.removed()) store.forget(subject);
  }

  async #load(): Promise<void> {
    const { store, disk, directory, logger } = this.#options;
    try {
      if ((await disk.list(directory)).includes(MEASUREMENTS_FILE))
        await loadMeasurements(store, { disk, path: this.#path });
    } catch (thrown) {
      logger.warn("measurements.not_loaded", {
        message: `Cannot load "${this.#path}": ${messageOf(thrown)}. Earlier check latency and replication lag may be missing`,
      });
    }
  }

  #save(): Promise<void> {
    const { store, disk, logger } = this.#options;
    this.#fileWork = this.#fileWork
      .then(() => saveMeasurements(store, { disk, path: this.#path, signal: this.#timedOut.signal }))
      .catch((thrown: unknown) =>
        logger.warn("measurements.not_saved", {
          message: `Cannot save "${this.#path}": ${messageOf(thrown)}. A restart loses the check latency and replication lag since the last save`,
        }),
      );
    return this.#fileWork;
  }
}
