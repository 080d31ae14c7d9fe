import { randomBytes } from "node:crypto";
import type { Clock } from "../../../common/async/clock.js";
import type { EtcdConfig } from "../../../common/config/schema/store.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { ReplicatedLog } from "../replicated-log.js";
import { EtcdClient } from "./client/client.js";
import { describeEtcdFailure } from "./client/errors.js";
import { EtcdLog } from "./etcd-log.js";
import { EtcdKeys } from "./keys.js";
import { placeholderEntry } from "./entry-cache.js";
import { isAbsent, isUnchanged, put } from "./client/operations.js";
import { finishRestore } from "./restore-into-etcd.js";
import { ETCD_FORMAT, TierRecord } from "./tier-record.js";
import type { TierIdentity } from "./tier-record.js";
import { newerFormatError } from "../log-errors.js";
import type { StartupWait } from "../../../common/net/waiting-note.js";

export type EtcdLogOptions = {
  readonly etcd: EtcdConfig;
  readonly memberId: string;
  /** The address at which the other coordinators reach this one. */
  readonly address: string;
  /** The ID of this coordinator's data directory. Null for a new directory, which adopts the registered ID. */
  readonly diskId: string | null;
  /** This host's name. With `diskId`, it identifies a presence key that an earlier process left behind. */
  readonly host: string;
  /** A coordinator counts as down after this long without a keep-alive. etcd uses whole seconds, at least 2. */
  readonly leaseTtlMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Called when startup has to wait because etcd is unavailable, and when the reason changes. */
  readonly onWaiting: (wait: StartupWait) => void;
  /** Called with the tier's ID, or with null before a new tier is created. Throwing aborts the open. */
  readonly assertTierMatches?: (clusterId: string | null) => void;
  /** Awaited after the log has closed. */
  readonly onClosed?: () => Promise<void>;
  /** How long a proposal or a read may wait. Default: 10 s. */
  readonly timeoutMs?: number;
};

export type OpenedEtcdLog = {
  readonly log: ReplicatedLog;
  readonly clusterId: string;
  readonly diskId: string;
};

const TIMEOUT_MS = 10_000;
const RETRY_MS = 500;
const NON_RETRYABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  "CONFIG_INVALID",
  "CONFIG_UNREADABLE",
  "CONFLICT",
  "LOG_CORRUPT",
  "PERMISSION_DENIED",
  "STOPPING",
  "UNAUTHENTICATED",
  "VERSION_UNSUPPORTED",
]);

/**
 * Registers this coordinator in etcd, creating the tier if there is none, and opens the log.
 * @throws ClusterduckError STOPPING, CONFLICT, UNAUTHENTICATED, PERMISSION_DENIED, VERSION_UNSUPPORTED.
 */
export async function openEtcdLog(options: EtcdLogOptions): Promise<OpenedEtcdLog> {
  const { etcd, logger, signal } = options;
  const client = new EtcdClient(etcd);
  const keys = new EtcdKeys(etcd.prefix);
  const record = new TierRecord(keys);
  try {
    await retryUntilAvailable(options, async () => {
      await finishRestore(client, keys, record);
      if (record.identity === null) {
        options.assertTierMatches?.(null);
        await createTier(client, keys);
        record.reset(await client.range(keys.tier));
      }
      assertFormatSupported(record.identity);
      options.assertTierMatches?.(record.identity?.clusterId ?? null);
    });
    const { diskId, registeredRevision } = await retryUntilAvailable(options, () =>
      register(options, { client, keys, record }),
    );
    const log = new EtcdLog({
      ...options,
      client,
      keys,
      record,
      registeredRevision,
      presence: encodePresence(options, diskId),
      compacts: etcd.compacts ?? true,
      onClosed: options.onClosed ?? (async () => undefined),
      timeoutMs: options.timeoutMs ?? TIMEOUT_MS,
    });
    await retryUntilAvailable(options, () => log.start());
    signal.throwIfAborted();
    const clusterId = record.identity?.clusterId ?? "";
    logger.info("log.opened", {
      etcd: etcd.endpoints,
      prefix: etcd.prefix,
      commit: log.status().commitIndex,
    });
    return { log, clusterId, diskId };
  } catch (thrown) {
    client.close();
    throw thrown;
  }
}

