import type { FailoverNetwork } from "./network.js";
import { SimulatedProcess } from "./process.js";
import { execute } from "./redis-commands.js";
import type { CommandTarget, ClientSession } from "./redis-commands.js";
import { RedisDisk } from "./redis-disk.js";
import type { RedisWrite, RdbSnapshot } from "./redis-disk.js";
import { SimulatedReplication } from "./redis-replication.js";
import type { DisklessLoad, FullSyncWatcher, ReplicationHost } from "./redis-replication.js";

export type RedisEvents = {
  /** After anything that may change which servers accept writes. */
  readonly onChange: () => void;
  readonly onStart: (redis: SimulatedRedis) => void;
  readonly onWrite: (redis: SimulatedRedis, entry: RedisWrite) => void;
  /** Called before a REPLICAOF takes effect. `primary` is null for a promotion. */
  readonly onRoleChange: (redis: SimulatedRedis, primary: string | null, session: ClientSession) => void;
  /** A command that changes the server, other than REPLICAOF. */
  readonly onCommand: (redis: SimulatedRedis, command: string) => void;
  /** The source has accepted a request for a full sync. */
  readonly onFullSync: (from: SimulatedRedis, to: SimulatedRedis) => FullSyncWatcher;
  readonly note: (who: string, what: string, detail?: unknown) => void;
};

/** A replica of this address never connects, so it is read-only and keeps its data. */
/** Clients time out after a second or more. */
const HARMLESS_PAUSE_MS = 500;
export const DETACHED = "127.0.0.1:0";
/** Transfer time of a small dataset. */
const TRANSFER_MS = 100;
const CRON_MS = 1_000;
/** `shutdown-timeout`. */
const SHUTDOWN_TIMEOUT_MS = 10_000;
const SHUTDOWN_POLL_MS = 100;

/** A Redis 7.0 server as far as failover depends on it: its processes, its dataset and its clients. */
export class SimulatedRedis implements CommandTarget, ReplicationHost {
  readonly addr: string;
  readonly host: string;
  readonly network: FailoverNetwork;
  readonly peers: ReadonlyMap<string, SimulatedRedis>;
  readonly events: RedisEvents;
  readonly disk = new RedisDisk();
  /** Values from CONFIG SET. */
  readonly config = new Map<string, string>();
  deniesClientList = false;

  /** The lines of the configuration file, which `config` returns to at each exit. */
  readonly #fileConfig = new Map<string, string>();

  /** `redis_version` in INFO. */
  version = "7.0.15";
  /** `repl-diskless-sync-delay`. */
  syncDelayMs = 0;
  /** Sending a snapshot takes between this and twice this. */
  transferMs = TRANSFER_MS;
  disklessLoad: DisklessLoad = "disabled";
  /** Each write adds a key. Otherwise all writes change the same key. */
  addsKeys = true;
  /** `repl-backlog-size`. */
  backlogBytes = 2 ** 20;
  /** Interval of RDB snapshots. */
  saveEveryMs = 60_000;
  /** The command line has `--replicaof 127.0.0.1 0`, which overrides the configuration file. */
  startsDetached = false;
  /** INFO has the `errorstats` section, as since Redis 6.2. */
  hasErrorStats = true;

  process: SimulatedProcess;
  replication: SimulatedReplication;
  /** The number of the current process. It increases with every start. */
  run = 1;
  runId: string;
  /** The dataset in memory, or on disk while the server is dead. Replaced or appended to, never edited. */
  entries: RedisWrite[] = [];
  /** Whether `entries` may contain a deletion. Searching for one at every read is slow. */
  hasDeletions = false;
  isLoading = false;
  startedMs = 0;
  /** When the previous process at this address exited. */
  exitedMs = 0;
  /** When a stranger last closed all connections, which discards a fence that waits in one. */
  strangerKillMs = 0;
  stats = { commands: 0, protocolErrors: 0, roleCommands: 0 };
  #pausedSinceMs = 0;
  /** How often clients were paused for long or disconnected, or lost their primary. */
  interruptions = 0;
  /** When it last changed from primary to replica. */
  demotedMs = 0;
  /** This process was promoted or has completed a sync. */
  isConfirmed = true;
  /** It has completed a sync, or loaded a dataset from disk. */
  hasSynced = false;
  /** The latest slow script. `untilMs` is infinite while it runs. */
  busy = { sinceMs: -Infinity, untilMs: -Infinity };
  readonly #sessions = new Set<ClientSession>();
  #pausedUntilMs = 0;
  isShuttingDown = false;
  #pausedWrites: (() => void)[] = [];
  #savedMs = 0;
  /** Closing the clients' connections discards the writes that wait in them. */
  #disconnections = 0;

