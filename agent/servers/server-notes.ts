import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { readdir, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { readProcessRecord, writeProcessRecord } from "../../common/process/process-records.js";
import { claimPidFile } from "../../common/daemon/pid-file.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import type { ProcessId } from "../../common/process/processes.js";
import { ClusterduckError } from "../../common/errors.js";
import type { PoolOrder } from "../../common/model/pool.js";

/** A server that somebody keeps alive on this host. The agent has it join its cluster by this note, whoever wrote it. */
export type ServerNote = {
  /** Unique on this host. */
  readonly name: string;
  readonly cluster: string;
  readonly addr: string;
  /** Starts it again when it ends. */
  readonly keeper: ProcessId;
  /** Null: between two starts. */
  readonly server: ProcessId | null;
  /** The process that owned the port when the server became ready. It differs from `server` behind a wrapper. */
  readonly listener?: ProcessId | undefined;
  /** Inherited by all processes of the server. Random, because containers on this host can have the same paths and names. */
  readonly marker?: string;
  /** The processes that got SIGTERM in a stop that has not finished. */
  readonly signalled?: readonly ProcessId[] | undefined;
  /** It is a node of its cluster while it serves, and while it restarts: it has exited, and not answered since. */
  readonly phase: "starting" | "serving" | "restarting" | "leaving";
  /** The tier wants it for a pool; left out: somebody has started it by hand. */
  readonly order?: PoolOrder;
  /** Whom that order was given. */
  readonly agentId?: string;
};

const LEFT = ".left";
const LEFT_FOR_MS = 86_400_000;

export class ServerNotes {
  readonly dir: string;

  constructor(stateDir: string) {
    this.dir = join(stateDir, "servers");
  }

  /** @throws Error of the disk. */
  makeFolder(): void {
    mkdirSync(this.dir, { recursive: true, mode: 0o750 });
  }

  /** Null: somebody else has it. It is ours until this process ends, or until it is removed. @throws ClusterduckError DISK_FAILED */
  claim(what: string): PidFile | null {
    try {
      return claimPidFile(join(this.dir, `${what}.pid`), "duck-agent run");
    } catch (thrown) {
      if (thrown instanceof ClusterduckError && thrown.code === "ALREADY_RUNNING") return null;
      throw thrown;
    }
  }

  /** @throws Error of the disk. */
  write(note: ServerNote): void {
    writeProcessRecord(this.#pathOf(note.name), note);
  }

  read(name: string): ServerNote | null {
    return readProcessRecord<ServerNote>(this.#pathOf(name));
  }

  remove(name: string): void {
    rmSync(this.#pathOf(name), { force: true });
  }

  all(): readonly ServerNote[] {
    let names: readonly string[];
    try {
      names = readdirSync(this.dir);
    } catch {
      return [];
    }
    const notes = names.filter((name) => name.endsWith(".json")).sort();
    return notes.flatMap((name) => this.read(name.slice(0, -".json".length)) ?? []);
  }

  /** Where a server runs that was given no other folder. */
  dataDir(name: string): string {
    return join(this.dir, `${name}.data`);
  }

  /**
   * Of a server that will never run again. What it has left on the disk goes a day later: it may be the last copy.
   * `nowMs`: Unix milliseconds.
   */
  async forget(name: string, nowMs: number): Promise<void> {
    this.remove(name);
    await rename(this.dataDir(name), join(this.dir, `${name}${LEFT}`)).catch(() => undefined);
    for (const each of await readdir(this.dir)) {
      if (!each.endsWith(LEFT)) continue;
      const path = join(this.dir, each);
      // Renaming has changed this time, and nobody does so later.
      if (nowMs - (await stat(path)).ctimeMs > LEFT_FOR_MS) await rm(path, { recursive: true, force: true });
    }
  }

  #pathOf(name: string): string {
    return join(this.dir, `${name}.json`);
  }
}
