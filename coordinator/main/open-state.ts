import { dirname, join } from "node:path";

import type { FileConfig } from "../../common/config/model.js";
import { parseConfigAsync } from "../../common/config/parse-async.js";
import { assertCanListen } from "../../common/grpc/server.js";
import type { Clock } from "../../common/async/clock.js";
import { IdleClock } from "../../common/async/idle-clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { openTlsSource } from "../../common/tls/source.js";
import type { TlsSource } from "../../common/tls/source.js";
import { VERSION } from "../../common/version.js";
import { CommitMonitor } from "../replica/commit-monitor.js";
import { FreeSpaceMonitor } from "../log/embedded/free-space-monitor.js";
import { openReplica } from "../replica/log-replica.js";
import type { OpenReplica } from "../replica/replica.js";
import { readSkippedEntries } from "../replica/skipped-entries.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { contactFile, GapRecorder } from "../members/health/gap-recorder.js";
import { openLog } from "../members/open-log.js";
import type { OpenedLog } from "../members/open-log.js";
import { MemberReadiness } from "../members/health/member-readiness.js";
import { rejoinAfterMsOf, rejoinPeersOf, watchForRemoval } from "../members/joining/rejoin.js";
import { recoverIfRequested } from "../offline/recover-quorum.js";
import { memberRosterOf } from "../members/member-roster.js";
import { ownCertificate } from "../members/credentials/own-certificate.js";
import { TierPassphrase } from "../members/credentials/tier-passphrase.js";
import { TierWatch } from "../members/health/tier-watch.js";
import type { Closers } from "../../common/async/closers.js";
import { leaderClock, steadyClock, withWallTime } from "./leader-clock.js";
import type { CoordinatorOptions } from "./options.js";
import { parseAddress } from "../../common/model/address.js";
import { writeWaitingNote } from "../../common/net/waiting-note.js";

/** What the rest of a coordinator depends on: credentials, the log, the replicated state and the clock. */
export type OpenedState = {
  readonly tls: TlsSource | null;
  readonly passphrase: TierPassphrase;
  readonly log: ReplicatedLog;
  /** This coordinator's tier file, Raft address and transport. Null for a standalone coordinator. */
  readonly membership: OpenedLog["tier"];
  readonly replica: OpenReplica;
  /** The installation's ID: from the state, or from the tier file until a leader has committed it. */
  readonly installationId: () => string;
  readonly watch: TierWatch;
  /** Null with etcd. */
  readonly space: Pick<FreeSpaceMonitor, "isFull"> | null;
  /** Null for a standalone coordinator, and with etcd. */
  readonly memberReadiness: MemberReadiness | null;
  readonly gaps: Pick<GapRecorder, "unconfirmedSinceMs">;
  /** The clock for decisions. See `leaderClock`. */
  readonly clock: Clock;
  /** The same time, for housekeeping. See `IdleClock`. */
  readonly idleClock: Clock;
  /** Parses a stored or submitted configuration with this coordinator's environment. */
  readonly parseConfig: (yaml: string) => Promise<FileConfig>;
};

/** How long a standalone coordinator's start waits for the commit of the time during which it was stopped. */
const GAP_COMMIT_WAIT_MS = 3_000;

