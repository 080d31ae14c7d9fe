import type { ServerStatus } from "../../redis/status.js";
import { LocalRedis } from "./local-redis.js";
import type { LocalRedisOptions } from "./local-redis.js";

/** A local server with `failover: observe`. It is never changed, but appears to the fencer as if a fence had taken effect. */
export class DryRunRedis extends LocalRedis {
  #runId = "";
  /** The process that would be fenced. Empty stands for one that has not responded yet. */
  #fencedRunId: string | null = null;

  constructor(options: LocalRedisOptions) {
    super({ ...options, isDryRun: true });
  }

  override async status(): Promise<ServerStatus> {
    const status = await super.status();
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
