import type { CheckOutcome, ObservationReport } from "../../common/model/observation.js";
import { fineCode, fineValue } from "./log-scale.js";

export type RecentResult = {
  /** On the monotonic clock. */
  readonly takenAtMs: number;
  readonly observer: string;
  readonly check: string;
  readonly outcome: CheckOutcome;
  readonly reason: string;
  readonly latencyMs: number;
};

const RESULTS = 20;
const OUTCOMES: readonly CheckOutcome[] = ["passed", "degraded", "failed", "inconclusive"];
/** The byte offsets in an entry. `status` has the outcome in its two high bits, and the reason's name in the rest. */
const FIELD = { time: 0, microseconds: 4, observer: 6, check: 7, status: 8 };
const ENTRY_BYTES = 9;
/** More than the entries can refer to, so a full list always has an unused name. */
const NAMES_MAX = 64;
export const RECENT_CHECKS_BYTES = RESULTS * ENTRY_BYTES;

/** A ring of one node's last check results, in the last `RECENT_CHECKS_BYTES` of a view. */
export class RecentChecks {
  readonly #view: DataView;
  /** The observers, checks and reasons that entries refer to by index. */
  #names: string[] = [];
  #added = 0;
  /** An entry has only the low 32 bits of its time, and is read relative to this. */
  #lastAtMs = 0;

  constructor(view: DataView) {
    this.#view = view;
  }

  add(observer: string, { check, observation, takenAtMs }: ObservationReport): void {
    const view = this.#view;
    const at = this.#entryAt(this.#added);
    this.#added += 1;
    this.#lastAtMs = Math.round(takenAtMs);
    view.setInt32(at + FIELD.time, this.#lastAtMs);
    view.setUint16(at + FIELD.microseconds, fineCode(observation.latencyMs * 1_000));
    view.setUint8(at + FIELD.observer, this.#indexOf(observer));
    view.setUint8(at + FIELD.check, this.#indexOf(check));
    const reason = observation.outcome === "passed" ? 0 : this.#indexOf(observation.reason);
    view.setUint8(at + FIELD.status, OUTCOMES.indexOf(observation.outcome) * NAMES_MAX + reason);
  }

  /** Newest first. */
  list(): RecentResult[] {
    const view = this.#view;
    const nameAt = (at: number): string => this.#names[view.getUint8(at) % NAMES_MAX] as string;
    const results = this.#entries().map((at) => {
      const outcome = OUTCOMES[Math.floor(view.getUint8(at + FIELD.status) / NAMES_MAX)] as CheckOutcome;
      return {
        takenAtMs: this.#lastAtMs + ((view.getInt32(at + FIELD.time) - this.#lastAtMs) | 0),
        observer: nameAt(at + FIELD.observer),
        check: nameAt(at + FIELD.check),
        outcome,
        reason: outcome === "passed" ? "" : nameAt(at + FIELD.status),
        latencyMs: fineValue(view.getUint16(at + FIELD.microseconds)) / 1_000,
      };
    });
    return results.sort((left, right) => right.takenAtMs - left.takenAtMs);
  }

  #indexOf(name: string): number {
    const known = this.#names.indexOf(name);
    if (known !== -1) return known;
    if (this.#names.length < NAMES_MAX) {
      // Unlike push(), concat() reserves no spare capacity.
      this.#names = this.#names.concat(name);
      return this.#names.length - 1;
    }
    const used = this.#entries().flatMap((at) =>
      [FIELD.observer, FIELD.check, FIELD.status].map((field) => this.#view.getUint8(at + field) % NAMES_MAX),
    );
    const unused = this.#names.findIndex((_, index) => !used.includes(index));
    this.#names[unused] = name;
    return unused;
  }

  /** The offsets of the entries in use, last added first. */
  #entries(): number[] {
    const length = Math.min(this.#added, RESULTS);
    return Array.from({ length }, (_, index) => this.#entryAt(this.#added - 1 - index));
  }

  #entryAt(sequence: number): number {
    return this.#view.byteLength - RECENT_CHECKS_BYTES + (sequence % RESULTS) * ENTRY_BYTES;
  }
}
