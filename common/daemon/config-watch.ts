import { stat } from "node:fs/promises";

import type { Clock } from "../async/clock.js";
import { describeRejection, RECHECK_UNCHANGED_MS, reloadCommand } from "../config/files/file-trouble.js";
import type { FileTrouble } from "../config/files/file-trouble.js";
import { saveLastGoodFile } from "../config/files/last-good-file.js";
import type { StartFile } from "../config/files/last-good-file.js";
import { projectionTimeOf } from "../config/files/projected-file.js";
import { readConfigText } from "../config/files/read-file.js";
import { ClusterduckError, messageOf, tryOr } from "../errors.js";
import type { ErrorCode } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { IdleClock } from "../async/idle-clock.js";
import { pollPause } from "../async/repeat.js";

export type ConfigWatchOptions = {
  readonly program: string;
  readonly path: string;
  readonly start: Omit<StartFile, "config">;
  readonly stateDir: () => string;
  /** `auto_reload` of the last loaded file. */
  readonly autoReload: () => boolean | undefined;
  /** Loads the file without an operator, and calls `onLoaded`. */
  readonly reload: () => Promise<unknown>;
  readonly onRejected: (error: unknown) => void;
  /** Compares the file with the running settings, and changes nothing. @throws if a reload would fail. */
  readonly compare: () => Promise<{ readonly needsReload: boolean; readonly restartKeys: readonly string[] }>;
  /** Changes with the shared state that can make a refused file acceptable. */
  readonly revision?: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Polling follows any chain of links, which inotify does not. */
const POLL_INTERVAL_MS = 1_000;
/** With these errors the file is not the cause, so the reload is retried. */
const TEMPORARY_CODES: ReadonlySet<ErrorCode> = new Set([
  "NOT_LEADER",
  "UNREACHABLE",
  "OUTCOME_UNKNOWN",
  "TIMED_OUT",
  "OVERLOADED",
  "DISK_FULL",
  "COMMAND_FAILED",
  "STOPPING",
]);

/**
 * Watches a daemon's configuration file. A file in a Kubernetes volume is replaced atomically and without a signal, so it
 * is reloaded. An ordinary file may be half edited, so its change is only reported.
 */
export class ConfigWatch {
  readonly #options: ConfigWatchOptions;
  /** Kept while the file is missing. */
  #isProjected: boolean;
  #pending: FileTrouble | null = null;
  #isRejected = false;
  /** Why the daemon runs with the copy. Null once the file is completely in effect. */
  #startFailure: FileTrouble | null = null;
  #polledFingerprint = "";
  /** When a comparison last predicted that a reload would fail. Null if the last one did not. */
  #failedAtMs: number | null = null;
  #handled: { readonly fingerprint: string; readonly revision: string | undefined } | null = null;

  constructor(options: ConfigWatchOptions) {
    this.#options = options;
    this.#isProjected = options.start.projectedAtMs !== null || "rejection" in options.start;
  }

  /** A change of the file that is not in effect yet. */
  get pending(): FileTrouble | null {
    return this.#pending && (this.#startFailure ?? this.#pending);
  }

  /** Call it once the daemon has started. `enqueue` keeps the checks from overlapping with other reloads. */
  async run(enqueue: (task: () => Promise<void>) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { start, clock, logger, path, onRejected } = this.#options;
    if ("rejection" in start) {
      logger.warn("config.last_good_used", { file: path });
      onRejected(start.rejection);
    } else await enqueue(() => this.onLoaded(start.text, []));
    if (start.failure !== undefined)
      this.#startFailure = {
        message: `the last start failed with it: ${messageOf(start.failure)}`,
        hint: "Undo the change, or fix the cause and restart the pod",
        sinceMs: clock.monotonicMs(),
      };
    // A pipe can be read only once.
    if ((await stat(path).catch(() => null))?.isFile() === false && !this.#isProjected) return;
    const idle = new IdleClock(clock);
    while (!signal.aborted) {
      const before = this.#polledFingerprint;
      await enqueue(() => this.check());
      if (this.#polledFingerprint !== before || this.#pending !== null || this.#isRejected) idle.wake();
      await pollPause(idle, POLL_INTERVAL_MS, signal);
    }
  }

  /** Records a loaded file. `restartKeys` are its settings that are not in effect. Never rejects. */
  async onLoaded(text: string, restartKeys: readonly string[]): Promise<void> {
    const { path, stateDir, logger } = this.#options;
    this.#isRejected = false;
    this.#reportRestart(restartKeys);
    // Settings that have never run may prevent a start.
    if (!this.#isProjected || restartKeys.length > 0) return;
    await saveLastGoodFile(path, stateDir(), text).catch((error: unknown) =>
      logger.warn("config.copy_failed", { error }),
    );
  }

  /** One poll. The first one counts as a change, because the file may have changed during the start. Never rejects. */
  async check(): Promise<void> {
    const { path, autoReload, clock } = this.#options;
    const stats = await stat(path).catch(() => null);
    const fingerprint = `${stats?.ino} ${stats?.size} ${stats?.mtimeMs} ${stats?.ctimeMs}`;
    const isSettled = fingerprint === this.#polledFingerprint;
    this.#polledFingerprint = fingerprint;
    const revision = this.#options.revision?.();
    const isRetryDue =
      ((this.#isRejected || this.#pending !== null) && revision !== this.#handled?.revision) ||
      (this.#failedAtMs !== null && clock.monotonicMs() - this.#failedAtMs >= RECHECK_UNCHANGED_MS);
    if (fingerprint === this.#handled?.fingerprint && !isRetryDue) return;
    if (stats !== null) this.#isProjected = projectionTimeOf(path) !== null;
    if (!isSettled && (!this.#isProjected || stats === null)) return;
    const isFirst = this.#handled === null;
    // Taken before the file is read, so that a swap during the reload is handled by the next poll.
    this.#handled = { fingerprint, revision };
    this.#failedAtMs = null;
    if (autoReload() ?? this.#isProjected) await this.#reload();
    else if (!isFirst || !this.#hasStartText()) await this.#compare();
  }

  #hasStartText(): boolean {
    const { path, start } = this.#options;
    return tryOr(() => readConfigText(path) === start.text, false);
  }

  async #reload(): Promise<void> {
    try {
      await this.#options.reload();
    } catch (error) {
      if (error instanceof ClusterduckError && TEMPORARY_CODES.has(error.code)) {
        this.#handled = null;
        if (!this.#hasStartText())
          this.#report(
            `is not applied yet: ${messageOf(error)}`,
            "Fix the cause; the reload is retried automatically",
          );
        return;
      }
      this.#pending = null;
      this.#isRejected = true;
      this.#options.onRejected(error);
    }
  }

  async #compare(): Promise<void> {
    const { program, path, compare, clock } = this.#options;
    try {
      const { needsReload, restartKeys } = await compare();
      if (needsReload) this.#report("has changed and needs a reload", reloadCommand(program, path));
      else this.#reportRestart(restartKeys);
    } catch (error) {
      const { message, hint } = describeRejection(error, path);
      this.#failedAtMs = clock.monotonicMs();
      this.#report(`has changed, and a reload would fail: ${message}`, hint);
    }
  }

  #reportRestart(keys: readonly string[]): void {
    const hint = this.#isProjected ? "Restart the pod" : `Restart ${this.#options.program}`;
    if (keys.length === 0) this.#pending = this.#startFailure = null;
    else this.#report(`has changes that need a restart: ${keys.join(", ")}`, hint);
  }

  #report(predicate: string, hint: string): void {
    const { clock, logger, path } = this.#options;
    const message = `The configuration file ${predicate}`;
    if (message !== this.#pending?.message) logger.info("config.pending", { file: path, message });
    this.#pending = {
      message,
      hint,
      sinceMs: this.#pending?.sinceMs ?? clock.monotonicMs(),
      isPending: true,
    };
  }
}
