import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../async/clock.js";
import { Listeners } from "../async/listeners.js";
import { repeatWithPause } from "../async/repeat.js";
import { serialQueue } from "../async/serial-queue.js";
import type { TlsConfig } from "../config/schema/tls.js";
import { messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { isSelfSigned } from "./certificate.js";
import { isRenewalDue } from "./renewal.js";
import type { ExpectedIdentity, TlsMaterial } from "./material.js";
import { needsOperator, tlsFileLabel, readTlsMaterial } from "./material.js";
import { validityProblemOf, formatTimeLeft, renewalAdvice } from "./problems.js";

/** Provides the latest valid TLS files, and reloads them when they change. */
export interface TlsSource {
  readonly config: TlsConfig;
  readonly material: TlsMaterial;
  /** The time that certificates are validated against, in Unix milliseconds. */
  wallMs(): number;
  /** Subscribes to changes of the files. The returned function unsubscribes. */
  onChange(listener: (material: TlsMaterial) => void): () => void;
  /** Reads the files now and returns whether they changed. Keeps the old ones if `readTlsMaterial` throws. */
  reload(): Promise<boolean>;
  close(): void;
}

/** Read-only access to a `TlsSource`. */
export type TlsView = Omit<TlsSource, "reload" | "close">;

export type TlsSourceOptions = {
  readonly config: TlsConfig;
  readonly expected: ExpectedIdentity;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Replaces `readTlsMaterial`, and throws like it. `last` is its previous result. */
  readonly read?: (last: TlsMaterial | null) => Promise<TlsMaterial>;
  readonly renew?: RenewMaterial | undefined;
};

/**
 * Returns the material to use, given the last valid files. Called after every read. Never rejects.
 * @param fileProblem Why the files on disk are rejected, or null.
 */
export type RenewMaterial = (stored: TlsMaterial, fileProblem: string | null) => Promise<TlsMaterial>;

const POLL_INTERVAL_MS = 5_000;
const EXPIRY_WARNING_INTERVAL_MS = 86_400_000;

/** Reads the TLS files and polls them for changes. @throws ClusterduckError like `readTlsMaterial`. */
export async function openTlsSource(options: TlsSourceOptions): Promise<TlsSource> {
  const stored = await readStored(options, null);
  return new FileTlsSource(options, stored, (await options.renew?.(stored, null)) ?? stored);
}

/** Reads the TLS files without polling, for short-lived commands. */
export async function readTlsOnce(options: TlsSourceOptions): Promise<TlsSource> {
  const source = await openTlsSource(options);
  source.close();
  return source;
}

function readStored(
  { read, config, expected }: TlsSourceOptions,
  last: TlsMaterial | null,
): Promise<TlsMaterial> {
  return read?.(last) ?? readTlsMaterial(config, expected);
}

class FileTlsSource implements TlsSource {
  readonly config: TlsConfig;
  readonly #options: TlsSourceOptions;
  readonly #listeners = new Listeners<TlsMaterial>();
  readonly onChange = this.#listeners.add;
  /** The last valid content of the files. */
  #stored: TlsMaterial;
  #material: TlsMaterial;
  /** Serializes reloads, so that a slow one cannot bring back older files. */
  readonly #enqueue = serialQueue();
  readonly close: () => void;
  /** The last poll's error. Logged only if it repeats, because certificate and key mismatch while being replaced. */
  #problem = "";
  #loggedProblem = "";
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: TlsSourceOptions, stored: TlsMaterial, material: TlsMaterial) {
    this.#stored = stored;
    this.#options = options;
    this.config = options.config;
    this.#material = material;
    this.#warnOfExpiry();
    this.close = repeatWithPause(options.clock, POLL_INTERVAL_MS, () => this.#poll());
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  wallMs(): number {
    return this.#options.clock.wallMs();
  }

  reload(): Promise<boolean> {
    return this.#enqueue(() => this.#read());
  }

  async #read(): Promise<boolean> {
    try {
      this.#stored = await readStored(this.#options, this.#stored);
    } catch (thrown) {
      // The certificate in use must not expire because the files are invalid.
      await this.#update();
      throw thrown;
    }
    this.#problem = this.#loggedProblem = "";
    return this.#update();
  }

  async #update(): Promise<boolean> {
    const next = (await this.#options.renew?.(this.#stored, this.#loggedProblem || null)) ?? this.#stored;
    const { ca, cert, key } = this.#material;
    this.#material = next;
    if (isDeepStrictEqual([ca, cert, key], [next.ca, next.cert, next.key])) return false;
    this.#warnedAtMs = Number.NEGATIVE_INFINITY;
    this.#options.logger.info("tls.reloaded", {
      certificate: tlsFileLabel(this.config, "cert"),
      fingerprint: next.own.fingerprint,
      not_after: new Date(next.own.notAfterMs).toISOString(),
    });
    this.#warnOfExpiry();
    this.#listeners.notify(next);
    return true;
  }

  /** Reloads the files. Never rejects. */
  async #poll(): Promise<void> {
    try {
      await this.reload();
      this.#warnOfExpiry();
    } catch (error) {
      const problem = messageOf(error);
      if (problem === this.#problem && problem !== this.#loggedProblem) {
        this.#loggedProblem = problem;
        this.#options.logger.error("tls.reload_failed", { error });
      }
      this.#problem = problem;
    }
  }

  /** Logs at most once a day that a certificate expires soon or is not valid. */
  #warnOfExpiry(): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#warnedAtMs < EXPIRY_WARNING_INTERVAL_MS) return;
    const wallMs = clock.wallMs();
    const parts = [
      ["cert", this.#material.own] as const,
      ...this.#material.authorities.map((authority) => ["ca", authority] as const),
    ];
    for (const [part, certificate] of parts) {
      const file = tlsFileLabel(this.config, part);
      const problem = validityProblemOf(certificate, wallMs);
      if (problem !== null) {
        logger.error("tls.not_valid", { file, ...problem });
      } else if (
        isRenewalDue(certificate, wallMs) &&
        (part === "ca" || needsOperator(this.#material, wallMs))
      ) {
        const hint =
          part === "cert" && isSelfSigned(certificate)
            ? "The agent renews it automatically when it can reach a coordinator"
            : renewalAdvice(part, this.#material.authorities);
        logger.warn("tls.ends_soon", { file, left: formatTimeLeft(certificate, wallMs), hint });
      } else continue;
      this.#warnedAtMs = nowMs;
    }
  }
}
