import { randomBytes } from "node:crypto";
import type { Clock } from "../../../common/async/clock.js";
import type { EtcdConfig } from "../../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { ReplicatedLog } from "../replicated-log.js";
import { EtcdClient } from "./client.js";
import { describeFailure } from "./errors.js";
import { LogInEtcd } from "./etcd-log.js";
import { Keys } from "./keys.js";
import { standIn } from "./known-entries.js";
import { isAbsent, isUnchanged, put } from "./operations.js";
import { finishRestore } from "./restore-into-etcd.js";
import { ETCD_FORMAT, TierRecord } from "./tier-record.js";
import type { TierIdentity } from "./tier-record.js";

export type EtcdLogOptions = {
  readonly etcd: EtcdConfig;
  readonly memberId: string;
  /** Where the other coordinators reach this one. */
  readonly address: string;
  /** Of its data directory, which nobody else uses; null: a new one, which takes the id that this coordinator had. */
  readonly diskId: string | null;
  /** Where a process of before could run beside this one. */
  readonly host: string;
  /** Silence after which a coordinator counts as gone, milliseconds. etcd counts in seconds, and from 2 on. */
  readonly lifeMs: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Called when etcd does not answer, and is waited for. */
  readonly onWaiting: () => void;
  /** Called with the tier that is there, or null before one is made. Nothing happens when it throws. */
  readonly assertFits?: (clusterId: string | null) => void;
  /** Awaited at the log's end. */
  readonly onClosed?: () => Promise<void>;
  /** How long a proposal or a read may wait, milliseconds. Default: 10 s. */
  readonly timeoutMs?: number;
};

export type OpenedEtcdLog = {
  readonly log: ReplicatedLog;
  readonly clusterId: string;
  readonly diskId: string;
};

const TIMEOUT_MS = 10_000;
const RETRY_MS = 500;
/** Waiting does not mend these. */
const FINAL: ReadonlySet<ErrorCode> = new Set([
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
 * Makes this coordinator one of those that keep their state in an etcd, and opens that.
 * @throws ClusterduckError STOPPING; CONFLICT, UNAUTHENTICATED, PERMISSION_DENIED, VERSION_UNSUPPORTED with the remedy.
 */
export async function openEtcdLog(options: EtcdLogOptions): Promise<OpenedEtcdLog> {
  const { etcd, memberId, clock, logger, signal } = options;
  const client = new EtcdClient(etcd);
  const keys = new Keys(etcd.prefix);
  const record = new TierRecord(keys);
  try {
    await patiently(options, async () => {
      await finishRestore(client, keys, record);
      if (record.identity === null) {
        options.assertFits?.(null);
        await found(client, keys);
        record.reset(await client.range(keys.tier));
      }
      assertReadable(record.identity);
      options.assertFits?.(record.identity?.clusterId ?? null);
    });
    const { diskId, addedAt } = await patiently(options, () => register(options, { client, keys, record }));
    const log = new LogInEtcd({
      client,
      keys,
      record,
      memberId,
      addedAt,
      clock,
      logger,
      presence: presenceOf(options, diskId),
      lifeMs: options.lifeMs,
      compacts: etcd.compacts ?? true,
      onClosed: options.onClosed ?? (async () => undefined),
      timeoutMs: options.timeoutMs ?? TIMEOUT_MS,
    });
    await patiently(options, () => log.begin());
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

/** Of several that come first together, one makes the tier. */
async function found(client: EtcdClient, keys: Keys): Promise<void> {
  const identity: TierIdentity = {
    format: ETCD_FORMAT,
    clusterId: randomBytes(13).toString("hex"),
    termBase: 0,
  };
  await client.transact({
    compare: [isAbsent(keys.identity)],
    success: [put(keys.identity, JSON.stringify(identity)), put(keys.entry(0), standIn(0))],
  });
}

/** @returns the id of its data directory, and `addedAt` as `EtcdLogParts` has it. */
async function register(
  options: EtcdLogOptions,
  tier: { readonly client: EtcdClient; readonly keys: Keys; readonly record: TierRecord },
): Promise<{ readonly diskId: string; readonly addedAt: bigint | null }> {
  const { memberId, address, clock, signal, lifeMs } = options;
  const { client, keys, record } = tier;
  if (record.isRemoved(memberId)) {
    throw new ClusterduckError(
      "CONFLICT",
      `Coordinator "${memberId}" was removed, and its ID cannot be reused`,
      {
        hint: "Set coordinator.id to a new ID",
      },
    );
  }
  const known = record.member(memberId);
  const diskId = options.diskId ?? known?.diskId ?? randomBytes(16).toString("hex");
  const waitUntilMs = clock.monotonicMs() + 3 * lifeMs;
  for (;;) {
    const there = record.presence(memberId);
    if (there === null) break;
    // The directory is ours, so on this host nobody else can be it: this is what a process that died has left behind.
    if (Buffer.from(there.value).toString() === presenceOf(options, options.diskId ?? "")) {
      await client.revokeLease(there.lease).catch(() => undefined);
    } else if (clock.monotonicMs() >= waitUntilMs) {
      throw new ClusterduckError(
        "CONFLICT",
        `Another coordinator is already running with the ID "${memberId}"`,
        {
          hint: "Give each coordinator a unique coordinator.id",
        },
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
  return { diskId, addedAt: known === null ? record.revisionOf(keys.member(memberId)) : null };
}

function presenceOf({ host }: EtcdLogOptions, diskId: string): string {
  return JSON.stringify({ host, diskId });
}

/** @throws ClusterduckError VERSION_UNSUPPORTED */
function assertReadable(identity: TierIdentity | null): void {
  if (identity === null || identity.format <= ETCD_FORMAT) return;
  throw new ClusterduckError(
    "VERSION_UNSUPPORTED",
    `Cannot read the state in etcd: it has format ${identity.format}, and this version supports formats up to ${ETCD_FORMAT}`,
    { hint: "A newer version of clusterduck wrote it. Upgrade this coordinator" },
  );
}

/** Until etcd answers: without it nothing is known. */
async function patiently<Answer>(
  { clock, logger, signal, onWaiting }: EtcdLogOptions,
  ask: () => Promise<Answer>,
): Promise<Answer> {
  let told = "";
  for (;;) {
    try {
      return await ask();
    } catch (thrown) {
      if (signal.aborted || (thrown instanceof ClusterduckError && FINAL.has(thrown.code))) throw thrown;
      if (told === "") onWaiting();
      const message = messageOf(thrown);
      if (message !== told) logger.warn("etcd.waiting", { message, hint: describeFailure(thrown).hint });
      told = message;
      await clock.sleep(RETRY_MS, signal);
    }
  }
}
