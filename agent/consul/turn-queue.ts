import type { Clock } from "../../common/async/clock.js";

/** One turn of the event loop runs tasks until either limit is reached. */
const TURN_MAX_MS = 2;
const TURN_TASKS_MAX = 50;

/** Runs tasks in order, a few per turn of the event loop, so that health checks run on time between them. */
export class TurnQueue {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #tasks = new Set<() => void>();
  #isScheduled = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** A task that is queued already keeps its place, and runs once. */
  add(task: () => void): void {
    this.#tasks.add(task);
    this.#schedule();
  }

  remove(task: () => void): void {
    this.#tasks.delete(task);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#tasks.size === 0) return;
    this.#isScheduled = true;
    setImmediate(() => this.#runTurn());
  }

  #runTurn(): void {
    const endMs = this.#clock.monotonicMs() + TURN_MAX_MS;
    let count = 0;
    for (const task of this.#tasks) {
      this.#tasks.delete(task);
      task();
      if (++count >= TURN_TASKS_MAX || this.#clock.monotonicMs() >= endMs) break;
    }
    this.#isScheduled = false;
    this.#schedule();
  }
}
