/** `aof-always` and `aof-everysec` name the `appendfsync` policy. */
export type Persistence = "aof-always" | "aof-everysec" | "rdb" | "none";

/** A place in a replication stream. The offset is in bytes. */
export type StreamPosition = { readonly id: string; readonly offset: number };

/** One acknowledged write. A deletion removes all keys but one. */
export type RedisWrite = { readonly write: number; readonly isDeletion?: true };

/** The contents of an RDB file. A server without a replication position stores none. */
export type RdbSnapshot = {
  readonly entries: readonly RedisWrite[];
  readonly position: StreamPosition | null;
};

const EMPTY: RdbSnapshot = { entries: [], position: null };

/** The files of one server, which outlive its process. Source: `loadDataFromDisk` in Redis 7.0. */
export class RedisDisk {
  persistence: Persistence = "aof-always";
  /** The `replicaof` line of the configuration file. */
  configuredPrimary: string | null = null;
  #stored = EMPTY;
  /** Number of writes in the AOF that survive a power loss. */
  #fsynced = 0;
  #isAofSuspended = false;

  get hasAof(): boolean {
    return this.persistence.startsWith("aof");
  }

  /** An AOF restores the data, but neither the replication ID nor the offset. */
  load(): RdbSnapshot {
    return this.hasAof ? { entries: this.#stored.entries, position: null } : this.#stored;
  }

  /** Also called for a full sync: a replica stores the received RDB file even if persistence is off. */
  save(snapshot: RdbSnapshot): void {
    this.#stored = snapshot;
    this.#fsynced = snapshot.entries.length;
    this.#isAofSuspended = false;
  }

  /** The AOF keeps these writes, whatever happens to the memory, until the next `save` or restart. */
  suspendAof(memory: readonly RedisWrite[]): void {
    this.close(memory, false);
    this.#isAofSuspended = true;
  }

  fsync(writes: number): void {
    this.#fsynced = writes;
  }

  /** Redis appends to the AOF before it replies, so only a power loss can lose the tail. */
  close(memory: readonly RedisWrite[], isPowerLoss: boolean): void {
    if (!this.hasAof) return;
    if (this.#isAofSuspended) return this.save(this.#stored);
    const losesTail = isPowerLoss && this.persistence === "aof-everysec";
    this.save({ entries: losesTail ? memory.slice(0, this.#fsynced) : memory, position: null });
  }

  /** Deletes the data files and keeps the configuration file. */
  wipe(): void {
    this.save(EMPTY);
  }
}
