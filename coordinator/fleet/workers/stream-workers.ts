import type { Socket } from "node:net";
import { availableParallelism } from "node:os";
import type { Clock } from "../../../common/async/clock.js";
import { messageOf } from "../../../common/errors.js";
import type { StreamOffloader } from "../../../common/grpc/sockets/tls-listener.js";
import { Supervisor } from "../../../common/process/supervisor.js";
import { StreamWorker } from "./stream-worker.js";
import type { WorkerOptions } from "./stream-worker.js";

type StreamWorkersOptions = WorkerOptions & {
  /** The number of workers currently allowed. */
  readonly maxWorkers: () => number;
  readonly clock: Clock;
};

/** The number of agents that a coordinator can handle alone, and that each worker can (test/bench/fleet.ts). */
const AGENTS_PER_WORKER = 2_000;
/** A fixed delay after a worker failed to start. Meanwhile agents are served without it. */
const RESTART_BACKOFF = { firstMs: 5_000, maxMs: 5_000 };

/** The number of workers for a fleet of this size. One processor is reserved for the coordinator. */
export function defaultWorkerCount(agents: number, processors = availableParallelism()): number {
  return agents <= AGENTS_PER_WORKER ? 0 : Math.min(processors - 1, Math.ceil(agents / AGENTS_PER_WORKER));
}

/**
 * A pool of processes that take a large fleet's streams off the coordinator's main thread. Each starts with its first
 * connection. docs/decisions/agent-streams.md#stream-workers-for-large-fleets explains why they are not threads.
 */
export class StreamWorkers implements StreamOffloader {
  readonly #options: StreamWorkersOptions;
  readonly #workers = new Set<StreamWorker>();
  readonly #supervisor: Supervisor;
  #isClosed = false;

  constructor(options: StreamWorkersOptions) {
    this.#options = options;
    this.#supervisor = new Supervisor(RESTART_BACKOFF, options.clock);
  }

  isAccepting(): boolean {
    return this.#options.maxWorkers() > 0;
  }

  take(socket: Socket, clientHello: Uint8Array): boolean {
    const mayStart = !this.#isClosed && !this.#supervisor.isBackingOff;
    if (mayStart && this.#workers.size < this.#options.maxWorkers()) this.#start();
    const [leastLoaded] = [...this.#workers].sort(
      (left, right) =>
        Number(right.hasStarted) - Number(left.hasStarted) || left.connections - right.connections,
    );
    leastLoaded?.take(socket, clientHello);
    return leastLoaded !== undefined;
  }

  async close(): Promise<void> {
    const workers = [...this.#workers];
    this.#workers.clear();
    this.#isClosed = true;
    await Promise.all(workers.map((worker) => worker.stop()));
  }

  #start(): void {
    try {
      const worker = new StreamWorker(this.#options);
      this.#workers.add(worker);
      void worker.ended.then(() => {
        if (this.#workers.delete(worker) && !worker.hasStarted) this.#supervisor.recordCrash();
      });
    } catch (thrown) {
      this.#options.logger.warn("worker.not_started", { cause: messageOf(thrown) });
      this.#supervisor.recordCrash();
    }
  }
}
