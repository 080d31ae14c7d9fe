import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../../../common/async/clock.js";
import type { CheckConfig } from "../../../../common/config/checks/index.js";
import type { SentinelHello, listenToSentinels } from "../../../../common/redis/sentinel-hellos.js";

export type AnnouncementsOptions = {
  readonly clock: Clock;
  /** Absent in simulations, which have no Sentinels. */
  readonly listenToSentinels?: typeof listenToSentinels;
  /** Called when the Sentinels announce another primary. */
  readonly onChange: () => void;
};

/** Three hello periods. */
const FRESH_MS = 6_000;
/** When a subscription is made again. A quiet one may have died silently, and each denial adds to ACL LOG. */
const RENEW_AFTER_MS = { quiet: 30_000, lost: 1_000, stopped: 0, denied: 600_000 };

type Subscription = { readonly stopping: AbortController; renewAtMs: number };

/** Which primary the Sentinels of one cluster announce. */
export class Announcements {
  readonly #options: AnnouncementsOptions;
  readonly #subscriptions = new Map<string, Subscription>();
  #checks: readonly CheckConfig[] = [];
  #newest = { primary: "", epoch: 0, atMs: -Infinity };

  constructor(options: AnnouncementsOptions) {
    this.#options = options;
  }

  /** Null if no Sentinel has been heard recently. */
  get primary(): string | null {
    return this.#options.clock.monotonicMs() - this.#newest.atMs < FRESH_MS ? this.#newest.primary : null;
  }

  /** Listens on exactly these servers. Call it regularly, because it also renews subscriptions. */
  listenOn(addrs: readonly string[], checks: readonly CheckConfig[]): void {
    const nowMs = this.#options.clock.monotonicMs();
    const isSameLogin = isDeepStrictEqual(checks, this.#checks);
    this.#checks = checks;
    for (const [addr, { stopping, renewAtMs }] of this.#subscriptions) {
      if (isSameLogin && addrs.includes(addr) && nowMs < renewAtMs) continue;
      stopping.abort();
      this.#subscriptions.delete(addr);
    }
    for (const addr of addrs) if (!this.#subscriptions.has(addr)) this.#subscribe(addr);
  }

  #subscribe(addr: string): void {
    const { clock, listenToSentinels: listen, onChange } = this.#options;
    const subscription = { stopping: new AbortController(), renewAtMs: 0 };
    const renewWhen = (state: keyof typeof RENEW_AFTER_MS): void => {
      subscription.renewAtMs = clock.monotonicMs() + RENEW_AFTER_MS[state];
    };
    const onHello = ({ primary, epoch }: SentinelHello): void => {
      renewWhen("quiet");
      const before = this.primary;
      // A partitioned Sentinel goes on announcing the old primary.
      if (before !== null && epoch < this.#newest.epoch) return;
      this.#newest = { primary, epoch, atMs: clock.monotonicMs() };
      if (primary !== before) onChange();
    };
    renewWhen("quiet");
    this.#subscriptions.set(addr, subscription);
    void listen?.({ addr, checks: this.#checks, onHello, signal: subscription.stopping.signal }).then(
      renewWhen,
    );
  }
}
