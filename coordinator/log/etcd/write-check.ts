/**
 * Tests whether etcd would accept a change. etcd keeps leases and watches alive while it is full, while its disk is
 * stalled, and after it has revoked the write permission. Without this check, an idle coordinator would look healthy
 * until it has to commit.
 */
import { LIMITS_MIN } from "./client/connection.js";
import type { EtcdContext } from "./context.js";
import { isWriteBlocked } from "./client/errors.js";
import { isAbsent, isPresent, put } from "./client/operations.js";

type WriteCheckOptions = EtcdContext & {
  /** Called when etcd rejects all changes until an operator acts. */
  readonly onRefused: (thrown: unknown) => Promise<void>;
};

/** An ongoing failure to use etcd. `sinceMs` is when it began, in Unix milliseconds. */
export type EtcdFailure = { readonly error: unknown; readonly sinceMs: number };

const CHECK_INTERVAL_MS = 3_000;
const RETRY_MS = 500;
/** After one failure the client moves to the next member, which may be healthy. */
const FAILURES_TO_REPORT = 2;

export class WriteCheck {
  readonly #options: WriteCheckOptions;
  #failed: (EtcdFailure & { readonly count: number }) | null = null;

  constructor(options: WriteCheckOptions) {
    this.#options = options;
  }

  /** The current failure, such as a timeout, once it has repeated. Refusals go to `onRefused` instead. */
  get failure(): EtcdFailure | null {
    return this.#failed !== null && this.#failed.count >= FAILURES_TO_REPORT ? this.#failed : null;
  }

  reset(): void {
    this.#failed = null;
  }

  /** Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    for (;;) {
      await clock.sleep(this.#failed === null ? CHECK_INTERVAL_MS : RETRY_MS, signal);
      if (signal.aborted) return;
      await this.#check();
    }
  }

  async #check(): Promise<void> {
    const { client, keys, memberId, clock, onRefused } = this.#options;
    const key = keys.presence(memberId);
    const startedAtMs = clock.wallMs();
    // Once changes cannot be split any further, only a request of their size shows whether etcd accepts them.
    const value = new Uint8Array(client.limits.bytes > LIMITS_MIN.bytes ? 0 : LIMITS_MIN.bytes);
    try {
      // The conditions contradict each other, so no key or revision changes. etcd still checks the permission and its
      // alarms, and appends the request to its Raft log.
      await client.transact({ compare: [isPresent(key), isAbsent(key)], success: [put(key, value)] });
      this.reset();
    } catch (error) {
      if (isWriteBlocked(error)) {
        this.reset();
        return onRefused(error);
      }
      const { sinceMs = startedAtMs, count = 0 } = this.#failed ?? {};
      this.#failed = { error, sinceMs, count: count + 1 };
    }
  }
}
