import type { Clock } from "../../common/async/clock.js";

/** Width of a slot, milliseconds: how much a start may be put off so that one wake-up serves many. */
const SLOT_MS = 8;
/** A power of two. One turn of the wheel is SLOTS * SLOT_MS, 16 s; later entries wait for a later turn. */
const SLOTS = 2_048;

/** What a sum of fractional milliseconds may be off by, in slots: a few nanoseconds. */
const ROUNDING = 1e-6;

/** Something that will run. Made once per purpose and set again and again, so that a run allocates no timer. */
export type WheelEntry = {
  readonly run: () => void;
  /** Slot number since the wheel began; -1: not set. */
  tick: number;
  /** Where it stands in its slot's list, so that taking it out costs nothing. */
  index: number;
};

export function wheelEntry(run: () => void): WheelEntry {
  return { run, tick: -1, index: -1 };
}

/**
 * Thousands of timers on one (Varghese and Lauck, 1987). Measured with 10,000 one-second timers: 6 % of a
 * core against 10 % for a `setTimeout` each. Sleeps until the next slot that holds something, so an agent with
 * ten checks wakes up ten times a second, not 125.
 */
export class TimingWheel {
  readonly #clock: Clock;
  readonly #originMs: number;
  readonly #onWake: (lateMs: number, nowMs: number) => void;
  readonly #slots: WheelEntry[][] = Array.from({ length: SLOTS }, () => []);
  /** Every slot up to this one has been served. */
  #served = -1;
  #count = 0;
  /** The slot that the clock's timer is set for; -1: none. */
  #armedTick = -1;
  #cancelTimer: (() => void) | null = null;
  #isServing = false;
  #isClosed = false;

  /** `onWake` hears, before any entry runs, how late the wheel was woken. */
  constructor(clock: Clock, onWake: (lateMs: number, nowMs: number) => void = () => {}) {
    this.#clock = clock;
    this.#originMs = clock.monotonicMs();
    this.#onWake = onWake;
  }

  get size(): number {
    return this.#count;
  }

  /** Runs the entry at `dueMs` or up to one slot later, never earlier. An entry that is set already moves. */
  set(entry: WheelEntry, dueMs: number): void {
    if (this.#isClosed) return;
    this.cancel(entry);
    const tick = Math.max(this.#served + 1, Math.ceil((dueMs - this.#originMs) / SLOT_MS));
    const slot = this.#slotOf(tick);
    entry.tick = tick;
    entry.index = slot.push(entry) - 1;
    this.#count += 1;
    if (!this.#isServing && (this.#armedTick === -1 || tick < this.#armedTick)) this.#arm(tick);
  }

  cancel(entry: WheelEntry): void {
    if (entry.tick === -1) return;
    const slot = this.#slotOf(entry.tick);
    const last = slot.pop();
    if (last !== undefined && last !== entry) {
      slot[entry.index] = last;
      last.index = entry.index;
    }
    entry.tick = -1;
    this.#count -= 1;
  }

  /** When an entry that is set will be run, clock's milliseconds. Lateness is measured against this. */
  dueMsOf(entry: WheelEntry): number {
    return this.#originMs + entry.tick * SLOT_MS;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    for (const slot of this.#slots) slot.length = 0;
    this.#count = 0;
  }

  #slotOf(tick: number): WheelEntry[] {
    return this.#slots[tick & (SLOTS - 1)] as WheelEntry[];
  }

  #arm(tick: number): void {
    this.#cancelTimer?.();
    this.#armedTick = tick;
    const waitMs = this.#originMs + tick * SLOT_MS - this.#clock.monotonicMs();
    // Timers of the platform count whole milliseconds and may end a fraction early.
    this.#cancelTimer = this.#clock.after(Math.max(0, Math.ceil(waitMs)), () => this.#wake());
  }

  #wake(): void {
    const nowMs = this.#clock.monotonicMs();
    const dueMs = this.#originMs + this.#armedTick * SLOT_MS;
    this.#armedTick = -1;
    this.#cancelTimer = null;
    this.#onWake(nowMs - dueMs, nowMs);
    // Rounding must not make a slot look early that is due: its timer would be set again and again.
    const nowTick = Math.floor((nowMs - this.#originMs) / SLOT_MS + ROUNDING);
    this.#isServing = true;
    try {
      // After a stall of more than a turn every slot is visited once: whatever is due stands in one of them.
      const first = Math.max(this.#served + 1, nowTick - SLOTS + 1);
      for (let tick = first; tick <= nowTick && !this.#isClosed; tick++) this.#serve(tick, nowTick);
      this.#served = Math.max(this.#served, nowTick);
    } finally {
      this.#isServing = false;
      if (!this.#isClosed) this.#armNext();
    }
  }

  #serve(tick: number, nowTick: number): void {
    this.#served = tick;
    const slot = this.#slotOf(tick);
    for (let index = 0; index < slot.length;) {
      const entry = slot[index];
      if (entry === undefined) break;
      if (entry.tick > nowTick) {
        index += 1;
        continue;
      }
      // The last entry takes this place, so the index stays.
      this.cancel(entry);
      entry.run();
    }
  }

  #armNext(): void {
    if (this.#count === 0) return;
    for (let tick = this.#served + 1; tick <= this.#served + SLOTS; tick++) {
      const slot = this.#slotOf(tick);
      if (slot.length > 0 && slot.some((entry) => entry.tick === tick)) {
        this.#arm(tick);
        return;
      }
    }
    this.#arm(this.#served + SLOTS);
  }
}