/** Opens the credentials, the log and the replicated state. @throws ClusterduckError if one of them fails. */
export async function openState(options: CoordinatorOptions, closers: Closers): Promise<OpenedState> {
  const { clock, logger, file } = options;
  const { coordinator: config } = file.config;
  const forTls = { clock, logger: logger.child("tls") };
  const forTier = { id: config.id, clock, logger: logger.child("tier") };
  const expected = { role: "member", name: config.id } as const;
  const tls =
    config.tls &&
    (await openTlsSource({ ...forTls, config: config.tls, expected, ...ownCertificate(config, forTls) }));
  if (tls !== null) closers.own(tls);
  const passphrase = await TierPassphrase.open({ ...forTier, passphrase: config.raft.passphrase, tls });
  if (config.raft.isEnabled) {
    // Check the ports early: a coordinator that waits for other founders already counts as started, and with etcd it
    // registers before it listens.
    const raftListen = config.store === null ? [] : [config.raft.address];
    for (const listen of [config.grpc, config.http, ...raftListen])
      if (listen !== null) await assertCanListen(listen);
  }
  await recoverIfRequested(config, forTier);
  const { log, tier: membership } = await openLogWithNote(options, { tls, passphrase });
  closers.add(async ({ hasStarted }) => {
    if (!hasStarted) await log.withdraw?.();
    await log.close();
  });
  const steady = steadyClock(clock);
  const commits = closers.own(new CommitMonitor({ log, clock: steady }));
  const idle = new IdleClock(clock);
  const space = config.store === null ? closers.own(new FreeSpaceMonitor(config.dataDir, idle)) : null;
  const replica = await openReplica({
    log,
    proposer: commits,
    clock: steady,
    logger: logger.child("state"),
    snapshotEntries: config.snapshotEntries,
    skipped: await readSkippedEntries(config.dataDir),
    onFailure: options.onFailure,
  });
  closers.own(replica);
  const memberReadiness = startRaftMember(options, { tls, passphrase, log, membership, replica }, closers);
  const watch = closers.own(new TierWatch({ ...forTier, log, commits, space, onTrouble: idle.wake }));
  closers.add(log.onLeadership(idle.wake));
  closers.add(replica.onApplied(idle.wake));
  const decisionClock = leaderClock(steady, () => replica.state.atMs);
  const store = contactFile(config.dataDir);
  const stored = await store.read();
  const gaps = closers.own(
    new GapRecorder({ ...forTier, log, replica, watch, commits, store, stored, clock: decisionClock }),
  );
  if (membership === null) await raceDeadline(clock, GAP_COMMIT_WAIT_MS, gaps.record(), null);
  const installationId = (): string => replica.state.clusterId || (membership?.file.clusterId ?? "");
  return {
    tls,
    passphrase,
    log,
    membership,
    replica,
    installationId,
    watch,
    space,
    memberReadiness,
    gaps,
    clock: decisionClock,
    idleClock: withWallTime(idle, () => decisionClock.wallMs()),
    // Relative paths are resolved against the folder of this coordinator's own file.
    parseConfig: (yaml) =>
      parseConfigAsync(yaml, join(dirname(options.source?.path ?? ""), "configuration"), options.env),
  };
}

/** Opens the log. While that waits, a note explains it to the status commands. */
async function openLogWithNote(
  options: CoordinatorOptions,
  credentials: Pick<OpenedState, "tls" | "passphrase">,
): Promise<OpenedLog> {
  const { coordinator: config } = options.file.config;
  const advertised = config.advertise === null ? null : parseAddress(config.advertise);
  const hosts = [config.grpc.host, ...(advertised?.kind === "tcp" ? [advertised.host] : [])];
  let removeNote: (() => void) | undefined;
  return openLog({
    ...options,
    ...credentials,
    config,
    version: VERSION,
    signal: options.signal ?? new AbortController().signal,
    onWaiting: (wait) => {
      const isFirst = removeNote === undefined;
      removeNote = writeWaitingNote(config.grpc, { ...wait, id: config.id, hosts });
      if (isFirst) options.onWaiting?.();
    },
  }).finally(() => removeNote?.());
}

/**
 * Restricts the transport to members, and watches for a removal until the coordinator has caught up. A coordinator
 * that is removed after that stays out, or it would undo each removal.
 */
function startRaftMember(
  options: CoordinatorOptions,
  opened: Pick<OpenedState, "tls" | "passphrase" | "log" | "membership" | "replica">,
  closers: Closers,
): MemberReadiness | null {
  const { tls, log, membership, replica } = opened;
  if (membership === null || membership.transport === null) return null;
  const { file, address, transport } = membership;
  const { clock, onFailure } = options;
  const { coordinator: config } = options.file.config;
  const passphrase = rejoinAfterMsOf(config) === null ? null : opened.passphrase;
  transport.restrictTo(memberRosterOf({ log, state: replica.state, file, passphrase }));
  const readiness = new MemberReadiness({ id: config.id, log, replica, transport, clock });
  const starting = new AbortController();
  const { signal } = starting;
  closers.add(() => starting.abort());
  void readiness.catchUp(signal).then(() => starting.abort());
  const peers = rejoinPeersOf(config, address);
  watchForRemoval({ directory: config.dataDir, file, peers, tls, clock, signal }).catch(onFailure);
  return readiness;
}
