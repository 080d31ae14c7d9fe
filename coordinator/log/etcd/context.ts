import type { Clock } from "../../../common/async/clock.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { EtcdClient } from "./client/client.js";
import type { EtcdKeys } from "./keys.js";
import type { TierRecord } from "./tier-record.js";

/** Access to the keys of one coordinator tier. */
export type EtcdStore = { readonly client: EtcdClient; readonly keys: EtcdKeys };

/** The dependencies that all components of the etcd log share. */
export type EtcdContext = EtcdStore & {
  /** The local copy of the membership, leader and snapshot keys. It is loaded before the log opens. */
  readonly record: TierRecord;
  readonly memberId: string;
  /** The value of this coordinator's presence key, which exists as long as its lease. */
  readonly presence: string;
  /** The TTL of this coordinator's etcd lease. When the leader's lease expires, another coordinator takes over. */
  readonly leaseTtlMs: number;
  /** How long a proposal or a read may wait. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborts when the log closes. */
  readonly signal: AbortSignal;
};
