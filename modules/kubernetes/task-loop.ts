/** Repeats one task for a term of leadership. Each object has its own loop, so that a slow one delays no other. */
import { withAnySignal } from "../../common/async/any-signal.js";
import { backoffMs } from "../../common/async/backoff.js";
import { messageOf } from "../../common/errors.js";
import { API_SERVER_HINT, KubernetesError } from "./api-error.js";
import type { ObjectTask, TaskContext } from "./object-task.js";

const FIRST_RETRY_MS = 100;
/** Apart from the API server, a task depends only on the quorum. */
const COORDINATORS_HINT =
  "The leader keeps retrying. If this lasts, check that the coordinators reach each other: duckctl coordinators list";

export class TaskLoop {
  readonly task: ObjectTask;
  readonly #context: Pick<TaskContext, "clock" | "signal">;
  readonly #pollMs: number;
  #round = new AbortController();
  #desired = "";
  #isChecking = false;
  #failures = 0;
  #error: KubernetesError | null = null;
  /** The start of the first attempt since the last success, on the monotonic clock. */
  #pendingSinceMs: number | null = null;

  constructor(task: ObjectTask, context: Pick<TaskContext, "clock" | "signal">, pollMs: number) {
    this.task = task;
    this.#context = context;
    this.#pollMs = pollMs;
    void this.#run();
  }

  /** For how long and why the task has not succeeded. Null if it is up to date. */
  get delay(): {
    readonly forMs: number;
    readonly hasFailed: boolean;
    readonly message: string;
    readonly hint: string;
  } | null {
    if (this.#pendingSinceMs === null) return null;
    return {
      forMs: this.#context.clock.monotonicMs() - this.#pendingSinceMs,
      hasFailed: this.#error !== null,
      message: this.#error?.message ?? "The Kubernetes API server has not responded yet",
      hint: this.#error?.hint ?? API_SERVER_HINT,
    };
  }

  /** Starts a new round if the desired state has changed. Never rejects. */
  async check(): Promise<void> {
    if (this.#isChecking || this.task.desired === undefined) return;
    this.#isChecking = true;
    const desired = await this.task.desired().catch(() => this.#desired);
    this.#isChecking = false;
    if (desired === this.#desired) return;
    this.#desired = desired;
    this.#round.abort();
  }

  async #run(): Promise<void> {
    const { clock, signal: term } = this.#context;
    while (!term.aborted) {
      this.#round = new AbortController();
      await withAnySignal([term, this.#round.signal], async (round) => {
        const pauseMs = await this.#attempt(this.task.isUrgent === true ? round : term);
        await clock.sleep(pauseMs, round);
      });
    }
  }

  /** Resolves to the pause before the next attempt, in milliseconds. */
  async #attempt(signal: AbortSignal): Promise<number> {
    this.#pendingSinceMs ??= this.#context.clock.monotonicMs();
    try {
      await this.task.reconcile(signal);
      this.#pendingSinceMs = this.#error = null;
      this.#failures = 0;
      return this.#pollMs;
    } catch (thrown) {
      if (signal.aborted) return 0;
      this.#error =
        thrown instanceof KubernetesError
          ? thrown
          : new KubernetesError(messageOf(thrown), COORDINATORS_HINT);
      return backoffMs({ firstMs: FIRST_RETRY_MS, maxMs: this.#pollMs }, ++this.#failures);
    }
  }
}
