import { messageOf } from "../../../common/errors.js";
import type { EtcdContext } from "./context.js";
import { describeEtcdFailure } from "./client/errors.js";
import { isPresent, put } from "./client/operations.js";
import type { EtcdFailure } from "./write-check.js";

type SessionOptions = EtcdContext & {
  /** Called after each attempt to renew or get the lease. */
  readonly onRenewalAttempt: () => void;
};

/** An outage is reported once etcd has not responded for this long. */
const OUTAGE_AFTER_MS = 3_000;
const RENEWALS_PER_TTL = 4;

/**
 * Holds this coordinator's etcd lease and presence key. The local expiry is counted from before each request, so it
 * comes before etcd's. A process that was paused therefore sees that its lease has expired before it can act.
 */
export class EtcdSession {
  readonly #options: SessionOptions;
  #lease = 0n;
  /** By the monotonic clock. */
  #expiresAtMs = -Infinity;
  #lastResponseAtMs: number;
  #failure: unknown = null;
  #outage: EtcdFailure | null = null;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#lastResponseAtMs = options.clock.monotonicMs();
  }

  /** The ID of the etcd lease. Null if there is none, or if it may have expired. */
  get lease(): bigint | null {
    return this.#options.clock.monotonicMs() < this.#expiresAtMs && this.#lease !== 0n ? this.#lease : null;
  }

  /** Time since the last successful renewal attempt. */
  get silentMs(): number {
    return this.#options.clock.monotonicMs() - this.#lastResponseAtMs;
  }

  /** Why the last attempt to renew or get the lease failed, or null if it succeeded. */
  get failure(): unknown {
    return this.#failure;
  }

  /** The current outage: set once renewals have failed for `OUTAGE_AFTER_MS`, otherwise null. */
  get outage(): EtcdFailure | null {
    return this.#outage;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, leaseTtlMs } = this.#options;
    while (!signal.aborted) {
      const startedAtMs = clock.monotonicMs();
      try {
        await this.#renew();
        this.#lastResponseAtMs = clock.monotonicMs();
        this.#recordAttempt(null);
      } catch (thrown) {
        this.#recordAttempt(thrown);
      }
      const tookMs = clock.monotonicMs() - startedAtMs;
      const intervalMs = leaseTtlMs / RENEWALS_PER_TTL;
      await clock.sleep(Math.max(intervalMs / 2, intervalMs - tookMs), signal);
    }
  }

  /** Revokes the lease, so that the other coordinators need not wait for it to expire. */
  async revokeLease(): Promise<void> {
    const lease = this.#lease;
    this.#lease = 0n;
    if (lease !== 0n) await this.#options.client.revokeLease(lease);
  }

  #recordAttempt(error: unknown): void {
    const { clock, logger, onRenewalAttempt } = this.#options;
    this.#failure = error;
    if (error === null) {
      if (this.#outage !== null) logger.info("etcd.answers");
      this.#outage = null;
    } else if (this.#outage !== null) {
      this.#outage = { ...this.#outage, error };
    } else if (this.silentMs >= OUTAGE_AFTER_MS) {
      this.#outage = { error, sinceMs: clock.wallMs() - this.silentMs };
      logger.error("etcd.away", { message: messageOf(error), hint: describeEtcdFailure(error).hint });
    }
    onRenewalAttempt();
  }

  async #renew(): Promise<void> {
    const { client, clock, leaseTtlMs } = this.#options;
    const requestedAtMs = clock.monotonicMs();
    const seconds = this.#lease === 0n ? 0 : await client.keepAlive(this.#lease, leaseTtlMs / 2);
    if (seconds > 0) {
      this.#expiresAtMs = requestedAtMs + seconds * 1_000;
      return;
    }
    this.#lease = 0n;
    await this.#acquire();
  }

  /** Gets a new lease and writes the presence key. A removed coordinator gets no key, and does not use the lease. */
  async #acquire(): Promise<void> {
    const { client, keys, memberId, presence, clock, leaseTtlMs } = this.#options;
    const requestedAtMs = clock.monotonicMs();
    const { id, seconds } = await client.grantLease(Math.ceil(leaseTtlMs / 1_000));
    const { succeeded } = await client.transact({
      compare: [isPresent(keys.member(memberId))],
      success: [put(keys.presence(memberId), presence, id)],
    });
    if (!succeeded) return;
    this.#lease = id;
    this.#expiresAtMs = requestedAtMs + seconds * 1_000;
  }
}
