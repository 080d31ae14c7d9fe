import { ClusterduckError } from "../../common/errors.js";
import type { LogEntry } from "./replicated-log.js";

/** The log that `CommittedEntries` reads from. */
export type EntrySource = {
  readonly commitIndex: () => number;
  /** The index just before the first available entry. A snapshot covers everything up to it. */
  readonly baseIndex: () => number;
  readonly entry: (index: number) => LogEntry | undefined;
};

/** Streams committed entries to any number of readers, each at its own pace. */
export class CommittedEntries {
  readonly #source: EntrySource;
  readonly #waiters = new Set<() => void>();
  #end: { readonly error: ClusterduckError | null } | null = null;

  constructor(source: EntrySource) {
    this.#source = source;
  }

  /** Call it after the commit index has advanced. */
  wakeReaders(): void {
    for (const wake of this.#waiters) wake();
    this.#waiters.clear();
  }

  /** Readers receive the remaining committed entries, and then end or throw `error`. */
  close(error: ClusterduckError | null): void {
    this.#end ??= { error };
    this.wakeReaders();
  }

  /** Implements `ReplicatedLog.entries`. */
  async *read(afterIndex: number, signal: AbortSignal): AsyncGenerator<LogEntry> {
    let index = afterIndex;
    const onAbort = (): void => this.wakeReaders();
    signal.addEventListener("abort", onAbort);
    try {
      while (!signal.aborted) {
        if (index < this.#source.baseIndex()) throw compactedError(index + 1, this.#source.baseIndex());
        if (index < this.#source.commitIndex()) {
          const entry = this.#source.entry(index + 1);
          if (entry === undefined) throw new Error(`Committed entry ${index + 1} is not in the log`);
          index++;
          yield entry;
        } else if (this.#end !== null) {
          if (this.#end.error !== null) throw this.#end.error;
          return;
        } else {
          await new Promise<void>((resolve) => this.#waiters.add(resolve));
        }
      }
    } finally {
      signal.removeEventListener("abort", onAbort);
    }
  }
}

function compactedError(index: number, baseIndex: number): ClusterduckError {
  return new ClusterduckError(
    "CONFLICT",
    `Cannot read log entry ${index}: a snapshot has replaced the entries up to ${baseIndex}`,
    { hint: "Load the snapshot, then continue reading from its index" },
  );
}