/** If several coordinators try this concurrently, one succeeds. */
async function createTier(client: EtcdClient, keys: EtcdKeys): Promise<void> {
  const identity: TierIdentity = {
    format: ETCD_FORMAT,
    clusterId: randomBytes(13).toString("hex"),
    termBase: 0,
  };
  await client.transact({
    compare: [isAbsent(keys.identity)],
    success: [put(keys.identity, JSON.stringify(identity)), put(keys.entry(0), placeholderEntry(0))],
  });
}

/** Writes this coordinator's member key, once no other process holds a presence key with its ID. */
async function register(
  options: EtcdLogOptions,
  tier: { readonly client: EtcdClient; readonly keys: EtcdKeys; readonly record: TierRecord },
): Promise<{ readonly diskId: string; readonly registeredRevision: bigint | null }> {
  const { memberId, address, clock, signal, leaseTtlMs } = options;
  const { client, keys, record } = tier;
  if (record.isRemoved(memberId)) {
    throw new ClusterduckError(
      "CONFLICT",
      `Coordinator "${memberId}" was removed, and its ID cannot be reused`,
      "Set coordinator.id to a new ID",
    );
  }
  const existing = record.member(memberId);
  const diskId = options.diskId ?? existing?.diskId ?? randomBytes(16).toString("hex");
  const waitUntilMs = clock.monotonicMs() + 3 * leaseTtlMs;
  for (;;) {
    const presence = record.presence(memberId);
    if (presence === null) break;
    // Same host and data directory, which this process has locked: the key belongs to a process that died.
    if (Buffer.from(presence.value).toString() === encodePresence(options, options.diskId ?? "")) {
      await client.revokeLease(presence.lease).catch(() => undefined);
    } else if (clock.monotonicMs() >= waitUntilMs) {
      throw new ClusterduckError(
        "CONFLICT",
        `Another coordinator is already running with the ID "${memberId}"`,
        "Give each coordinator a unique coordinator.id",
      );
    } else {
      await clock.sleep(RETRY_MS, signal);
      signal.throwIfAborted();
    }
    record.reset(await client.range(keys.tier));
  }
  const registration = JSON.stringify({ address, diskId });
  const { succeeded } = await client.transact({
    compare: [
      isAbsent(keys.removed(memberId)),
      isUnchanged(keys.member(memberId), record.revisionOf(keys.member(memberId))),
    ],
    success: [put(keys.member(memberId), registration)],
  });
  record.reset(await client.range(keys.tier));
  if (!succeeded) return register(options, tier);
  return { diskId, registeredRevision: existing === null ? record.revisionOf(keys.member(memberId)) : null };
}

function encodePresence({ host }: EtcdLogOptions, diskId: string): string {
  return JSON.stringify({ host, diskId });
}

function assertFormatSupported(identity: TierIdentity | null): void {
  if (identity === null || identity.format <= ETCD_FORMAT) return;
  throw newerFormatError(
    `Cannot read the state in etcd: it has format ${identity.format}, and this version supports formats up to ${ETCD_FORMAT}`,
  );
}

/** Retries while etcd is unavailable, because the coordinator cannot start without it. */
async function retryUntilAvailable<Result>(
  { clock, logger, signal, onWaiting }: EtcdLogOptions,
  attempt: () => Promise<Result>,
): Promise<Result> {
  let loggedMessage = "";
  for (;;) {
    try {
      return await attempt();
    } catch (thrown) {
      if (signal.aborted || (thrown instanceof ClusterduckError && NON_RETRYABLE_CODES.has(thrown.code)))
        throw thrown;
      const message = messageOf(thrown);
      if (message !== loggedMessage) {
        const { hint } = describeEtcdFailure(thrown);
        onWaiting({ message: `waiting for etcd: ${message}`, hint });
        logger.warn("etcd.waiting", { message, hint });
      }
      loggedMessage = message;
      await clock.sleep(RETRY_MS, signal);
    }
  }
}
