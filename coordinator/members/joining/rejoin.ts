/** A coordinator's own part of a rejoin: it finds out that its data is obsolete, and sets that data aside. */
import { join } from "node:path";
import { withAnySignal } from "../../../common/async/any-signal.js";
import type { Clock } from "../../../common/async/clock.js";
import { withDeadline } from "../../../common/async/deadline.js";
import type { CoordinatorConfig } from "../../../common/config/schema/coordinator.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { realDisk } from "../../log/storage/disk.js";
import { moveAside } from "../../log/storage/restore-snapshot.js";
import { ANY_PEER, probePeer } from "../../log/transport/probe-peer.js";
import { localIdentityOf, TIER_FILE, writeTierFile } from "../tier-file.js";
import type { TierFile } from "../tier-file.js";

const PROBE_PAUSE_MS = 1_000;
const PROBE_TIMEOUT_MS = 5_000;

/** How long a member must be silent before another data directory may take its ID. Null if rejoining is off. */
export function rejoinAfterMsOf({ raft, store }: CoordinatorConfig): number | null {
  return raft.passphrase === null || store !== null ? null : raft.replaceDeadAfterMs;
}

/**
 * The Raft addresses through which a coordinator with obsolete data rejoins. Empty if it must not: one that is missing
 * from its own `bootstrap` list is not meant to be a member, unless a StatefulSet decides that. `kubectl scale` adds
 * pods without changing the list.
 */
export function rejoinPeersOf(config: CoordinatorConfig, address: string): readonly string[] {
  const { bootstrap } = config.raft;
  const isWanted = bootstrap.includes(address) || (config.kubernetes?.statefulSet ?? null) !== null;
  const isEnabled = rejoinAfterMsOf(config) !== null && isWanted;
  return isEnabled ? bootstrap.filter((peer) => peer !== address) : [];
}

/** The coordinator must stop and start again, which sets its data aside. */
export class RejoinNeeded extends ClusterduckError {
  constructor(id: string) {
    super("CONFLICT", `Coordinator "${id}" was removed, and rejoins when it starts again`);
  }
}

/**
 * Probes the peers until `signal` aborts, to find out whether this coordinator was removed while it was stopped. One
 * report suffices, because the removal of a Raft ID is committed and permanent.
 * @throws RejoinNeeded after recording the removal; ClusterduckError DISK_FAILED.
 */
export async function watchForRemoval(options: {
  readonly directory: string;
  readonly file: TierFile;
  readonly peers: readonly string[];
  readonly tls: TlsSource | null;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}): Promise<void> {
  const { directory, file, peers, tls, clock } = options;
  // Without a tier ID, a member of any other tier could report a removal.
  if (file.clusterId === "") return;
  const probing = { own: localIdentityOf(file), tls, connectMs: PROBE_TIMEOUT_MS };
  const removed = new AbortController();
  const signal = AbortSignal.any([options.signal, removed.signal]);
  await Promise.all(
    peers.map(async (address) => {
      for (;;) {
        await clock.sleep(PROBE_PAUSE_MS, signal);
        if (signal.aborted) return;
        const result = await withDeadline(clock, PROBE_TIMEOUT_MS, (deadline) =>
          withAnySignal([signal, deadline], (either) =>
            probePeer({ id: ANY_PEER, address }, probing, either),
          ),
        );
        if (result === "removed") removed.abort();
      }
    }),
  );
  if (!removed.signal.aborted || options.signal.aborted) return;
  await writeTierFile(directory, { ...file, isRemoved: true });
  throw new RejoinNeeded(file.coordinatorId);
}

/**
 * Moves the log and the tier file to a subdirectory, and returns its path. The tier file moves last, so that the next
 * start finishes an interrupted move. @throws ClusterduckError LOG_LOCKED, DISK_FAILED.
 */
export async function setDataAside(directory: string, nowMs: number): Promise<string> {
  const lock = await realDisk.lock(directory);
  try {
    const target = (await moveAside(realDisk, directory, nowMs)) ?? join(directory, `replaced-${nowMs}`);
    await realDisk.makeDirectory(target);
    await realDisk.rename(join(directory, TIER_FILE), join(target, TIER_FILE));
    await realDisk.syncDirectory(target);
    await realDisk.syncDirectory(directory);
    return target;
  } finally {
    await lock.release();
  }
}
