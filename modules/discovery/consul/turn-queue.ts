import type { Clock } from "../../../common/async/clock.js";

/** Does a short step of work. Returns `unfinished` to be called again before any other task. */
export type QueuedTask = () => "finished" | "unfinished";

/** One turn of the event loop runs steps until either limit is reached. */
const TURN_MAX_MS = 2;
const TURN_STEPS_MAX = 50;

/** Runs tasks in order, a few steps per turn of the event loop, so that health checks run on time between them. */
export class TurnQueue {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #queued = new Set<QueuedTask>();
  #running: QueuedTask | undefined;
  #isScheduled = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** A task that has not started yet keeps its place, and runs once. A task that has started runs again. */
  add(task: QueuedTask): void {
    this.#queued.add(task);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#runTurn());
  }

  remove(task: QueuedTask): void {
    this.#queued.delete(task);
    if (this.#running === task) this.#running = undefined;
  }

  #runTurn(): void {
    const endMs = this.#clock.monotonicMs() + TURN_MAX_MS;
    for (let steps = 0; steps < TURN_STEPS_MAX && this.#clock.monotonicMs() < endMs; steps++) {
      const task = (this.#running ??= this.#takeNext());
      if (task === undefined) {
        this.#isScheduled = false;
        return;
      }
      if (task() === "finished") this.#running = undefined;
    }
    setImmediate(() => this.#runTurn());
  }

  #takeNext(): QueuedTask | undefined {
    const [first] = this.#queued;
    if (first !== undefined) this.#queued.delete(first);
    return first;
  }
}
