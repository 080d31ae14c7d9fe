import { syncBuiltinESMExports } from "node:module";
import threads from "node:worker_threads";
import type { WorkerOptions } from "node:worker_threads";

const CODE_RANGE_MIB = 32;

/**
 * Lets a module start worker threads within its memory limit. Newer Node.js versions reserve 512 MiB for each thread's
 * compiled code, and abort if that exceeds the limit.
 */
export function limitWorkerCodeRange(): void {
  threads.Worker = class Worker extends threads.Worker {
    constructor(file: string | URL, options: WorkerOptions = {}) {
      super(file, {
        ...options,
        resourceLimits: { codeRangeSizeMb: CODE_RANGE_MIB, ...options.resourceLimits },
      });
    }
  };
  syncBuiltinESMExports();
}
