import { messageOf } from "../../../common/errors.js";
import type { EtcdContext } from "./context.js";
import { describeFailure } from "./errors.js";
import { isThere, put } from "./operations.js";
import type { EtcdFailure } from "./write-check.js";

type SessionOptions = EtcdContext & {
  /** The value of this coordinator's presence key, which exists as long as its lease. */
  readonly presence: string;
  /** Called after each attempt to renew or get the lease. */
  readonly onBeat: () => void;
};

/** An outage is reported once etcd has not responded for this long. Milliseconds. */
const OUTAGE_AFTER_MS = 3_000;
/** Signs of life in one lifetime. */
const BEATS = 4;

/**
 * That this coordinator lives, as etcd and itself see it. A lease ends at etcd only after its holder has stopped to
 * count on it: whoever stood still finds that it is over before it can do anything.
 */
export class Session {
  readonly #options: SessionOptions;
  #lease = 0n;
  /** Monotonic milliseconds. */
  #aliveUntilMs = -Infinity;
  #heardAtMs: number;
  #failure: unknown = null;
  #outage: EtcdFailure | null = null;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#heardAtMs = options.clock.monotonicMs();
  }

  /** Null: none that can be counted on. */
  get lease(): bigint | null {
    return this.#options.clock.monotonicMs() < this.#aliveUntilMs && this.#lease !== 0n ? this.#lease : null;
  }

  /** Since etcd has answered, milliseconds. */
  get silentMs(): number {
    return this.#options.clock.monotonicMs() - this.#heardAtMs;
  }

  /** Why the last attempt to renew or get the lease failed. Null: it succeeded. */
  get failure(): unknown {
    return this.#failure;
  }

  /** Set while those attempts have failed for long enough to tell the operator. */
  get outage(): EtcdFailure | null {
    return this.#outage;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, lifeMs } = this.#options;
    while (!signal.aborted) {
      const startedAtMs = clock.monotonicMs();
      try {
        await this.#beat();
        this.#heardAtMs = clock.monotonicMs();
        this.#record(null);
      } catch (thrown) {
        this.#record(thrown);
      }
      const tookMs = clock.monotonicMs() - startedAtMs;
      await clock.sleep(Math.max(lifeMs / BEATS / 2, lifeMs / BEATS - tookMs), signal);
    }
  }

  /** The others need not wait for its end. */
  async end(): Promise<void> {
    const lease = this.#lease;
    this.#lease = 0n;
    if (lease !== 0n) await this.#options.client.revokeLease(lease);
  }

  #record(error: unknown): void {
    const { clock, logger, onBeat } = this.#options;
    this.#failure = error;
    if (error === null) {
      if (this.#outage !== null) logger.info("etcd.answers");
      this.#outage = null;
    } else if (this.#outage !== null) {
      this.#outage = { ...this.#outage, error };
    } else if (this.silentMs >= OUTAGE_AFTER_MS) {
      this.#outage = { error, sinceMs: clock.wallMs() - this.silentMs };
      logger.error("etcd.away", { message: messageOf(error), hint: describeFailure(error).hint });
    }
    onBeat();
  }

  async #beat(): Promise<void> {
    const { client, clock, lifeMs } = this.#options;
    const askedAtMs = clock.monotonicMs();
    const seconds = this.#lease === 0n ? 0 : await client.keepAlive(this.#lease, lifeMs / 2);
    if (seconds > 0) {
      this.#aliveUntilMs = askedAtMs + seconds * 1_000;
      return;
    }
    this.#lease = 0n;
    await this.#begin();
  }

  /** A coordinator that was removed stays without one. */
  async #begin(): Promise<void> {
    const { client, keys, memberId, presence, clock, lifeMs } = this.#options;
    const askedAtMs = clock.monotonicMs();
    const { id, seconds } = await client.grantLease(Math.ceil(lifeMs / 1_000));
    const { succeeded } = await client.transact({
      compare: [isThere(keys.member(memberId))],
      success: [put(keys.presence(memberId), presence, id)],
    });
    if (!succeeded) return;
    this.#lease = id;
    this.#aliveUntilMs = askedAtMs + seconds * 1_000;
  }
}
