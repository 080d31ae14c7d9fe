import type { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import type { RedisDisk, RedisWrite, StreamPosition, RdbSnapshot } from "./redis-disk.js";
import { connectTcp } from "./tcp.js";
import type { Pipe } from "./tcp.js";

/** Sizes in the replication stream. */
export const WRITE_BYTES = 100;
const GETACK_BYTES = 37;
const PING_BYTES = 14;
/** `repl-ping-replica-period`, in runs of the one-second cron. */
const PING_PERIOD = 10;
/** `repl-timeout`. */
const TIMEOUT_MS = 60_000;
const NO_ID = "0".repeat(40);

/** `repl-diskless-load`. Valkey's `flush-before-load` is the only mode that loses the old dataset when a transfer fails. */
export type DisklessLoad = "disabled" | "on-empty-db" | "swapdb" | "flush-before-load";

export type FullSyncWatcher = {
  /** The source has sent the last byte of the snapshot. */
  readonly onSent: () => void;
  /** The snapshot is about to replace the replica's memory and disk. */
  readonly onReceived: (entries: readonly RedisWrite[]) => void;
};

/** What replication needs from its server. `SimulatedRedis` documents the members. */
export interface ReplicationHost {
  readonly addr: string;
  readonly host: string;
  readonly network: FailoverNetwork;
  readonly peers: ReadonlyMap<string, ReplicationHost>;
  readonly process: SimulatedProcess;
  readonly replication: SimulatedReplication;
  readonly nowMs: number;
  readonly entries: RedisWrite[];
  readonly disk: RedisDisk;
  readonly isLoading: boolean;
  readonly syncDelayMs: number;
  readonly transferMs: number;
  readonly backlogBytes: number;
  readonly disklessLoad: DisklessLoad;
  newId(): string;
  watchFullSync(replica: ReplicationHost): FullSyncWatcher;
  replaceDataset(snapshot: RdbSnapshot, onLoaded: () => void): void;
  flushDataset(): void;
  abandonLoad(): void;
  onSynced(): void;
}

/** A write and the stream offset after it. */
type BacklogEntry = { readonly entry: RedisWrite; readonly end: number };

/** One replication connection. Each side learns of a close only through the network. */
type Connection = {
  readonly replica: SimulatedReplication;
  /** Null until the connection is accepted. */
  primary: SimulatedReplication | null;
  readonly up: Pipe;
  readonly down: Pipe;
  state: "handshake" | "wait_bgsave" | "online";
  /** The stream since the snapshot of a full sync in progress. */
  buffered: (() => void)[];
  ackOffset: number;
  /** The offset that the replica has reported as synced to its AOF. */
  fsyncedOffset: number;
  ackMs: number;
};

/** `WAIT replicas`, or `WAITAOF 1 replicas`. */
type WaitRequest = { readonly replicas: number; readonly isAof: boolean };
type WaitingClient = WaitRequest & {
  readonly offset: number;
  readonly reply: (isConfirmed: boolean) => void;
};

/** The replication state of one Redis process, as a primary and as a replica. Source: replication.c of Redis 7.0. */
export class SimulatedReplication {
  readonly server: ReplicationHost;
  readonly #process: SimulatedProcess;
  id: string;
  previousId = NO_ID;
  /** `second_repl_offset`: one more than the last offset shared with `previousId`. */
  secondOffset = -1;
  offset = 0;
  /** Without a backlog, writes do not advance the offset and no replica can resync partially. */
  backlog: { readonly start: number; readonly writes: BacklogEntry[] } | null = null;
  /** The address of its primary. Null if this server is a primary. */
  primary: string | null;
  /** As ROLE reports it. */
  link: "connect" | "handshake" | "sync" | "connected" = "connect";
  /** A replica that can request a partial resync: it has a `master` or `cached_master` client. */
  hasPosition = false;
  /** Null if the link has not been up since the process started or was last promoted. */
  linkDownSinceMs: number | null = null;
  lastIoMs = 0;
  #upstream: Connection | null = null;
  /** What arrives from the primary while the snapshot of a full sync is loading. */
  readonly #unread: (() => void)[] = [];
  readonly #accepted = new Set<Connection>();
  /** The clients that are blocked in WAIT or WAITAOF. */
  readonly #waiting = new Set<WaitingClient>();
  /** The offset at the last fsync of the AOF. -1 if there has been none since the start or the last full sync. */
  #fsyncedOffset = -1;
  /** The replica has flushed its dataset, and reads the snapshot from its connection. */
  #isLoadingFromSocket = false;
  #cronRuns = 0;

  constructor(server: ReplicationHost, primary: string | null) {
    this.server = server;
    this.#process = server.process;
    this.primary = primary;
    this.id = server.newId();
  }

  get replicas(): readonly Connection[] {
    return [...this.#accepted].filter(({ state }) => state !== "handshake");
  }

  /** What an RDB file saved now would store. Source: `rdbPopulateSaveInfo`. */
  get position(): StreamPosition | null {
    const isKnown = this.primary === null ? this.backlog !== null : this.hasPosition;
    return isKnown ? { id: this.id, offset: this.offset } : null;
  }

  /** Applies the position from an RDB file at startup. A replica has no backlog until it connects. */
  restore({ id, offset }: StreamPosition): void {
    this.id = id;
    this.offset = offset;
    if (this.primary !== null) return void (this.hasPosition = true);
    this.#shiftId(this.server.newId());
    this.#createBacklog();
  }

  /** REPLICAOF NO ONE on a replica. */
  promote(): void {
    this.disconnect();
    this.primary = null;
    this.hasPosition = false;
    this.linkDownSinceMs = null;
    this.#shiftId(this.server.newId());
    this.disconnectReplicas();
  }

  /** REPLICAOF with a new address. The server's own replicas stay connected. */
  replicateFrom(addr: string): void {
    if (this.primary === null) this.hasPosition = true;
    for (const { reply } of this.#waiting) reply(false);
    this.disconnect();
    this.primary = addr;
    this.connect();
  }

  /** Sends a client's write to the replicas. */
  propagate(entry: RedisWrite): void {
    if (this.backlog !== null) this.#feed(this.offset + WRITE_BYTES, entry);
  }

  /** REPLCONF GETACK. */
  requestAcks(): void {
    if (this.primary === null && this.backlog !== null) this.#feed(this.offset + GETACK_BYTES, "getack");
  }

  /** By a client whose last write is the latest one. */
  waitForReplicas(
    { replicas, isAof }: WaitRequest,
    timeoutMs: number,
    onReply: (isConfirmed: boolean) => void,
  ): void {
    if (this.primary !== null) return onReply(false);
    const reply = (isConfirmed: boolean): void => {
      if (this.#waiting.delete(client)) onReply(isConfirmed);
    };
    const client = { replicas, isAof, offset: this.offset, reply };
    this.#waiting.add(client);
    this.#process.after(timeoutMs, () => reply(false));
    this.requestAcks();
  }

  /** The server has synced its files. */
  onFsync(): void {
    if (this.server.disk.hasAof) this.#fsyncedOffset = this.offset;
    this.#unblockClients();
  }

  /** Source: `processClientsWaitingReplicas` in Redis 7.2. */
  #unblockClients(): void {
    for (const { replicas, isAof, offset, reply } of this.#waiting) {
      const confirming = this.replicas.filter(
        (each) => each.state === "online" && (isAof ? each.fsyncedOffset : each.ackOffset) >= offset,
      );
      const isLocal = !isAof || this.#durableOffset >= offset;
      if (isLocal && confirming.length >= replicas) reply(true);
    }
  }

  get #durableOffset(): number {
    return this.server.disk.persistence === "aof-always" ? this.offset : this.#fsyncedOffset;
  }

  /** A burst of writes that neither the replicas' buffers nor the backlog can hold. It leaves the dataset unchanged. */
  overflow(): void {
    if (this.primary !== null || this.backlog === null) return;
    this.disconnectReplicas();
    this.offset += 2 * this.server.backlogBytes;
  }

  /** Runs once per second. */
  cron(): void {
    const { nowMs, isLoading } = this.server;
    if (isLoading && !this.#isLoadingFromSocket) return;
    if (this.#upstream !== null && nowMs - this.lastIoMs > TIMEOUT_MS) this.disconnect();
    if (this.link === "connect") this.connect();
    else if (this.link === "connected") this.#acknowledge();
    const { replicas } = this;
    if (++this.#cronRuns % PING_PERIOD === 0 && this.primary === null && replicas.length > 0)
      this.#feed(this.offset + PING_BYTES, "ping");
    for (const connection of replicas) {
      // A newline keeps a replica that waits for its snapshot from timing out.
      if (connection.state !== "online") this.#send(connection, () => undefined);
      else if (nowMs - connection.ackMs > TIMEOUT_MS) this.#close(connection);
    }
  }

  /** The kernel delivers what an exited process has sent. After a power loss that is gone. */
  exit(): void {
    this.disconnect();
    for (const connection of this.#accepted) this.#close(connection);
    this.#accepted.clear();
  }

  // The replica's side.

  connect(): void {
    const { network, host, peers, isLoading, nowMs } = this.server;
    const target = peers.get(this.primary ?? "");
    if (target === undefined || target === this.server || isLoading) return;
    const { up, down } = connectTcp(network, {
      client: host,
      server: target.host,
      port: "redis",
      onClientReset: () => this.#receive(connection, () => this.#onClose()),
      onServerReset: () => this.#dropOnPrimary(connection),
    });
    const connection: Connection = {
      replica: this,
      primary: null,
      up,
      down,
      state: "handshake",
      buffered: [],
      ackOffset: 0,
      fsyncedOffset: -1,
      ackMs: nowMs,
    };
    this.#upstream = connection;
    this.link = "handshake";
    this.lastIoMs = nowMs;
    up.send(() => {
      const listener = peers.get(target.addr);
      (listener?.host === target.host ? listener : target).replication.#accept(connection);
    });
  }

  disconnect(): void {
    const connection = this.#upstream;
    if (this.link === "connected") this.linkDownSinceMs = this.server.nowMs;
    if (this.#isLoadingFromSocket) this.server.abandonLoad();
    this.#isLoadingFromSocket = false;
    this.link = "connect";
    this.#upstream = null;
    connection?.up.send(() => this.#dropOnPrimary(connection));
  }

  #dropOnPrimary(connection: Connection): void {
    const { primary } = connection;
    if (primary !== null) primary.#process.run(() => primary.#accepted.delete(connection));
  }

  #receive(connection: Connection, task: () => void): void {
    this.#process.run(() => {
      if (connection !== this.#upstream) return;
      this.lastIoMs = this.server.nowMs;
      if (this.server.isLoading && !this.#isLoadingFromSocket)
        this.#unread.push(() => this.#receive(connection, task));
      else task();
    });
  }

  /** A lost link is retried immediately, a failed attempt by the next cron. */
  #onClose(): void {
    const wasConnected = this.link === "connected";
    this.disconnect();
    if (wasConnected) this.connect();
  }

  #onContinue({ id, offset }: StreamPosition, missed: readonly BacklogEntry[]): void {
    if (id !== this.id) {
      this.#shiftId(id);
      this.disconnectReplicas();
    }
    if (this.backlog === null) this.#createBacklog();
    for (const { end, entry } of missed) this.#apply(end, entry);
    if (offset > this.offset) this.#apply(offset, "ping");
    this.#onSynced();
  }

  /** A replica that flushes goes on reporting its old replication ID and offset, also after a failed transfer. */
  #onTransfer(): void {
    this.link = "sync";
    if (this.server.disklessLoad !== "flush-before-load") return;
    this.#discardPosition();
    this.#isLoadingFromSocket = true;
    this.server.flushDataset();
  }

  #discardPosition(): void {
    this.hasPosition = false;
    this.backlog = null;
    this.#fsyncedOffset = -1;
    this.disconnectReplicas();
  }

  /** In the other modes, the old data and position stay intact until the whole snapshot has arrived. */
  #onSnapshot(snapshot: RdbSnapshot & { readonly position: StreamPosition }): void {
    this.#discardPosition();
    this.#isLoadingFromSocket = false;
    this.server.replaceDataset(snapshot, () => {
      this.id = snapshot.position.id;
      this.offset = snapshot.position.offset;
      this.#clearPreviousId();
      this.#createBacklog();
      if (this.#upstream !== null) this.#onSynced();
      for (const task of this.#unread.splice(0)) task();
    });
  }

  #onSynced(): void {
    this.link = "connected";
    this.hasPosition = true;
    this.linkDownSinceMs = null;
    this.server.onSynced();
    this.#acknowledge();
  }

  #apply(end: number, command: RedisWrite | "ping" | "getack"): void {
    // The reply to GETACK does not include the bytes of GETACK itself.
    if (command === "getack") this.#acknowledge();
    else if (command !== "ping") this.server.entries.push(command);
    this.#feed(end, command);
  }

  #acknowledge(): void {
    const [offset, fsyncedOffset] = [this.offset, this.#durableOffset];
    const connection = this.#upstream;
    const primary = connection?.primary ?? null;
    if (connection === null || primary === null) return;
    connection.up.send(() =>
      primary.#process.run(() => {
        connection.ackOffset = offset;
        connection.ackMs = this.server.nowMs;
        connection.fsyncedOffset = fsyncedOffset;
        primary.#unblockClients();
      }),
    );
  }

  // The primary's side.

  disconnectReplicas(): void {
    for (const connection of this.replicas) this.#close(connection);
  }

  #accept(connection: Connection): void {
    if (this.#process.isDead) return this.#close(connection);
    connection.primary = this;
    this.#accepted.add(connection);
    this.#process.run(() => this.#psync(connection));
  }

  #psync(connection: Connection): void {
    const { replica } = connection;
    const isRefused = this.server.isLoading || (this.primary !== null && this.link !== "connected");
    // The handshake takes several round trips, so a replica that has given up never sends PSYNC.
    if (isRefused || replica.#upstream !== connection) return this.#close(connection);
    const missed = this.#writesSince(replica.position);
    if (missed === null) return this.#fullSync(connection);
    const position = { id: this.id, offset: this.offset };
    connection.state = "online";
    connection.ackMs = this.server.nowMs;
    this.#send(connection, () => replica.#onContinue(position, missed));
  }

  /** Null if a partial resync is impossible. Source: `masterTryPartialResynchronization`. */
  #writesSince(position: StreamPosition | null): readonly BacklogEntry[] | null {
    if (position === null || this.backlog === null) return null;
    const { id, offset } = position;
    const isSameHistory = id === this.id || (id === this.previousId && offset < this.secondOffset);
    const oldest = Math.max(this.backlog.start, this.offset - this.server.backlogBytes);
    if (!isSameHistory || offset < oldest || offset > this.offset) return null;
    return this.backlog.writes.filter(({ end }) => end > offset);
  }

  #fullSync(connection: Connection): void {
    const { server } = this;
    const { replica } = connection;
    connection.state = "wait_bgsave";
    if (this.backlog === null) {
      this.id = server.newId();
      this.#clearPreviousId();
      this.#createBacklog();
    }
    const watcher = server.watchFullSync(replica.server);
    this.#process.after(server.syncDelayMs, () => {
      if (!this.#accepted.has(connection)) return;
      const snapshot = { entries: [...server.entries], position: { id: this.id, offset: this.offset } };
      connection.buffered = [];
      this.#send(connection, () => replica.#onTransfer());
      this.#process.after(server.transferMs * (1 + server.network.random()), () => {
        if (!this.#accepted.has(connection)) return;
        watcher.onSent();
        this.#send(connection, () => {
          watcher.onReceived(snapshot.entries);
          replica.#onSnapshot(snapshot);
        });
        connection.state = "online";
        connection.ackMs = server.nowMs;
        for (const task of connection.buffered.splice(0)) this.#send(connection, task);
      });
    });
  }

  #feed(end: number, command: RedisWrite | "ping" | "getack"): void {
    this.offset = end;
    if (typeof command !== "string") this.backlog?.writes.push({ entry: command, end });
    for (const connection of this.#accepted) {
      if (connection.state === "online")
        this.#send(connection, () => connection.replica.#apply(end, command));
      else if (connection.state === "wait_bgsave")
        connection.buffered.push(() => connection.replica.#apply(end, command));
    }
  }

  #send(connection: Connection, task: () => void): void {
    connection.down.send(() => connection.replica.#receive(connection, task));
  }

  #close(connection: Connection): void {
    this.#accepted.delete(connection);
    this.#send(connection, () => connection.replica.#onClose());
  }

  #createBacklog(): void {
    this.backlog = { start: this.offset, writes: [] };
  }

  #shiftId(id: string): void {
    this.previousId = this.id;
    this.secondOffset = this.offset + 1;
    this.id = id;
  }

  #clearPreviousId(): void {
    this.previousId = NO_ID;
    this.secondOffset = -1;
  }
}
