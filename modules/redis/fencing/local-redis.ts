/** Observes and fences the Redis server on the agent's host, and diagnoses why it does not respond. */
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { Activity, Liveness, ServerSample } from "../../../common/model/redis/lease.js";
import { parseAddress } from "../../../common/model/address.js";
import { ACL_HINT, RedisDriver, driverCause, isForbidden, replyErrorOf } from "../client/driver.js";
import type { DriverOptions } from "../client/driver.js";
import { readRenewals } from "../client/lease-names.js";
import type { NamedLease, SeenRenewals } from "../client/lease-names.js";
import { TAKEOVER_CLIENTS_MAX } from "../client/takeover.js";
import { commandCounts, numberOf } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { findRedisProcess, guessRedisProcess } from "../../../common/redis/find-process.js";
import type { RedisProcess } from "../../../common/redis/process-activity.js";
import { isConnectionRefused, isTimeout } from "../../../common/redis/resp/connection-error.js";
import { FLUSHING_LOADS } from "../safety/history.js";
import { outlineOf } from "../client/sampler.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { FencingMemoryStore } from "./memory.js";

const OBSTACLES = {
  connection: {
    message: "Redis runs, but the agent cannot connect to it",
    hint: "Check maxclients and the firewall of this host, the node's address, and the health check's TLS and password files",
  },
  role: { message: "Redis denies REPLICAOF and SLAVEOF", hint: ACL_HINT },
  readOnly: { message: 'replica-read-only is "no", and Redis denies CONFIG SET', hint: ACL_HINT },
};

export type LocalRedisOptions = Pick<DriverOptions, "addr" | "checks" | "clock" | "connect" | "isDryRun"> & {
  readonly memory: FencingMemoryStore;
  /** Replaces /proc in tests. `fields` is null for a server that has never responded. */
  readonly findProcess?: ((fields: InfoFields | null) => RedisProcess | null) | undefined;
  /** The server closed the connection, so it may be restarting. */
  readonly onLoss: () => void;
};

const READ_ONLY = "replica-read-only";

/** Requests never time out, so a paused server reads the fence command when it resumes. Throws like `RedisDriver`. */
export class LocalRedis {
  readonly #options: LocalRedisOptions;
  readonly #clock: Clock;
  readonly #driver: RedisDriver;
  #process: RedisProcess | null = null;
  #lastInspection = { runId: "", atMs: Number.NEGATIVE_INFINITY };
  #hasGuessed = false;
  #canChangeRole = true;
  #canSetReadOnly = true;
  #allowsReplicaWrites = false;
  #respondedAtMs: number | null = null;
  /** When the oldest unanswered request was sent. */
  #pendingSinceMs: number | null = null;
  #hasExited = false;
  /** The last reply was an error, and came after `#process` had exited. */
  #hasSuccessor = false;
  #isResponding = false;
  #lastSample: ServerSample | undefined;
  #lastStatus: ServerStatus | null = null;
  /** When `detectStall` last found the server stalled since that status. */
  #stalledMs = Number.NEGATIVE_INFINITY;
  #isDetachQueued = false;
  #flushesBeforeSync = false;
  /** Since when the agent has failed to connect to the running server. */
  #lockedOutSinceMs = Infinity;
  #busyAtMs = Number.NEGATIVE_INFINITY;
  #renewals: SeenRenewals = new Map();
  /** False while a CLIENT LIST is in flight. After a failed one, false until the next full status. */
  #mayListClients = false;

