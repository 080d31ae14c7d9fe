import { closeSync, openSync, readSync } from "node:fs";
import { tryOr } from "../../common/errors.js";
import { hasClosedFiles, type ProcessIdentity } from "./proc-pid.js";

/** An exit is noticed after half of this on average. Waking up costs more than polling dozens of processes. */
const POLL_MS = 125;
/** With many processes the interval is this long for each, so that the CPU time stops growing. */
const POLL_MS_PER_PROCESS = 3;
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
 * and an idle connection could occupy a server's only worker. The timer runs only while a process is watched.
 */
export class ExitPoller {
  readonly #polled = new Map<string, PolledProcess>();
  #timer: NodeJS.Timeout | undefined;

  /** Calls `onExit` once the process has exited and its sockets are closed. Returns a function that cancels. */
  watch(process: ProcessIdentity, onExit: () => void): () => void {
    const key = `${process.pid} ${process.startTicks}`;
    if (!this.#polled.has(key) && this.#polled.size >= POLLED_PROCESSES_MAX) return () => {};
    const polled = this.#polled.get(key) ?? { process, file: openStatm(process), listeners: new Set() };
    if (this.#polled.size === 0) this.#timer = this.#startTimer();
    this.#polled.set(key, polled);
    const listener = (): void => {
      cancel();
      onExit();
    };
    const cancel = (): void => {
      if (!polled.listeners.delete(listener) || polled.listeners.size > 0) return;
      if (polled.file !== null) closeSync(polled.file);
      this.#polled.delete(key);
      if (this.#polled.size === 0) clearTimeout(this.#timer);
    };
    polled.listeners.add(listener);
    return cancel;
  }

  #startTimer(): NodeJS.Timeout {
    const intervalMs = Math.max(POLL_MS, this.#polled.size * POLL_MS_PER_PROCESS);
    return setTimeout(() => this.#poll(), intervalMs).unref();
  }

  #poll(): void {
    this.#timer = this.#startTimer();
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
