/**
 * Protects a replica from a primary that restarts. Redis reconnects by itself and copies whatever the restarted primary
 * has loaded, even nothing. The agent therefore keeps its own connection to the primary and notices when it exits.
 */
import { driverCause } from "../../redis/driver.js";
import type { RedisDriver } from "../../redis/driver.js";
import { isHangUp, isConnectionRefused } from "../../redis/resp/connection-error.js";
import type { ServerStatus } from "../../redis/status.js";
import type { FencingMemoryStore } from "./memory.js";

export type UpstreamWatchOptions = {
  readonly connect: (addr: string, onLoss: () => void) => Pick<RedisDriver, "addr" | "status" | "close">;
  /** Saved on disk, so that it survives a restart of the agent. */
  readonly memory: FencingMemoryStore;
  /** The replica must not sync from `addr`. Repeated at every check until the replica is detached. */
  readonly onUnsafe: (addr: string) => void;
};

type Replica = Pick<ServerStatus, "source" | "replicationId">;

export class UpstreamWatch {
  readonly #options: UpstreamWatchOptions;
  #driver: ReturnType<UpstreamWatchOptions["connect"]> | null = null;
  #replicationId = "";
  /** Whether the connection to the primary process in `FencingMemory.upstream` is open or being opened. */
  #isWatching = false;

  constructor(options: UpstreamWatchOptions) {
    this.#options = options;
  }

  /** Watches the primary that the local server replicates from. Call it with every status of that server. */
  follow({ source, replicationId }: Replica): void {
    const { connect, memory } = this.#options;
    this.#replicationId = replicationId;
    if (memory.read().upstream !== undefined && memory.read().upstream?.addr !== source)
      memory.update({ upstream: undefined });
    if (source !== (this.#driver?.addr ?? "")) {
      this.close();
      if (source !== "") this.#driver = connect(source, () => void this.#verify());
    }
    if (!this.#isWatching) void this.#verify();
  }

  close(): void {
    this.#driver?.close();
    this.#driver = null;
    this.#isWatching = false;
  }

  async #verify(): Promise<void> {
    const { memory, onUnsafe } = this.#options;
    const driver = this.#driver;
    if (driver === null) return;
    this.#isWatching = true;
    const primary = await driver.status().catch((thrown: unknown) => {
      // A container's proxy accepts the connection and closes it when the server behind it is gone.
      return isConnectionRefused(driverCause(thrown)) || isHangUp(driverCause(thrown))
        ? "exited"
        : "unreachable";
    });
    if (driver !== this.#driver) return;
    const knownRunId = memory.read().upstream?.runId;
    if (typeof primary !== "string") {
      if (primary.runId === knownRunId) return;
      // A new run ID means a restart. That is safe only if the replica already has the primary's replication ID.
      if (knownRunId === undefined || primary.replicationId === this.#replicationId)
        return memory.update({ upstream: { addr: driver.addr, runId: primary.runId } });
    }
    this.#isWatching = false;
    if (primary !== "unreachable" && knownRunId !== undefined) onUnsafe(driver.addr);
  }
}