  constructor(options: LocalRedisOptions) {
    const { clock, onLoss } = options;
    this.#options = options;
    this.#clock = clock;
    this.#driver = new RedisDriver({
      ...options,
      timeoutMs: null,
      onLoss: () => {
        this.#respondedAtMs = clock.monotonicMs();
        this.#isResponding = false;
        onLoss();
      },
    });
  }

  /** The process is gone. If it was never visible, a refused connection on its own host is the proof. */
  get hasExited(): boolean {
    return this.#hasExited;
  }

  /** The last request for the status has succeeded, and its connection is still open. */
  get isResponding(): boolean {
    return this.#isResponding;
  }

  /** For the leader: the last status, unless the server has stopped responding since. */
  get lastSample(): ServerSample | undefined {
    return this.#isResponding ? this.#lastSample : undefined;
  }

  /** Why the agent cannot fence the server. Null if it can. */
  get obstacle(): { readonly message: string; readonly hint: string } | null {
    if (this.#clock.monotonicMs() - this.#lockedOutSinceMs >= TIMING.secondMs) return OBSTACLES.connection;
    if (!this.#canChangeRole) return OBSTACLES.role;
    return this.#allowsReplicaWrites && !this.#canSetReadOnly ? OBSTACLES.readOnly : null;
  }

  liveness(): Liveness {
    const nowMs = this.#clock.monotonicMs();
    // No fence waits on a connection to another host, and its reply may be lost for good.
    if (
      nowMs - (this.#pendingSinceMs ?? nowMs) >= TIMING.commandMs &&
      this.#driver.peer === "remote" &&
      this.#mayBeElsewhere()
    )
      this.#driver.disconnect();
    return {
      activity: this.#sampleActivity(nowMs),
      silentMs: this.#respondedAtMs === null ? null : nowMs - this.#respondedAtMs,
      isProcessVisible: this.#process !== null,
    };
  }

  /** @param isRoutine Nothing suggests a change, so `RedisDriver.sample` may suffice. */
  async status(isRoutine = false): Promise<ServerStatus> {
    const sentMs = this.#clock.monotonicMs();
    this.#pendingSinceMs ??= sentMs;
    // ACLs and settings can change at run time.
    const isInspectionDue = sentMs - this.#lastInspection.atMs >= TIMING.refreshMs;
    const outline = isRoutine && !isInspectionDue ? this.lastSample?.outline : undefined;
    let inspected: Awaited<ReturnType<RedisDriver["inspect"]>>;
    try {
      const sampled = outline === undefined ? null : await this.#driver.sample();
      if (sampled !== null && outline !== undefined) return this.#onStatus(sampled, outline);
      inspected = await this.#driver.inspect();
    } catch (thrown) {
      this.#onFailure(thrown);
      throw thrown;
    }
    const { status, fields } = inspected;
    this.#assertOurs(status);
    this.#mayListClients = (numberOf(fields, "connected_clients") ?? 0) <= TAKEOVER_CLIENTS_MAX;
    this.#onStatus(status, outlineOf(status));
    // Not awaited: a restarted server has to be fenced first.
    if (status.runId !== this.#lastInspection.runId || isInspectionDue) void this.#inspect(fields, status);
    return status;
  }

  /** The leases that a leader has renewed through the server since an earlier call. Never rejects. */
  async namedLeases(): Promise<readonly NamedLease[]> {
    if (!this.#mayListClients || !this.#isResponding) return [];
    const askedMs = this.#clock.monotonicMs();
    this.#mayListClients = false;
    const list = await this.#driver.clientList();
    if (list === null) return [];
    this.#mayListClients = true;
    const { seen, leases } = readRenewals(this.#renewals, list, askedMs);
    this.#renewals = seen;
    return leases;
  }

  /** Whether a command has made the process a primary. Redis before 6.2 does not count failed commands. Never rejects. */
  async wasPromoted({ role, previous, hasBacklog, errorReplies }: ServerStatus): Promise<boolean> {
    if (role !== "primary" || (previous === null && !hasBacklog) || errorReplies === null) return false;
    const stats = await this.#driver.commandStats().catch(() => new Map<string, string>());
    return ["replicaof", "slaveof"]
      .map((command) => commandCounts(stats, command))
      .some(({ calls, failed }) => calls > failed);
  }

  async fence(hasRestarted: boolean): Promise<void> {
    if (this.#mayBeElsewhere())
      throw new ClusterduckError(
        "UNREACHABLE",
        `${this.#options.addr} does not lead to a server on this host`,
      );
    this.#pendingSinceMs ??= this.#clock.monotonicMs();
    if (this.#allowsReplicaWrites) void this.#makeReadOnly();
    await this.#driver.fence({ hasRestarted }).catch((thrown: unknown) => {
      if (isForbidden(thrown)) this.#canChangeRole = false;
      throw thrown;
    });
  }

  /** Best effort: servers before Redis 6.2 cannot pause only writes, and an ACL may deny it. */
  async pauseWrites(durationMs: number): Promise<void> {
    if (!this.#mayBeElsewhere()) await this.#driver.pauseWrites(durationMs).catch(() => undefined);
  }

  promote(): Promise<void> {
    return this.#driver.promote();
  }

  /** Whether a request is overdue on the connection of the last status. Call it only after waiting replies were read. */
  detectStall(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const isStalled = this.#isResponding && nowMs - (this.#pendingSinceMs ?? nowMs) >= TIMING.heartbeatMs;
    if (isStalled) this.#stalledMs = nowMs;
    return isStalled;
  }

  /**
   * Detaches the server if its current status calls for that, and returns whether it did. A stalled server that flushes
   * before a sync would do so before its reply is read, so its last status decides, and the command waits in its connection.
   * Any other server first gets the time to read what its primary has sent during the stall.
   */
  async detachIf(isNeeded: (status: ServerStatus) => boolean): Promise<boolean> {
    const isStalled = this.#isResponding && this.#clock.monotonicMs() - this.#stalledMs < TIMING.freshMs;
    if (isStalled && (this.#isDetachQueued || this.#lastStatus === null || !isNeeded(this.#lastStatus)))
      return false;
    this.#isDetachQueued ||= isStalled;
    if (!(isStalled && this.#flushesBeforeSync) && !isNeeded(await this.#currentStatus())) return false;
    await this.#driver.detach();
    return true;
  }

  /** Like `detachIf`. Does nothing if the server has restarted since the last check. */
  async attachIf(primary: string, isNeeded: (status: ServerStatus) => boolean): Promise<boolean> {
    const { runId } = this.#lastInspection;
    const status = await this.#currentStatus();
    if (status.runId !== runId || !isNeeded(status)) return false;
    await this.#driver.replicateFrom(primary);
    return true;
  }

  /** With `replica-read-only no` a fenced server accepts writes, so the setting is overridden while it is fenced. */
  async reconcileReadOnly(
    { role, isLinkUp, isWritableReplica }: ServerStatus,
    isFenced: boolean,
  ): Promise<void> {
    const { memory } = this.#options;
    if (isWritableReplica) this.#allowsReplicaWrites = true;
    if (isFenced) {
      if (isWritableReplica && this.#canSetReadOnly) await this.#makeReadOnly();
    } else if (memory.read().wasWritableReplica === true && (role === "primary" || isLinkUp)) {
      await this.#driver.setConfig(READ_ONLY, "no");
      memory.update({ wasWritableReplica: undefined });
      // The leader may have rewritten the file while the override was in effect.
      await this.#driver.persistConfig();
    }
  }

  async reconfigure(checks: DriverOptions["checks"]): Promise<void> {
    await this.#driver.reconfigure(checks);
    // The new user may have other ACL rights, so the next status checks them.
    this.#lastInspection.atMs = Number.NEGATIVE_INFINITY;
  }

  close(): void {
    this.#driver.close();
  }

  /** A leader waits up to a second for the agent before a promotion, so a reply that took that long may predate one. */
  async #currentStatus(): Promise<ServerStatus> {
    const sentMs = this.#clock.monotonicMs();
    const status = await this.status();
    return this.#clock.monotonicMs() - sentMs < TIMING.secondMs ? status : this.status();
  }

  /** A timer sends the fence, so it may find a new connection that `#assertOurs` has not accepted yet. */
  #mayBeElsewhere(): boolean {
    const isAccepted = this.#isResponding && this.#process?.hasExited?.() !== true;
    return !isAccepted && this.#driver.peer !== "local" && this.#options.memory.read().isOnThisHost === true;
  }

  #onStatus(status: ServerStatus, outline: string): ServerStatus {
    const { offset, keys, aofBytes } = status;
    this.#lastSample = { outline, offset, keys, aofBytes };
    this.#lastStatus = status;
    this.#stalledMs = Number.NEGATIVE_INFINITY;
    this.#isDetachQueued = false;
    this.#isResponding = true;
    this.#lockedOutSinceMs = Infinity;
    this.#respondedAtMs = this.#clock.monotonicMs();
    this.#pendingSinceMs = null;
    this.#hasExited = false;
    this.#hasSuccessor = false;
    return status;
  }

  #onFailure(thrown: unknown): void {
    const nowMs = this.#clock.monotonicMs();
    const cause = driverCause(thrown);
    const isRefused = isConnectionRefused(cause);
    this.#isResponding = false;
    // An error reply comes from a running server, which may be a new process.
    this.#hasSuccessor = replyErrorOf(thrown) !== "" && this.#process?.hasExited?.() === true;
    this.#hasExited =
      replyErrorOf(thrown) === "" &&
      ((this.#hasExited && isRefused) || (this.#process?.hasExited?.() ?? isRefused));
    // A timeout may be a stall of the server, which the agent fences once it continues.
    const isLockedOut = !this.#hasExited && replyErrorOf(thrown) === "" && !isTimeout(cause);
    this.#lockedOutSinceMs = isLockedOut ? Math.min(this.#lockedOutSinceMs, nowMs) : Infinity;
    if (replyErrorOf(thrown).startsWith("BUSY")) this.#busyAtMs = nowMs;
  }

  /** The node's name may have moved to another host, whose server this agent must not report or change. */
  #assertOurs({ runId }: ServerStatus): void {
    const { memory, addr } = this.#options;
    const { peer } = this.#driver;
    const known = memory.read();
    if (peer === "local" && known.isOnThisHost !== true) memory.update({ isOnThisHost: true });
    if (peer !== "remote" || known.isOnThisHost !== true || runId === known.runId) return;
    this.#driver.disconnect();
    throw new ClusterduckError("UNREACHABLE", `${addr} leads to a server on another host`);
  }

  async #makeReadOnly(): Promise<void> {
    const { memory } = this.#options;
    memory.update({ wasWritableReplica: true });
    await this.#driver.setConfig(READ_ONLY, "yes").catch((thrown: unknown) => {
      if (!isForbidden(thrown)) return;
      this.#canSetReadOnly = false;
      memory.update({ wasWritableReplica: undefined });
    });
  }

  async #inspect(fields: InfoFields, { runId, failsafeQueries }: ServerStatus): Promise<void> {
    const { findProcess, memory } = this.#options;
    const isNewProcess = runId !== this.#lastInspection.runId;
    this.#lastInspection = { runId, atMs: this.#clock.monotonicMs() };
    if (isNewProcess) this.#process = null;
    // Redis lists the counter only after its first use, and a leader that finds none has to wait longer.
    if (failsafeQueries === null) this.#driver.countQuery();
    const [canChangeRole, readOnly, load] = await Promise.all([
      this.#driver.canChangeRole(),
      this.#driver.getConfig(READ_ONLY).catch(() => ""),
      this.#driver.getConfig("repl-diskless-load").catch(() => ""),
    ]);
    this.#canChangeRole = canChangeRole;
    if (load !== "") this.#flushesBeforeSync = FLUSHING_LOADS.includes(load);
    if (readOnly !== "") {
      this.#allowsReplicaWrites = readOnly === "no" || memory.read().wasWritableReplica === true;
      this.#canSetReadOnly = true;
    }
    if (this.#process !== null) return;
    const found =
      findProcess === undefined
        ? await findRedisProcess(fields, () => this.#driver.clientInfo())
        : findProcess(fields);
    // The exit of an earlier process must not be taken for that of the current one.
    if (runId === this.#lastInspection.runId) this.#process = found;
  }

  /** The server was stalled already when the agent started. */
  async #guessProcess(): Promise<void> {
    const { findProcess, addr } = this.#options;
    const address = parseAddress(addr);
    this.#hasGuessed = true;
    if (address.kind === "unix") return;
    const found = findProcess === undefined ? await guessRedisProcess(address.port) : findProcess(null);
    if (this.#lastInspection.runId === "") this.#process = found;
  }

  #sampleActivity(nowMs: number): Activity {
    if (this.#hasExited) return "gone";
    if (this.#pendingSinceMs === null || nowMs - this.#pendingSinceMs < TIMING.overdueMs) return "responsive";
    // A request need not fail at the exit: a child process can keep its connection open, or a new one can wait for DNS.
    // A new process that the agent has not reached is harmless only if it started fenced, as after a failed connection.
    const mayHaveReachedAnother = this.#hasSuccessor || (!this.#isResponding && this.#driver.peer !== null);
    if (!mayHaveReachedAnother && this.#process?.hasExited?.() === true) return "gone";
    // A guess is expensive, and the first reply is often late only because the agent is starting.
    const isStalled = this.#lastInspection.runId === "" && nowMs - this.#pendingSinceMs >= TIMING.secondMs;
    if (isStalled && this.#driver.peer === "local" && !this.#hasGuessed) void this.#guessProcess();
    const activity = this.#process?.activity() ?? "unknown";
    if (activity === "stopped") return activity;
    if (activity === "busy") this.#busyAtMs = nowMs;
    // Work such as SAVE includes disk waits.
    return nowMs - this.#busyAtMs < TIMING.secondMs ? "busy" : activity;
  }
}

/** A local server with `failover: observe`. It is never changed, but appears to the fencer as if a fence had taken effect. */
export class DryRunRedis extends LocalRedis {
  #runId = "";
  /** The process that would be fenced. Empty stands for one that has not responded yet. */
  #fencedRunId: string | null = null;

  constructor(options: LocalRedisOptions) {
    super({ ...options, isDryRun: true });
  }

  override async status(isRoutine = false): Promise<ServerStatus> {
    const status = await super.status(isRoutine);
    const isFenced =
      status.role === "primary" && (this.#fencedRunId === "" || this.#fencedRunId === status.runId);
    this.#runId = status.runId;
    this.#fencedRunId = isFenced ? status.runId : null;
    return isFenced ? { ...status, role: "fenced" } : status;
  }

  override async fence(): Promise<void> {
    this.#fencedRunId = this.#runId;
  }

  override async promote(): Promise<void> {
    this.#fencedRunId = null;
  }

  override async detachIf(): Promise<boolean> {
    return false;
  }

  override async reconcileReadOnly(): Promise<void> {}
}
