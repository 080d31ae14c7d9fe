import { appendFileSync, existsSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { mkdir, unlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { signalGroups } from "../process/process-group.js";
import { identifyProcess, isRunning, bootId } from "../process/processes.js";
import type { ProcessId } from "../process/processes.js";
import { tryOr } from "../errors.js";
import type { ActionOutcome } from "./actions/action.js";

/** The fields of a run's record that identify one attempt. */
export type RunAttempt = {
  readonly id: string;
  /** The number of this attempt, from 1. */
  readonly attempts: number;
  readonly createdAtMs: number;
  readonly startedAtMs: number | null;
};

/** This host's record on disk of one attempt of a run. It exists until the outcome is committed. */
export type RunNote = {
  readonly runId: string;
  readonly attempt: number;
  /** Distinguishes the run from an older one with the same ID, created before the replicated log was lost. */
  readonly createdAtMs: number;
  /** The run's time limit. After that long it counts as ended, even if its keeper hangs. */
  readonly limitMs: number;
  readonly keeper: ProcessId;
  /** The process group of the current command. Null before the first one. */
  readonly group: ProcessId | null;
  /** The result of the run. Null while it is in flight. */
  readonly outcome: ActionOutcome | null;
};

const MODE = 0o600;

/**
 * Stores run notes. A note starts as an order file. The keeper claims it and a later daemon withdraws it, each by an
 * atomic rename, so only one succeeds: a withdrawn run has not started and never will.
 */
export class RunNotes {
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
  }

  pathOf(run: RunAttempt): string {
    return join(this.#dir, `${run.id}-${run.attempts}.json`);
  }

  async writeOrder(path: string, note: RunNote): Promise<void> {
    const write = (): Promise<void> => writeFile(orderPathOf(path), lineOf(note), { mode: MODE });
    await write().catch(async () => {
      await mkdir(this.#dir, { recursive: true, mode: 0o750 });
      await write();
    });
  }

  /** Prevents any keeper from starting the run. Returns true only if it is certain that the run never started. */
  withdraw(run: RunAttempt): boolean {
    const path = this.pathOf(run);
    // Renamed, not deleted, so that the next daemon gets the same result if this one dies before a new order.
    succeeds(() => renameSync(orderPathOf(path), withdrawnPathOf(path)));
    const withdrawn = this.find(run) === null ? readRunNote(withdrawnPathOf(path)) : null;
    // After a host crash the files may be stale, so only a note from this boot counts.
    return withdrawn !== null && matchesAttempt(withdrawn, run) && withdrawn.keeper.boot === bootId();
  }

  /** The note of exactly this attempt, or null. */
  find(run: RunAttempt): RunNote | null {
    const note = readRunNote(this.pathOf(run));
    return note !== null && matchesAttempt(note, run) ? note : null;
  }

  async remove(run: RunAttempt): Promise<void> {
    const path = this.pathOf(run);
    const remove = (each: string): Promise<void> => unlink(each).catch(() => undefined);
    await Promise.all([path, orderPathOf(path), withdrawnPathOf(path)].filter(existsSync).map(remove));
  }

  /**
   * Removes the notes of all other runs, whose outcomes were committed just before a coordinator died. It matches by
   * prefix, because a run's other files start with the name of its note.
   */
  keepOnly(runs: readonly RunAttempt[]): void {
    if (!existsSync(this.#dir)) return;
    const livePaths = runs.map((run) => this.pathOf(run));
    for (const name of readdirSync(this.#dir)) {
      const path = join(this.#dir, name);
      if (!livePaths.some((livePath) => path.startsWith(livePath))) rmSync(path, { force: true });
    }
  }
}

/** Claims an order for this keeper. False if it was withdrawn or is for another keeper: the run must not start. */
export function claimOrder(path: string): boolean {
  const order = orderPathOf(path);
  return readRunNote(order)?.keeper.pid === process.pid && succeeds(() => renameSync(order, path));
}

/** The last valid line of a note. Null if the file is missing, or was corrupted by a power failure. */
export function readRunNote(path: string): RunNote | null {
  const lines = tryOr(() => readFileSync(path, "utf8").split("\n"), []);
  for (const line of lines.reverse()) {
    try {
      return JSON.parse(line) as RunNote;
    } catch {
      // A partial line: the writer was killed.
    }
  }
  return null;
}

/** Appends a new version of the note. Replacing the file would force a disk write and be several times slower. */
export function appendRunNote(path: string, note: RunNote): void {
  appendFileSync(path, lineOf(note), { mode: MODE });
}

function lineOf(note: RunNote): string {
  return `${JSON.stringify(note)}\n`;
}

function orderPathOf(path: string): string {
  return `${path}.order`;
}

function withdrawnPathOf(path: string): string {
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

function matchesAttempt(note: RunNote, run: RunAttempt): boolean {
  // Only notes of older versions have `startedAtMs`.
  const { startedAtMs } = note as { readonly startedAtMs?: number | null };
  const isSameCreation =
    startedAtMs === undefined ? note.createdAtMs === run.createdAtMs : startedAtMs === run.startedAtMs;
  return note.runId === run.id && note.attempt === run.attempts && isSameCreation;
}

/** Kills the process group that a dead keeper left. It uses SIGKILL, because no process waits for a graceful exit. */
export function killRunGroup({ group }: RunNote): void {
  if (group === null) return;
  const leader = identifyProcess(group.pid);
  // The group leader may have exited first. The group's ID is not reused while the group exists.
  const isOurs = leader === null ? group.boot === bootId() : isRunning(group);
  if (isOurs) signalGroups([group.pid], "SIGKILL");
}
