import { nodeKey } from "../../common/model/node.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";

/** Reports for one coordinator, oldest first. */
export type BufferedBatch = {
  readonly sequence: number;
  readonly reports: readonly ObservationReport[];
};

export type BufferOptions = {
  /** Reports buffered for a disconnected or slow coordinator. Beyond this, only each check's newest is kept. */
  readonly reportsMax: number;
  /** Limits of one batch, in reports and approximate characters. A lease request may have to wait for one batch. */
  readonly batchReportsMax: number;
  readonly batchCharsMax: number;
};
export const BUFFER_DEFAULTS: BufferOptions = {
  reportsMax: 8_192,
  batchReportsMax: 512,
  batchCharsMax: 100_000,
};

/**
 * Buffers the reports that one coordinator has not acknowledged. A batch keeps its sequence number until it is
 * acknowledged, so the coordinator can deduplicate a resent one. Pure: no clock, no I/O.
 */
export class ObservationBuffer {
  readonly #options: BufferOptions;
  /** Unacknowledged batches, oldest first. The first `#sent` of them were sent on the current stream. */
  #batches: BufferedBatch[] = [];
  #sentBatches = 0;
  #unbatched: ObservationReport[] = [];
  #count = 0;
  #countAfterCompaction = 0;
  #nextSequence = 1;
  #dropped = 0;

  constructor(options: Partial<BufferOptions> = {}) {
    this.#options = { ...BUFFER_DEFAULTS, ...options };
  }

  get size(): number {
    return this.#count;
  }

  /** The number of batches dropped because the buffer was full. */
  get dropped(): number {
    return this.#dropped;
  }

  /** The sequence number of the first unacknowledged batch. */
  get firstSequence(): number {
    return this.#batches[0]?.sequence ?? this.#nextSequence;
  }

  add(reports: readonly ObservationReport[]): void {
    for (const report of reports) this.#unbatched.push(report);
    this.#count += reports.length;
    // The factor 2 keeps an agent with many checks from compacting at every report.
    if (this.#count > Math.max(this.#options.reportsMax, 2 * this.#countAfterCompaction)) this.#compact();
  }

  /** Adds the current state for a coordinator that has none. Skips checks that have a buffered report. */
  addSnapshot(latest: readonly ObservationReport[]): void {
    const known = new Set(this.#all().map(checkKey));
    this.add(latest.filter((report) => !known.has(checkKey(report))));
  }

  /** Marks the next batch as sent and returns it. Null if there is none, or too many reports are in flight. */
  next(): BufferedBatch | null {
    const unsent = this.#batches[this.#sentBatches];
    if (unsent !== undefined) {
      this.#sentBatches += 1;
      return unsent;
    }
    const inFlight = this.#count - this.#unbatched.length;
    if (this.#unbatched.length === 0 || inFlight >= this.#options.reportsMax / 2) return null;
    const batch = { sequence: this.#nextSequence, reports: this.#takeUnbatched() };
    this.#nextSequence += 1;
    this.#batches.push(batch);
    this.#sentBatches += 1;
    return batch;
  }

  /** Discards all batches up to and including `sequence`. */
  acknowledge(sequence: number): void {
    const unacknowledged = this.#batches.filter((batch) => batch.sequence > sequence);
    const acknowledged = this.#batches.slice(0, this.#batches.length - unacknowledged.length);
    this.#count -= acknowledged.reduce((sum, { reports }) => sum + reports.length, 0);
    this.#sentBatches = Math.max(0, this.#sentBatches - acknowledged.length);
    this.#batches = unacknowledged;
  }

  /** Marks all unacknowledged batches as unsent, so that a new stream sends them again. */
  rewind(): void {
    this.#sentBatches = 0;
  }

  #takeUnbatched(): readonly ObservationReport[] {
    let chars = 0;
    let count = 0;
    for (const report of this.#unbatched) {
      chars += estimateSize(report.observation);
      if (count > 0 && (count >= this.#options.batchReportsMax || chars > this.#options.batchCharsMax)) break;
      count += 1;
    }
    return this.#unbatched.splice(0, count);
  }

  /** Keeps only the newest report of each check, in order: the coordinator needs the state, not its history. */
  #compact(): void {
    const seen = new Set<string>();
    const isNewest = (report: ObservationReport): boolean => {
      // A report of an overdue reply (`isDoubt`) is useful only while it is fresh.
      if (report.isDoubt || seen.has(checkKey(report))) return false;
      seen.add(checkKey(report));
      return true;
    };
    this.#unbatched = filterNewestFirst(this.#unbatched, isNewest);
    const batches = [...this.#batches]
      .reverse()
      .map(({ sequence, reports }) => ({ sequence, reports: filterNewestFirst(reports, isNewest) }))
      .reverse();
    const nonEmpty = batches.filter(({ reports }) => reports.length > 0);
    this.#sentBatches -= batches
      .slice(0, this.#sentBatches)
      .filter(({ reports }) => reports.length === 0).length;
    this.#dropped += batches.length - nonEmpty.length;
    this.#batches = nonEmpty;
    this.#count = this.#all().length;
    this.#countAfterCompaction = this.#count;
  }

  #all(): readonly ObservationReport[] {
    return [...this.#batches.flatMap(({ reports }) => reports), ...this.#unbatched];
  }
}

function filterNewestFirst(
  reports: readonly ObservationReport[],
  isKept: (report: ObservationReport) => boolean,
): ObservationReport[] {
  return [...reports].reverse().filter(isKept).reverse();
}

function checkKey(report: ObservationReport): string {
  return `${nodeKey(report.node)}#${report.check}`;
}

/** The approximate encoded size of a report, in characters. */
function estimateSize(observation: Observation): number {
  const detail = "detail" in observation ? observation.detail.length : 0;
  let facts = 0;
  for (const name in observation.facts) facts += name.length + (observation.facts[name]?.length ?? 0);
  const warnings = "warnings" in observation ? (observation.warnings ?? []).join().length : 0;
  return 100 + Math.min(detail, 512) + facts + warnings;
}
