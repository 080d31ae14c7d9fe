/** Tracks whether CONFIG REWRITE works on one Redis server, and when to repeat it after a failure. */
import type { Clock } from "../../../common/async/clock.js";
import { commandCounts } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";

/** Redis logs every failure, and a file may be read-only on purpose, so retries slow down to this interval. */
const RETRY_MAX_MS = 60_000;

export class ConfigRewrites {
  readonly #clock: Clock;
  #runId: string | undefined;
  /** The process has a configuration file, and nothing is known about its rewrites yet. */
  #isUnknown = false;
  #failure: { readonly error: string; readonly firstMs: number; readonly lastMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The system's error, such as "Permission denied". Undefined unless the last attempt failed. */
  get error(): string | undefined {
    return this.#failure?.error;
  }

  onInfo(fields: InfoFields): void {
    if (fields.get("run_id") === this.#runId) return;
    this.#runId = fields.get("run_id");
    this.#isUnknown = (fields.get("config_file") ?? "") !== "";
    // A restart does not repair the file, so a failure stays until a retry succeeds.
    if (!this.#isUnknown) this.#failure = undefined;
  }

  onSuccess(): void {
    this.#isUnknown = false;
    this.#failure = undefined;
  }

  /** @param reply The server's error reply. Empty if it did not reply. */
  onError(reply: string): void {
    if (reply === "") return;
    // The checklist finds a denied command and a missing file by itself.
    const error = /^ERR Rewriting config file: (.*)/.exec(reply)?.[1];
    const lastMs = this.#clock.monotonicMs();
    this.#isUnknown = false;
    this.#failure =
      error === undefined ? undefined : { error, firstMs: this.#failure?.firstMs ?? lastMs, lastMs };
  }

  /** @param readStats Sends INFO commandstats, which reveals the failures under an earlier leader since Redis 7. */
  async isDue(readStats: () => Promise<InfoFields>): Promise<boolean> {
    if (this.#failure !== undefined) {
      const { firstMs, lastMs } = this.#failure;
      return this.#clock.monotonicMs() - lastMs >= Math.min((lastMs - firstMs) / 2, RETRY_MAX_MS);
    }
    if (!this.#isUnknown) return false;
    const stats = await readStats().catch(() => null);
    if (stats === null) return false;
    this.#isUnknown = commandCounts(stats, "config|rewrite").failed > 0;
    return this.#isUnknown;
  }
}
