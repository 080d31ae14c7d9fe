import type { Clock } from "../../../common/async/clock.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { EtcdClient } from "./client.js";
import type { Keys } from "./keys.js";
import type { TierRecord } from "./tier-record.js";

/** What the components of one coordinator's etcd log have in common. */
export type EtcdContext = {
  readonly client: EtcdClient;
  readonly keys: Keys;
  /** The local copy of the membership, leader and snapshot keys. It is loaded before the log opens. */
  readonly record: TierRecord;
  readonly memberId: string;
  /** The TTL of a coordinator's lease. When the leader's lease expires, another coordinator takes over. Milliseconds. */
  readonly lifeMs: number;
  /** How long a proposal or a read may wait. Milliseconds. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborts when the log closes. */
  readonly signal: AbortSignal;
};