  constructor(
    addr: string,
    network: FailoverNetwork,
    peers: ReadonlyMap<string, SimulatedRedis>,
    events: RedisEvents,
    host = addr.split(":")[0] ?? "",
  ) {
    this.addr = addr;
    this.host = host;
    this.network = network;
    this.peers = peers;
    this.events = events;
    this.runId = this.newId();
    this.process = new SimulatedProcess(network.clock, this.host);
    this.replication = new SimulatedReplication(this, null);
    this.#scheduleCron();
  }

  get nowMs(): number {
    return this.network.clock.monotonicMs();
  }

  /** The address that it replicates from. Null if it is a primary. */
  get primary(): string | null {
    return this.replication.primary;
  }

  get link(): SimulatedReplication["link"] {
    return this.replication.link;
  }

  get takesWrites(): boolean {
    return (
      this.process.isRunning &&
      this.primary === null &&
      !this.isLoading &&
      !this.isPaused &&
      !this.lacksReplicas
    );
  }

  get lacksReplicas(): boolean {
    const needed = Number(this.config.get("min-replicas-to-write") ?? 0);
    return needed > 0 && this.goodReplicas < needed;
  }

  /** Source: `refreshGoodSlavesCount`. */
  get goodReplicas(): number {
    const oldestS = Math.floor(this.nowMs / 1_000) - Number(this.config.get("min-replicas-max-lag") ?? 10);
    return this.replication.replicas.filter(
      ({ state, ackMs }) => state === "online" && ackMs >= oldestS * 1_000,
    ).length;
  }

  get keys(): number {
    const deletedAt = this.hasDeletions ? this.entries.findLastIndex(({ isDeletion }) => isDeletion) : 0;
    return this.addsKeys ? this.entries.length - Math.max(0, deletedAt) : Math.min(1, this.entries.length);
  }

  get isPaused(): boolean {
    return this.isShuttingDown || this.nowMs < this.#pausedUntilMs;
  }

  /** What the local agent can read from the operating system. Null if the process is idle or has exited. */
  get activity(): SimulatedProcess["activity"] {
    return this.process.activity;
  }

  /** Adds a line to the configuration file, and applies it. */
  configure(name: string, value: string): void {
    this.#fileConfig.set(name, value);
    this.config.set(name, value);
  }

  /** Call it on every server. Only one that accepts writes deletes its keys. */
  deleteKeys(): void {
    this.hasDeletions = true;
    if (!this.takesWrites) return;
    const entry = { write: 0, isDeletion: true } as const;
    this.entries.push(entry);
    this.replication.propagate(entry);
  }

