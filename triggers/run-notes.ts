import { appendFileSync, existsSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { mkdir, unlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { signalGroups } from "../common/process/process-group.js";
import { identifyProcess, isRunning } from "../common/process/processes.js";
import type { ProcessId } from "../common/process/processes.js";
import type { ActionOutcome } from "./actions/action.js";

/** Of a run: its record says more. */
export type Attempt = {
  readonly id: string;
  /** Its number, from 1. */
  readonly attempts: number;
  readonly createdAtMs: number;
  readonly startedAtMs: number | null;
};

/** What this host knows of one attempt of one run while its outcome is not committed. */
export type RunNote = {
  readonly runId: string;
  readonly attempt: number;
  /** Tells it from a run of the same name before the log was lost. */
  readonly createdAtMs: number;
  /** After this long, milliseconds, even a keeper that hangs has no claim on it any more. */
  readonly limitMs: number;
  readonly keeper: ProcessId;
  /** The process group of its command; null before the first one. */
  readonly group: ProcessId | null;
  /** Null while it is under way. */
  readonly outcome: ActionOutcome | null;
};

const MODE = 0o600;

/**
 * A note is an order until its keeper takes it: by another name, which only one can give it. So a run whose order is
 * withdrawn has not begun and never will.
 */
export class RunNotes {
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
  }

  pathOf(run: Attempt): string {
    return join(this.#dir, `${run.id}-${run.attempts}.json`);
  }

  /** @throws Error of the disk. */
  async order(path: string, note: RunNote): Promise<void> {
    const write = (): Promise<void> => writeFile(orderOf(path), lineOf(note), { mode: MODE });
    await write().catch(async () => {
      await mkdir(this.#dir, { recursive: true, mode: 0o750 });
      await write();
    });
  }

  /** True: it has not begun, and nobody who was told to will begin it. */
  withdraw(run: Attempt): boolean {
    const path = this.pathOf(run);
    // Under a third name it says so also to the next one, should we end before there is a new order.
    succeeds(() => renameSync(orderOf(path), withdrawnOf(path)));
    const withdrawn = this.find(run) === null ? readRunNote(withdrawnOf(path)) : null;
    // What a host that went down says of its last moment may be older than that.
    return withdrawn !== null && isAbout(withdrawn, run) && withdrawn.keeper.boot === bootNow();
  }

  /** The note about this very attempt; null when there is none. */
  find(run: Attempt): RunNote | null {
    const note = readRunNote(this.pathOf(run));
    return note !== null && isAbout(note, run) ? note : null;
  }

  async remove(run: Attempt): Promise<void> {
    const path = this.pathOf(run);
    const remove = (each: string): Promise<void> => unlink(each).catch(() => undefined);
    await Promise.all([path, orderOf(path), withdrawnOf(path)].filter(existsSync).map(remove));
  }

  /**
   * Removes what concerns none of these runs: their outcomes were committed just before a coordinator died.
   * A draft of a note that its keeper is about to put in place begins with the note's own name.
   */
  keepOnly(runs: readonly Attempt[]): void {
    if (!existsSync(this.#dir)) return;
    const kept = runs.map((run) => this.pathOf(run));
    for (const name of readdirSync(this.#dir)) {
      const path = join(this.#dir, name);
      if (!kept.some((known) => path.startsWith(known))) rmSync(path, { force: true });
    }
  }
}

/** For the keeper, before it begins. False: it must not, for somebody has withdrawn the order; there may be one for another keeper. */
export function takeOrder(path: string): boolean {
  const order = orderOf(path);
  return readRunNote(order)?.keeper.pid === process.pid && succeeds(() => renameSync(order, path));
}

/** Null: not there, or of a host that lost its power: nothing of it runs any more. */
export function readRunNote(path: string): RunNote | null {
  for (const line of linesOf(path).reverse()) {
    try {
      return JSON.parse(line) as RunNote;
    } catch {
      // Whoever wrote it was killed at that.
    }
  }
  return null;
}

/**
 * Says more about a run: the last line counts. A file in the place of another one would cost some times more, as file systems
 * then write to the disk at once. @throws Error of the disk.
 */
export function addToRunNote(path: string, note: RunNote): void {
  appendFileSync(path, lineOf(note), { mode: MODE });
}

function lineOf(note: RunNote): string {
  return `${JSON.stringify(note)}\n`;
}

function linesOf(path: string): string[] {
  try {
    return readFileSync(path, "utf8").split("\n");
  } catch {
    return [];
  }
}

function orderOf(path: string): string {
  return `${path}.order`;
}

function withdrawnOf(path: string): string {
  return `${path}.withdrawn`;
}

function succeeds(change: () => void): boolean {
  try {
    change();
    return true;
  } catch {
    return false;
  }
}

function isAbout(note: RunNote, run: Attempt): boolean {
  // Of an earlier version.
  const { startedAtMs } = note as { readonly startedAtMs?: number | null };
  const isOfThisLog =
    startedAtMs === undefined ? note.createdAtMs === run.createdAtMs : startedAtMs === run.startedAtMs;
  return note.runId === run.id && note.attempt === run.attempts && isOfThisLog;
}

/** Ends what a keeper that is gone has left behind; without mercy, as nobody is there to wait for it. */
export function endGroup({ group }: RunNote): void {
  if (group === null) return;
  const now = identifyProcess(group.pid);
  // Its leader may have ended before the rest. While the group lasts nobody else gets its number.
  const isOurs = now === null ? group.boot === bootNow() : isRunning(group);
  if (isOurs) signalGroups([group.pid], "SIGKILL");
}

function bootNow(): string {
  return identifyProcess(process.pid)?.boot ?? "";
}
