import { serialQueue } from "../../../../common/async/serial-queue.js";
import type { ApplierOptions, ProxyHealth } from "../../applier.js";
import type { FileApplier } from "../../file/applier.js";
import { isManagedElsewhere } from "../../file/disk/file-owner.js";
import { readOrNull } from "../../file/disk/replace-file.js";
import { LocalChecks } from "./local-checks.js";

/** Results that arrive within this time share a reload. */
const ROUND_MS = 100;
const RETRY_MS = 2_000;

/** Keeps the marks in nginx's file in line with this host's checks. It needs no coordinator. */
export class SkipLoop {
  readonly checks: LocalChecks;
  readonly #options: ApplierOptions;
  readonly #rewrite: FileApplier["rewrite"];
  readonly #closed = new AbortController();
  readonly #inOrder = serialQueue();
  #isRunning = false;
  /** nginx may run other marks than the file's: after an error, or if the previous process stopped before its reload. */
  #mayNeedReload: boolean | null = null;
  #error = "";

  constructor(options: ApplierOptions, rewrite: FileApplier["rewrite"]) {
    this.#options = options;
    this.#rewrite = rewrite;
    this.checks = new LocalChecks(options.clock, () => void this.#run());
  }

  /** Reads the installed file, and checks its servers from now on. */
  async refresh(): Promise<void> {
    const { path, reload } = this.#options.target;
    if (reload.kind === "none") return;
    await this.#inOrder(async () => {
      const text = await readOrNull(path).catch(() => null);
      if (!this.#closed.signal.aborted) this.checks.follow(text ?? "");
    });
    this.#mayNeedReload ??= !this.checks.isEmpty;
    if (this.checks.isOutdated) void this.#run();
  }

  addTo(health: ProxyHealth): ProxyHealth {
    const isStuck = this.#error !== "" && this.checks.isOutdated;
    const fault = `Cannot change which servers nginx skips: ${this.#error}`;
    return {
      ...health,
      unanswered: this.checks.unanswered(),
      ...(isStuck && { faults: [...(health.faults ?? []), fault] }),
    };
  }

  close(): void {
    this.#closed.abort();
    this.checks.follow("");
  }

  async #run(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const { checks } = this;
    const { clock } = this.#options;
    const { signal } = this.#closed;
    do {
      await clock.sleep(ROUND_MS, signal);
      if (checks.isEmpty || !(checks.isOutdated || this.#mayNeedReload === true)) continue;
      const error = await this.#rewrite(signal);
      await this.refresh();
      // A first error may only mean that an update has taken over the reload.
      const isStuck = error !== "" && this.#mayNeedReload === true;
      this.#mayNeedReload = error !== "";
      this.#error = isStuck && !isManagedElsewhere(error) ? error : "";
      if (isStuck) await clock.sleep(RETRY_MS, signal);
    } while (
      !checks.isEmpty &&
      (this.#mayNeedReload === true || checks.isOutdated || checks.hasUnmarkedFailure)
    );
    this.#isRunning = false;
  }
}
