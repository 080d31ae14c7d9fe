/** Observes and fences the Redis server on the agent's host, and diagnoses why it does not respond. */
import type { Clock } from "../../common/async/clock.js";
import type { Activity, Liveness } from "../../common/model/lease.js";
import { RedisDriver, driverCause, isForbidden, replyErrorOf } from "../../redis/driver.js";
import type { DriverOptions } from "../../redis/driver.js";
import type { InfoFields } from "../../redis/info-text.js";
import { findRedisProcess } from "../../redis/process-activity.js";
import type { RedisProcess } from "../../redis/process-activity.js";
import { isHangUp, isConnectionRefused } from "../../redis/resp/connection-error.js";
import { parseStatus } from "../../redis/status.js";
import type { ServerStatus } from "../../redis/status.js";
import type { FencingMemoryStore } from "./memory.js";

export type LocalRedisOptions = Pick<DriverOptions, "addr" | "checks" | "clock" | "connect"> & {
  readonly memory: FencingMemoryStore;
  readonly findProcess?: ((fields: InfoFields) => RedisProcess | null) | undefined;
  /** The server closed the connection, so it may be restarting. */
  readonly onLoss: () => void;
};

/** A server that has not replied for this long is examined in /proc. */
const OVERDUE_MS = 100;
/** A server counts as busy for this long after it was seen busy, because work such as SAVE includes disk waits. */
const BUSY_MEMORY_MS = 1_000;
/** How often the server's ACL and settings are read again, because they can change at run time. */
const INSPECT_EVERY_MS = 30_000;
const READ_ONLY = "replica-read-only";

/** Requests never time out, so a paused server reads the fence command when it resumes. Throws like `RedisDriver`. */
export class LocalRedis {
  readonly #options: LocalRedisOptions;
  readonly #clock: Clock;
  readonly #driver: RedisDriver;
  #process: RedisProcess | null = null;
  #lastInspection = { runId: "", atMs: Number.NEGATIVE_INFINITY };
  #canChangeRole = true;
  #canSetReadOnly = true;
  #allowsReplicaWrites = false;
  #respondedAtMs: number | null = null;
  /** When the oldest unanswered request was sent. */
  #pendingSinceMs: number | null = null;
  #hasExited = false;
  #busyAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: LocalRedisOptions) {
    const { clock, onLoss } = options;
    this.#options = options;
    this.#clock = clock;
    this.#driver = new RedisDriver({
      ...options,
      timeoutMs: null,
      onLoss: () => {
        this.#respondedAtMs = clock.monotonicMs();
        onLoss();
      },
    });
  }

  get canFence(): boolean {
    return this.#canChangeRole && (this.#canSetReadOnly || !this.#allowsReplicaWrites);
  }

  liveness(): Liveness {
    const nowMs = this.#clock.monotonicMs();
    return {
      activity: this.#sampleActivity(nowMs),
      silentMs: this.#respondedAtMs === null ? null : nowMs - this.#respondedAtMs,
      isProcessVisible: this.#process !== null,
    };
  }

  async status(): Promise<ServerStatus> {
    this.#pendingSinceMs ??= this.#clock.monotonicMs();
    const fields = await this.#driver.info().catch((thrown: unknown) => {
      this.#hasExited = isConnectionRefused(driverCause(thrown)) || isHangUp(driverCause(thrown));
      if (replyErrorOf(thrown).startsWith("BUSY")) this.#busyAtMs = this.#clock.monotonicMs();
      throw thrown;
    });
    this.#respondedAtMs = this.#clock.monotonicMs();
    this.#pendingSinceMs = null;
    this.#hasExited = false;
    const status = parseStatus(fields);
    const { runId, atMs } = this.#lastInspection;
    // Not awaited: a restarted server has to be fenced first.
    if (status.runId !== runId || this.#respondedAtMs - atMs >= INSPECT_EVERY_MS)
      void this.#inspect(fields, status);
    return status;
  }

  async fence(hasRestarted: boolean): Promise<void> {
    this.#pendingSinceMs ??= this.#clock.monotonicMs();
    if (this.#allowsReplicaWrites) void this.#makeReadOnly();
    await this.#driver.fence({ hasRestarted }).catch((thrown: unknown) => {
      if (isForbidden(thrown)) this.#canChangeRole = false;
      throw thrown;
    });
  }

  promote(): Promise<void> {
    return this.#driver.promote();
  }

  /** Detaches the server if it still replicates from `source`, and returns whether it did. */
  async detachFrom(source: string): Promise<boolean> {
    if ((await this.#driver.status()).source !== source) return false;
    await this.#driver.detach();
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

  close(): void {
    this.#driver.close();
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

  async #inspect(fields: InfoFields, { runId }: ServerStatus): Promise<void> {
    const { findProcess = findRedisProcess, memory } = this.#options;
    const isNewProcess = runId !== this.#lastInspection.runId;
    this.#lastInspection = { runId, atMs: this.#clock.monotonicMs() };
    const [canChangeRole, readOnly] = await Promise.all([
      this.#driver.canChangeRole(),
      this.#driver.getConfig(READ_ONLY).catch(() => ""),
    ]);
    this.#canChangeRole = canChangeRole;
    if (readOnly !== "") {
      this.#allowsReplicaWrites = readOnly === "no" || memory.read().wasWritableReplica === true;
      this.#canSetReadOnly = true;
    }
    if (isNewProcess || this.#process === null) this.#process = findProcess(fields);
  }

  #sampleActivity(nowMs: number): Activity {
    if (this.#hasExited) return "gone";
    if (this.#pendingSinceMs === null || nowMs - this.#pendingSinceMs < OVERDUE_MS) return "responsive";
    const activity = this.#process?.activity() ?? "unknown";
    if (activity === "stopped") return activity;
    if (activity === "busy") this.#busyAtMs = nowMs;
    return nowMs - this.#busyAtMs < BUSY_MEMORY_MS ? "busy" : activity;
  }
}
