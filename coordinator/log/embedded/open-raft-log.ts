/** Opens the embedded Raft log, and bootstraps it if the data directory is new. */
import type { Clock } from "../../../common/async/clock.js";
import type { Logger } from "../../../common/logging/logger.js";
import { systemRandom } from "../../../common/async/random.js";
import type { Random } from "../../../common/async/random.js";
import { coordinatorIdOf } from "../raft-id.js";
import { DiskMonitor } from "./log-writer.js";
import { EmbeddedRaftLog } from "./raft-log.js";
import type { RaftLog } from "./raft-log.js";
import { RAFT_DEFAULTS } from "../raft/config.js";
import type { RaftConfig, RestoredState } from "../raft/config.js";
import { RaftCore } from "../raft/core.js";
import { encodeMembership, foundingEntry, voterIds } from "../raft/membership/membership.js";
import type { Membership } from "../raft/membership/membership.js";
import { realDisk } from "../storage/disk.js";
import type { Disk } from "../storage/disk.js";
import { LogStorage } from "../storage/log-storage.js";
import { RAFT_TIMING_DEFAULTS, ticksOf } from "./timing.js";
import type { RaftTiming } from "./timing.js";
import { noTransport } from "../transport/peer-transport.js";
import type { PeerTransport } from "../transport/peer-transport.js";

type RaftLogOptions = BootstrapOptions & {
  /** The data directory. It is created if missing. */
  readonly dir: string;
  /** The ID of the coordinator tier, or empty if it has none yet. A directory with another ID is rejected. */
  readonly clusterId: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Default: no transport, for a single-member tier. */
  readonly transport?: PeerTransport;
  readonly timing?: RaftTiming;
  /** See `RaftCore.setPatience`. Default: 1. */
  readonly patience?: () => number;
  readonly disk?: Disk;
  /** Size of one log segment. At least two are on disk. Default: 8 MiB. */
  readonly segmentBytes?: number;
  /** Space that the log leaves free on its file system. Default 32 MiB. */
  readonly reserveBytes?: number;
  /** The Raft core's buffer and message limits. The defaults suit a local network. */
  readonly limits?: Partial<Pick<RaftConfig, keyof typeof RAFT_DEFAULTS>>;
  /** How long a proposal or a read may wait for a leader and a quorum. Default: 10 s. */
  readonly timeoutMs?: number;
  /** Awaited once the log exists on disk, before any message is sent. If it rejects, the log does not open. */
  readonly onStored?: () => Promise<void>;
};

const TIMEOUT_MS = 10_000;
/** A write is reported as slow after this time or the election timeout, whichever is longer. */
const SLOW_WRITE_MS = 2_000;

/**
 * Opens the log. A sole voter is the leader when this resolves. In a larger tier, the election may still be running.
 * @throws ClusterduckError as `LogStorage.open`, or CONFIG_INVALID for invalid timing.
 */
export async function openRaftLog(options: RaftLogOptions): Promise<RaftLog> {
  const { memberId, clock, logger, disk = realDisk, timing = RAFT_TIMING_DEFAULTS } = options;
  const ticks = ticksOf(timing);
  const storage = await LogStorage.open({
    ...options,
    memberId: coordinatorIdOf(memberId),
    directory: options.dir,
    disk,
  });
  try {
    const restored = await restoreState(storage, options);
    await options.onStored?.();
    const config = { ...RAFT_DEFAULTS, ...options.limits, ...ticks };
    const core = new RaftCore({ ...config, id: memberId, random: options.random }, restored);
    const { term, commitIndex } = core;
    const members = voterIds(core.membership);
    const log = new EmbeddedRaftLog({
      memberId,
      core,
      storage,
      diskMonitor: new DiskMonitor({
        directory: options.dir,
        slowAfterMs: Math.max(SLOW_WRITE_MS, timing.electionMs),
        clock,
      }),
      transport: options.transport ?? noTransport,
      clock,
      logger,
      ticks,
      patience: options.patience,
      timeoutMs: options.timeoutMs ?? TIMEOUT_MS,
    });
    logger.info("log.opened", {
      directory: options.dir,
      term,
      commit: commitIndex,
      snapshot: storage.base.index,
      members,
    });
    await log.waitUntilReady();
    return log;
  } catch (thrown) {
    await storage.close();
    throw thrown;
  }
}

type SingleMemberLogOptions = Pick<
  RaftLogOptions,
  "dir" | "memberId" | "clock" | "logger" | "disk" | "segmentBytes" | "reserveBytes"
>;

/**
 * Opens a single-member log without a transport. The member becomes the leader in a new term at every start, so terms,
 * which serve as fencing tokens, always increase. An entry commits once it is synced to the local disk.
 * @throws ClusterduckError as `openRaftLog`.
 */
export function openSingleMemberLog(options: SingleMemberLogOptions): Promise<RaftLog> {
  const { memberId } = options;
  return openRaftLog({
    ...options,
    clusterId: "",
    address: "",
    founding: [{ id: memberId, role: "voter", address: "" }],
    random: systemRandom,
  });
}

type BootstrapOptions = {
  /** The Raft ID. */
  readonly memberId: string;
  /** The address at which peers reach this member. Empty if there is no transport. */
  readonly address: string;
  /** The initial members of a new tier, or null to wait to be added to one. Ignored if a log exists. */
  readonly founding: Membership | null;
};

/**
 * Returns the Raft core's initial state. First appends a membership entry if the log is new, or if it comes from a
 * release without Raft, which recorded no membership.
 * @throws ClusterduckError DISK_FULL, DISK_FAILED.
 */
async function restoreState(storage: LogStorage, options: BootstrapOptions): Promise<RestoredState> {
  const { memberId, address, founding } = options;
  const isNew = storage.last.index === 0 && storage.hardState.term === 0;
  if (isNew && founding !== null) {
    const entry = foundingEntry(founding);
    const { index, term } = entry;
    await storage.append({ entries: [entry], hardState: { term, vote: null, commit: index } });
  } else if (storage.isStandaloneLog) {
    const soleMember: Membership = [{ id: memberId, role: "voter", address }];
    const { last } = storage;
    const term = storage.hardState.term + 1;
    const payload = encodeMembership(soleMember);
    await storage.append({
      entries: [{ index: last.index + 1, term, kind: "members", payload }],
      // All complete entries count as committed, because there was no other member to overwrite them.
      hardState: { term, vote: memberId, commit: last.index + 1 },
    });
  }
  const { hardState, base, membership, entries } = storage;
  return { hardState, base: { last: base, membership }, entries: [...entries] };
}
