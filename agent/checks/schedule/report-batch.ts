import type { ObservationReport } from "../../../common/model/observation.js";
import type { TimingWheel } from "./wheel.js";
import { wheelEntry } from "./wheel.js";

/** How long a report that is not urgent may wait for a batch. */
const COLLECT_MS = 50;

/**
 * Batches reports. An urgent report flushes the whole batch at the end of the current turn of the event loop, so that
 * nodes which fail or start together cost one message.
 */
export class ReportBatch {
  readonly #wheel: TimingWheel;
  readonly #onReports: (reports: readonly ObservationReport[]) => void;
  readonly #afterTurn: (callback: () => void) => void;
  /** False if the receiver batches reports itself, so that a timer would only add a wake-up. */
  readonly #collects: boolean;
  readonly #entry = wheelEntry(() => this.#flush());
  #waiting: ObservationReport[] = [];
  #isFlushQueued = false;

  constructor(
    wheel: TimingWheel,
    onReports: (reports: readonly ObservationReport[]) => void,
    afterTurn: (callback: () => void) => void,
    collects = true,
  ) {
    this.#collects = collects;
    this.#afterTurn = afterTurn;
    this.#wheel = wheel;
    this.#onReports = onReports;
  }

  add(report: ObservationReport, isUrgent: boolean, nowMs: number): void {
    this.#waiting.push(report);
    if ((isUrgent || !this.#collects) && !this.#isFlushQueued) {
      this.#isFlushQueued = true;
      this.#afterTurn(() => this.#flush());
    } else if (this.#waiting.length === 1) {
      this.#wheel.set(this.#entry, nowMs + COLLECT_MS);
    }
  }

  close(): void {
    this.#waiting = [];
    this.#wheel.cancel(this.#entry);
  }

  #flush(): void {
    this.#isFlushQueued = false;
    this.#wheel.cancel(this.#entry);
    if (this.#waiting.length === 0) return;
    const reports = this.#waiting;
    this.#waiting = [];
    this.#onReports(reports);
  }
}
