import { truncate } from "../text/truncate.js";
import type { Logger } from "../logging/logger.js";

/** Refused clients retry forever, so each refusal is logged once per interval. */
const LOG_INTERVAL_MS = 60_000;
const KEYS_MAX = 1_000;
/** A key may contain untrusted input. */
const KEY_MAX_CHARS = 500;

/** Rate-limited logging of refused requests. */
export class RefusalLog {
  readonly #logger: Logger;
  readonly #nowMs: () => number;
  readonly #loggedAtMs = new Map<string, number>();

  constructor(logger: Logger, nowMs: () => number = () => performance.now()) {
    this.#logger = logger;
    this.#nowMs = nowMs;
  }

  /** @param dedupeKey Refusals with the same key count as repeats. */
  warn(dedupeKey: string, event: string, fields: Readonly<Record<string, unknown>>): void {
    const key = truncate(dedupeKey, KEY_MAX_CHARS);
    const nowMs = this.#nowMs();
    if (nowMs - (this.#loggedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < LOG_INTERVAL_MS) return;
    if (this.#loggedAtMs.size >= KEYS_MAX) this.#loggedAtMs.clear();
    this.#loggedAtMs.set(key, nowMs);
    this.#logger.warn(event, fields);
  }
}