  /** Starts a new process on the data of the disk. */
  start({
    isWiped = false,
    isFenced = this.startsDetached,
    loadMs = this.network.random() ** 2 * 300,
  } = {}): void {
    if (isWiped) this.disk.wipe();
    const { entries, position } = this.disk.load();
    this.run++;
    this.stats = { commands: 0, protocolErrors: 0, roleCommands: 0 };
    this.runId = this.newId();
    this.process = new SimulatedProcess(this.network.clock, this.host);
    this.replication = new SimulatedReplication(this, isFenced ? DETACHED : this.disk.configuredPrimary);
    this.entries = [...entries];
    this.startedMs = this.nowMs;
    this.#savedMs = this.nowMs;
    this.isConfirmed = false;
    this.hasSynced = entries.length > 0;
    this.note("starts", { writes: entries.length, primary: this.primary });
    this.#load(loadMs, () => {
      if (position !== null) this.replication.restore(position);
      this.replication.connect();
    });
    this.#scheduleCron();
    this.events.onStart(this);
  }

  /** SIGKILL, or a power loss if the host is off. */
  crash(): void {
    if (this.process.isDead) return;
    const isPowerLoss = !this.network.isOn(this.host);
    this.process.kill();
    this.exitedMs = this.nowMs;
    this.disk.close(this.entries, isPowerLoss);
    const inMemory = this.entries.length;
    this.entries = [...this.disk.load().entries];
    this.note("exits", { inMemory, onDisk: this.entries.length });
    this.busy.untilMs = Math.min(this.busy.untilMs, this.nowMs);
    this.isShuttingDown = false;
    this.#pausedUntilMs = 0;
    this.config.clear();
    for (const [name, value] of this.#fileConfig) this.config.set(name, value);
    this.disconnectClients(null);
    this.replication.exit();
    this.events.onChange();
  }

  /** SIGTERM: pauses writes, waits for the replicas to catch up, saves and exits. Source: `prepareForShutdown`. */
  shutDown(): void {
    this.process.run(() => {
      if (this.isShuttingDown) return;
      const { replication } = this;
      const deadlineMs = this.nowMs + SHUTDOWN_TIMEOUT_MS;
      const isReady = (): boolean =>
        replication.replicas.every(({ ackOffset }) => ackOffset === replication.offset);
      const poll = (): void => {
        if (!isReady() && this.nowMs < deadlineMs) return void this.process.after(SHUTDOWN_POLL_MS, poll);
        if (!this.isLoading) this.saveRdb();
        this.crash();
      };
      if (!isReady() && !this.isPaused) replication.requestAcks();
      this.isShuttingDown = true;
      poll();
    });
  }

  /** A local client writes. It gets no reply if its connection is closed first. A null `write` changes no data. */
  write(write: number | null, onReply?: (isAcknowledged: boolean) => void): void {
    const disconnections = this.#disconnections;
    this.process.run(() => {
      if (disconnections !== this.#disconnections) return;
      if (this.primary !== null || this.isLoading || this.lacksReplicas) return onReply?.(false);
      if (this.isPaused) return void this.#pausedWrites.push(() => this.write(write, onReply));
      if (write !== null) this.#commit(write);
      onReply?.(true);
    });
  }

  /** A script blocks the server. Its write is acknowledged before any command that arrived meanwhile runs. */
  runScript(write: number | null, durationMs: number): void {
    if (!this.takesWrites) return;
    this.busy = { sinceMs: this.nowMs, untilMs: Infinity };
    this.process.work(durationMs, () => {
      this.busy.untilMs = this.nowMs;
      if (write !== null) this.#commit(write);
    });
  }

  connected(session: ClientSession): void {
    this.#sessions.add(session);
  }

  /** A command has arrived. */
  receive(session: ClientSession, name: string, args: readonly string[]): void {
    this.process.run(() => {
      if (!this.#sessions.has(session)) return;
      if (session.isBlocked) session.queue.push(() => execute(this, session, name, args));
      else execute(this, session, name, args);
    });
  }

  /** Includes coordinators and agents. Returns the number of closed connections. */
  disconnectClients(except: ClientSession | null): number {
    this.interruptions++;
    this.#disconnections++;
    if (except?.isStranger === true) this.strangerKillMs = this.nowMs;
    const closed = [...this.#sessions].filter((session) => session !== except);
    this.#pausedWrites = [];
    this.#close(closed);
    return closed.length;
  }

  /** A stranger's `CLIENT KILL` with `LADDR`, which spares the Unix socket. */
  closeTcpConnections(): void {
    this.strangerKillMs = this.nowMs;
    this.#close([...this.#sessions].filter(({ usesUnixSocket }) => !usesUnixSocket));
  }

  #close(sessions: readonly ClientSession[]): void {
    for (const session of sessions) {
      this.#sessions.delete(session);
      session.queue.length = 0;
      session.hangUp();
    }
  }

  /** A second pause never shortens the first. */
  pauseWrites(durationMs: number): void {
    if (this.nowMs >= this.#pausedUntilMs) this.#pausedSinceMs = this.nowMs;
    if (this.nowMs + durationMs - this.#pausedSinceMs > HARMLESS_PAUSE_MS) this.interruptions++;
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.nowMs + durationMs);
    this.process.after(durationMs, () => this.#resumeWrites());
    this.events.onChange();
  }

  unpauseWrites(): void {
    this.#pausedUntilMs = 0;
    this.#resumeWrites();
  }

  /** REPLICAOF with a new target. `primary` is null for NO ONE. */
  changeRole(primary: string | null, session: ClientSession): void {
    this.note(`REPLICAOF ${primary ?? "NO ONE"}`, { was: this.primary });
    this.events.onRoleChange(this, primary, session);
    if (primary === null) {
      this.isConfirmed = true;
      this.replication.promote();
    } else {
      this.interruptions++;
      if (this.primary === null) this.demotedMs = this.nowMs;
      this.replication.replicateFrom(primary);
    }
    this.events.onChange();
  }

  watchFullSync(replica: ReplicationHost): FullSyncWatcher {
    return this.events.onFullSync(this, replica as SimulatedRedis);
  }

  onSynced(): void {
    this.hasSynced = true;
    this.isConfirmed = true;
  }

  onCommand(command: string): void {
    this.events.onCommand(this, command);
  }

  note(what: string, detail?: unknown): void {
    this.events.note(this.addr, what, detail);
  }

  /** Empties the memory to load a snapshot from the socket. The files stay, and the AOF is not written until the next sync. */
  flushDataset(): void {
    this.note("flushes before loading", { had: this.entries.length });
    this.disk.suspendAof(this.entries);
    this.entries = [];
    this.isLoading = true;
  }

  abandonLoad(): void {
    this.isLoading = false;
  }

  /** A full sync replaces the memory. It replaces the RDB file too, unless the snapshot is loaded from the socket. */
  replaceDataset(snapshot: RdbSnapshot, onLoaded: () => void): void {
    const { disklessLoad, entries, disk } = this;
    const isDiskless = disklessLoad === "on-empty-db" ? entries.length === 0 : disklessLoad !== "disabled";
    const detail = { from: this.primary, had: this.entries.length, has: snapshot.entries.length };
    this.note("full sync", detail);
    this.entries = [...snapshot.entries];
    if (!isDiskless || disk.hasAof) disk.save(snapshot);
    this.#load(this.network.random() * 20, onLoaded);
  }

  saveRdb(): void {
    if (this.disk.persistence !== "rdb") return;
    this.#savedMs = this.nowMs;
    this.disk.save({ entries: [...this.entries], position: this.replication.position });
  }

  /** A run ID or replication ID. */
  newId(): string {
    return Array.from({ length: 5 }, () =>
      Math.floor(this.network.random() * 2 ** 32)
        .toString(16)
        .padStart(8, "0"),
    ).join("");
  }

  #commit(write: number): void {
    const entry = { write };
    this.entries.push(entry);
    this.events.onWrite(this, entry);
    this.replication.propagate(entry);
  }

  #resumeWrites(): void {
    if (this.isPaused) return;
    for (const retry of this.#pausedWrites.splice(0)) retry();
    this.events.onChange();
  }

  #load(durationMs: number, onLoaded: () => void): void {
    this.isLoading = true;
    this.process.after(durationMs, () => {
      this.isLoading = false;
      onLoaded();
      this.events.onChange();
    });
  }

  #scheduleCron(): void {
    this.process.after(CRON_MS, () => {
      this.#scheduleCron();
      if (!this.isLoading) {
        this.disk.fsync(this.entries.length);
        this.replication.onFsync();
        if (this.nowMs - this.#savedMs >= this.saveEveryMs) this.saveRdb();
      }
      this.replication.cron();
    });
  }
}
