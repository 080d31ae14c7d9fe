import type { Clock } from "../../../common/async/clock.js";
import { Deadline } from "../../../common/async/deadline.js";

/**
 * One process on a host, and its clock. While it is frozen or busy, events queue up and then run in their order of
 * arrival. A dead process receives no events.
 */
export class SimulatedProcess implements Clock {
  readonly host: string;
  readonly #world: Clock;
  readonly #startedAtMs: number;
  readonly #wallSkewMs: number;
  #state: "running" | "frozen" | "dead" = "running";
  #isBusy = false;
  #frozenAs: "stopped" | "stuck" = "stopped";
  /** What the kernel does when the process exits. */
  readonly onExit = new Set<(wasStalled: boolean) => void>();
  /** When it last started or woke, on the world's clock. */
  runningSinceMs: number;
  #queued: (() => void)[] = [];
  /** Completes work that ended while the process was frozen. */
  #finishWork: (() => void) | null = null;

  constructor(world: Clock, host: string, wallSkewMs = 0) {
    this.host = host;
    this.#world = world;
    // Like `performance.now()`, the monotonic clock starts at 0 with the process.
    this.#startedAtMs = world.monotonicMs();
    this.runningSinceMs = this.#startedAtMs;
    this.#wallSkewMs = wallSkewMs;
  }

  get isRunning(): boolean {
    return this.#state === "running" && !this.#isBusy;
  }

  get isDead(): boolean {
    return this.#state === "dead";
  }

  get activity(): "busy" | "stopped" | "stuck" | null {
    if (this.#state === "frozen") return this.#frozenAs;
    return this.#state === "running" && this.#isBusy ? "busy" : null;
  }

  run(task: () => void): void {
    if (this.isRunning) task();
    else if (!this.isDead) this.#queued.push(task);
  }

  /** Uses the CPU for `durationMs` and handles no events. `onDone` runs before the queued events. */
  work(durationMs: number, onDone: () => void): void {
    this.#isBusy = true;
    this.#world.after(durationMs, () => {
      this.#finishWork = onDone;
      if (this.#state === "running") this.#resume();
    });
  }

  /** A `stopped` process got SIGSTOP, and a `stuck` one waits for its disk. */
  freeze(activity: "stopped" | "stuck" = "stopped"): void {
    this.#frozenAs = activity;
    if (this.#state === "running") this.#state = "frozen";
  }

  wake(): void {
    if (this.#state !== "frozen") return;
    this.#state = "running";
    this.runningSinceMs = this.#world.monotonicMs();
    this.#resume();
  }

  #resume(): void {
    const finishWork = this.#finishWork;
    this.#finishWork = null;
    if (finishWork !== null) this.#isBusy = false;
    finishWork?.();
    for (const task of this.#queued.splice(0)) this.run(task);
  }

  kill(): void {
    const wasStalled = this.#queued.length > 0;
    this.#state = "dead";
    this.#queued = [];
    for (const task of this.onExit) task(wasStalled);
    this.onExit.clear();
  }

  monotonicMs(): number {
    return this.#world.monotonicMs() - this.#startedAtMs;
  }

  wallMs(): number {
    return this.#world.wallMs() + this.#wallSkewMs;
  }

  after(durationMs: number, callback: () => void): () => void {
    let isCancelled = false;
    const cancel = this.#world.after(durationMs, () =>
      this.run(() => {
        if (!isCancelled) callback();
      }),
    );
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  deadline(durationMs: number, onExpired: () => void): () => void {
    return new Deadline(this, durationMs, onExpired, { afterInput: (expire) => this.after(0, expire) })
      .cancel;
  }

  sleep(durationMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted === true) return resolve();
      const finish = (): void => {
        cancel();
        signal?.removeEventListener("abort", finish);
        resolve();
      };
      const cancel = this.after(durationMs, finish);
      signal?.addEventListener("abort", finish, { once: true });
    });
  }
}
