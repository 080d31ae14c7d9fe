import { closeSync, openSync, readSync } from "node:fs";
import { tryOr } from "../../../../common/errors.js";
import { hasClosedFiles, type ProcessIdentity } from "../../../../common/process/proc-pid.js";

/** With more processes, polls are skipped in proportion, so that the CPU time stops growing. */
const PROCESSES_PER_POLL = 32;
/** Bounds the file descriptors. Regular checks detect the exit of further processes. */
export const POLLED_PROCESSES_MAX = 256;

const ZERO = "0".charCodeAt(0);
const firstByte = Buffer.alloc(1);

type PolledProcess = {
  readonly process: ProcessIdentity;
  /** Its open /proc/PID/statm, which stays bound to the process if the PID is reused. Null if unavailable. */
  readonly file: number | null;
  readonly listeners: Set<() => void>;
};

/**
 * Notifies of the exit of any user's processes. It polls, because Node.js has no pidfd, /proc sends no inotify events,
 * and an idle connection could occupy a server's only worker.
 */
export class ExitPoller {
  readonly #polled = new Map<string, PolledProcess>();
  #pollsToSkip = 0;

  /** Calls `onExit` once the process has exited and its sockets are closed. Returns a function that cancels. */
  watch(process: ProcessIdentity, onExit: () => void): () => void {
    const key = `${process.pid} ${process.startTicks}`;
    if (!this.#polled.has(key) && this.#polled.size >= POLLED_PROCESSES_MAX) return () => {};
    const polled = this.#polled.get(key) ?? { process, file: openStatm(process), listeners: new Set() };
    this.#polled.set(key, polled);
    const listener = (): void => {
      cancel();
      onExit();
    };
    const cancel = (): void => {
      if (!polled.listeners.delete(listener) || polled.listeners.size > 0) return;
      if (polled.file !== null) closeSync(polled.file);
      this.#polled.delete(key);
    };
    polled.listeners.add(listener);
    return cancel;
  }

  /** Call it from an existing timer: waking up costs more than polling dozens of processes. */
  poll(): void {
    if (this.#polled.size === 0 || this.#pollsToSkip-- > 0) return;
    this.#pollsToSkip = Math.ceil(this.#polled.size / PROCESSES_PER_POLL) - 1;
    // Find all exits first: the listeners share one reading of the socket list, which must not predate an exit.
    const exited = [...this.#polled.values()].filter(
      ({ process, file }) => (file === null || !hasMemory(file)) && hasClosedFiles(process),
    );
    for (const { listeners } of exited) for (const listener of listeners) listener();
  }
}

function openStatm(process: ProcessIdentity): number | null {
  return hasClosedFiles(process) ? null : tryOr(() => openSync(`/proc/${process.pid}/statm`, "r"), null);
}

/** The cheapest sign of life: statm starts with the size of the address space, which an exit releases first. */
function hasMemory(statm: number): boolean {
  return tryOr(() => readSync(statm, firstByte, 0, 1, 0), 0) === 1 && firstByte[0] !== ZERO;
}
