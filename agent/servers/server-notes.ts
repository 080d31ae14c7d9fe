import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { readdir, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import { claimPidFile } from "../../common/daemon/pid-file.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import type { ProcessId } from "../../common/process/processes.js";
import { ClusterduckError, tryOr } from "../../common/errors.js";
import type { PoolOrder } from "../../common/model/pool.js";
import { readJsonOrNull } from "../../common/system/read-or-empty.js";

/** The record on disk of a supervised server. The agent declares the server as a node from it. */
export type ServerNote = {
  /** Unique on this host. */
  readonly name: string;
  readonly cluster: string;
  readonly addr: string;
  /** The duck-agent process that supervises the server. Not the trigger keeper. */
  readonly keeper: ProcessId;
  /** The server's main process. Null between an exit and the next start. */
  readonly server: ProcessId | null;
  /** The process that owned the port when the server became ready. It differs from `server` behind a wrapper. */
  readonly listener?: ProcessId | undefined;
  /** A random ID that all the server's processes inherit. Paths and names would not be unique across containers. */
  readonly marker?: string;
  /** The processes that got SIGTERM in a stop that has not finished. */
  readonly signalled?: readonly ProcessId[] | undefined;
  /** The server is a node while `serving` or `restarting` (exited, not yet listening). `leaving` means stopping. */
  readonly phase: "starting" | "serving" | "restarting" | "leaving";
  /** From `duck-agent run`. A pool server has the tags of its command in the agent's current configuration. */
  readonly tags?: readonly string[] | undefined;
  /** Set for a pool server. Absent if `duck-agent run` started the server. */
  readonly order?: PoolOrder;
  /** The agent that received `order`. */
  readonly agentId?: string;
};

const RETIRED_SUFFIX = ".left";
const RETENTION_MS = 86_400_000;

/** Stores the notes, name and port locks, and data directories of supervised servers in `STATE_DIR/servers`. */
export class ServerNotes {
  readonly dir: string;

  constructor(stateDir: string) {
    this.dir = join(stateDir, "servers");
  }

  makeFolder(): void {
    mkdirSync(this.dir, { recursive: true, mode: 0o750 });
  }

  /** Locks a name until the lock is removed or this process exits. Null if it is taken. Throws DISK_FAILED. */
  claim(name: string): PidFile | null {
    try {
      return claimPidFile(join(this.dir, `${name}.pid`), "duck-agent run");
    } catch (thrown) {
      if (thrown instanceof ClusterduckError && thrown.code === "ALREADY_RUNNING") return null;
      throw thrown;
    }
  }

  write(note: ServerNote): void {
    // No fsync, because a host crash ends the server too.
    writeFileAtomic.sync(this.#pathOf(note.name), JSON.stringify(note), { fsync: false, mode: 0o600 });
  }

  read(name: string): ServerNote | null {
    return readJsonOrNull<ServerNote>(this.#pathOf(name));
  }

  remove(name: string): void {
    rmSync(this.#pathOf(name), { force: true });
  }

  all(): readonly ServerNote[] {
    const names = tryOr(() => readdirSync(this.dir), []);
    const notes = names.filter((name) => name.endsWith(".json")).sort();
    return notes.flatMap((name) => this.read(name.slice(0, -".json".length)) ?? []);
  }

  /** The default working directory of a server. */
  dataDir(name: string): string {
    return join(this.dir, `${name}.data`);
  }

  /**
   * Removes the note of a server that will never run again. Its data may be the last copy, so it is renamed, and a
   * later call deletes it after a day. `nowMs` is Unix time.
   */
  async retire(name: string, nowMs: number): Promise<void> {
    this.remove(name);
    await rename(this.dataDir(name), join(this.dir, `${name}${RETIRED_SUFFIX}`)).catch(() => undefined);
    for (const each of await readdir(this.dir)) {
      if (!each.endsWith(RETIRED_SUFFIX)) continue;
      const path = join(this.dir, each);
      // The rename set ctime, and nothing changes it afterwards.
      if (nowMs - (await stat(path)).ctimeMs > RETENTION_MS) await rm(path, { recursive: true, force: true });
    }
  }

  #pathOf(name: string): string {
    return join(this.dir, `${name}.json`);
  }
}
