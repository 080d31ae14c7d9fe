import { join } from "node:path";
import type { Clock } from "../../common/async/clock.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { localAddresses } from "../../common/net/host-identity.js";
import type { Random } from "../../common/async/random.js";
import type { TlsSource } from "../../common/tls/source.js";
import { advertisedAddress } from "../../common/net/advertised-address.js";
import { openRaftLog, openSingleMemberLog } from "../log/embedded/open-raft-log.js";
import { withCoordinatorIds } from "../log/embedded/with-coordinator-ids.js";
import { foreignDirectoryHint } from "../log/log-errors.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { realDisk } from "../log/storage/disk.js";
import { assertNoUnfinishedRestore } from "../log/storage/restore-snapshot.js";
import { watchStarvation } from "../../common/system/cpu-starvation.js";
import { createGrpcTransport } from "../log/transport/grpc-transport.js";
import type { GrpcTransport } from "../log/transport/grpc-transport.js";
import { hasSegments } from "../log/storage/read-directory.js";
import { openInEtcd } from "./open-in-etcd.js";
import { assertNotFormerMember } from "./joining/before-bootstrap.js";
import { bootstrapTier } from "./joining/bootstrap-tier.js";
import { joinDurably } from "./joining/join-tier.js";
import { rejoinAfterMsOf, rejoinPeersOf, setDataAside } from "./joining/rejoin.js";
import type { TierPassphrase } from "./credentials/tier-passphrase.js";
import { clusterIdOf } from "./joining/bootstrap-protocol.js";
import {
  assertTierFileNotLost,
  localIdentityOf,
  newIncarnation,
  newTierFile,
  readTierFile,
  writeTierFile,
} from "./tier-file.js";
import type { TierFile } from "./tier-file.js";
import type { StartupWait } from "../../common/net/waiting-note.js";

export type OpenLogOptions = {
  readonly config: CoordinatorConfig;
  readonly tls: TlsSource | null;
  readonly passphrase: TierPassphrase;
  readonly version: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Called when the coordinator starts waiting for the other founders or for etcd, and when the reason changes. */
  readonly onWaiting: (wait: StartupWait) => void;
};

export type OpenedLog = {
  readonly log: ReplicatedLog;
  /** This coordinator's membership in a tier. Null for a standalone coordinator. */
  readonly tier: {
    readonly file: TierFile;
    /** This coordinator's advertised Raft address. */
    readonly address: string;
    /** Null with etcd, where the members replicate nothing themselves. */
    readonly transport: GrpcTransport | null;
  } | null;
};

/**
 * Opens a coordinator's log: standalone, in etcd, or as a Raft member, which may first bootstrap or join a tier.
 * @throws ClusterduckError CONFIG_INVALID, CONFLICT, STOPPING, or an error of the log.
 */
export async function openLog(options: OpenLogOptions): Promise<OpenedLog> {
  const { config, clock, logger } = options;
  const { dataDir, id, raft } = config;
  await assertNoUnfinishedRestore(realDisk, dataDir);
  const stored = await readTierFile(dataDir);
  if (stored !== null && stored.coordinatorId !== id) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot start coordinator "${id}": "${dataDir}" belongs to coordinator "${stored.coordinatorId}"`,
      foreignDirectoryHint(stored.coordinatorId),
    );
  }
  if (config.store !== null)
    return openInEtcd({ ...options, etcd: config.store, address: raftAddressOf(config) }, stored);
  if (stored?.isInEtcd === true) throw stateInEtcdError(id);
  const isLogUsable = stored !== null || (await assertTierFileNotLost(id, dataDir));
  if (!raft.isEnabled) {
    if (stored !== null && stored.clusterId !== "") throw transportMissingError(id, stored);
    const log = await openSingleMemberLog({ dir: dataDir, memberId: id, clock, logger: logger.child("log") });
    return { log, tier: null };
  }
  return openMember(options, stored ?? newTierFile(id), { hasTierFile: stored !== null, isLogUsable });
}

/** This coordinator's advertised Raft address. @throws ClusterduckError CONFIG_INVALID if the port is 0. */
export function raftAddressOf({ raft, id }: CoordinatorConfig): string {
  if (raft.address.port === 0) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot start coordinator "${id}": the raft transport has port 0, but the other coordinators need a fixed port`,
      "Set a port: transports: [{type: raft, address: HOST:9910}]",
    );
  }
  return advertisedAddress({
    listen: raft.address,
    port: raft.address.port,
    advertise: raft.advertise,
    hostAddresses: localAddresses(),
  });
}

async function openMember(
  options: OpenLogOptions,
  stored: TierFile,
  { hasTierFile, isLogUsable }: { readonly hasTierFile: boolean; readonly isLogUsable: boolean },
): Promise<OpenedLog> {
  const { config, tls, clock, random, logger } = options;
  const { dataDir, id, raft } = config;
  const address = raftAddressOf(config);
  const hasLog = await hasSegments(dataDir);
  const isLogLost = stored.hasLog && !hasLog;
  if ((isLogLost || stored.isRemoved === true) && rejoinPeersOf(config, address).length > 0) {
    const directory = await setDataAside(dataDir, clock.wallMs());
    const message = `Coordinator "${id}" ${stored.isRemoved === true ? "was removed" : "has lost its log"}, and rejoins without its old data`;
    logger.warn("tier.data_set_aside", { message, directory });
    return openMember(options, newTierFile(id), { hasTierFile: false, isLogUsable: true });
  }
  if (isLogLost) throw logLostError(id, stored, dataDir);
  // A standalone coordinator becomes the first member of its tier. The installation's ID is in its log.
  const wasStandalone = stored.clusterId === "" && hasLog;
  const file = wasStandalone
    ? await convertStandalone(dataDir, stored, isLogUsable)
    : stored.clusterId === ""
      ? await bootstrapOrJoin(options, stored, address, hasTierFile)
      : stored;
  const own = localIdentityOf(file);
  const patience = watchStarvation(clock);
  const transport = createGrpcTransport({
    ...own,
    tls,
    electionMs: raft.electionMs,
    patience,
    clock,
    random,
    logger: logger.child("raft"),
  });
  const initialMembers = file.founders.map(({ id, address }) => ({ id, role: "voter" as const, address }));
  const log = await openRaftLog({
    dir: dataDir,
    memberId: own.memberId,
    clusterId: file.clusterId,
    address,
    founding: initialMembers.length === 0 ? null : initialMembers,
    // From now on the coordinator may have voted, so it must not restart without its log.
    onStored: async () => {
      if (!file.hasLog) await writeTierFile(dataDir, { ...file, hasLog: true });
    },
    timing: { heartbeatMs: raft.heartbeatMs, electionMs: raft.electionMs },
    patience,
    transport,
    clock,
    random,
    logger: logger.child("log"),
  });
  return {
    log: withCoordinatorIds(log, own.memberId),
    tier: { file: { ...file, hasLog: true }, address, transport },
  };
}

/** Starts a new incarnation. The log may be a snapshot restored over a former member, whose peers must be kept out. */
async function convertStandalone(
  directory: string,
  stored: TierFile,
  isLogUsable: boolean,
): Promise<TierFile> {
  // A log that is damaged or belongs to another coordinator will fail to open anyway.
  if (stored.incarnation !== "" || !isLogUsable) return stored;
  const file = { ...stored, incarnation: newIncarnation() };
  await writeTierFile(directory, file);
  return file;
}

/** Bootstraps a tier, alone or with the configured peers. If they already have one, joins it with the passphrase. */
async function bootstrapOrJoin(
  options: OpenLogOptions,
  file: TierFile,
  address: string,
  hasTierFile: boolean,
): Promise<TierFile> {
  const { config, logger, onWaiting, passphrase } = options;
  const { dataDir, raft, id } = config;
  const others = raft.bootstrap.filter((peer) => peer !== address);
  if (others.length === 0 && file.promised === null) {
    if (hasTierFile) throw joinUnfinishedError(id, dataDir);
    await assertNotFormerMember({ ...options, listen: raft.address, id });
    const founders = [{ id, address, diskId: file.diskId }];
    const alone = { ...file, promised: founders, founders, clusterId: clusterIdOf(founders) };
    await writeTierFile(dataDir, alone);
    return alone;
  }
  // The passphrase replaces a join token.
  const joinTier = async (addresses: readonly string[], current: TierFile): Promise<TierFile> => {
    const request = { ...options, directory: dataDir, file: current, address, addresses, token: null };
    const { joined, members } = await joinDurably(request);
    logger.info("tier.joined", { cluster_id: joined.clusterId, members: members.map((each) => each.id) });
    return joined;
  };
  const hint =
    "Start the other coordinators in `bootstrap`. If that list is wrong, correct it and restart this coordinator";
  onWaiting({ message: `waiting for the other coordinators: ${others.join(", ")}`, hint });
  const founded = await bootstrapTier({
    ...options,
    directory: dataDir,
    file,
    address,
    listen: raft.address,
    bootstrap: others,
    expect: others.length + 1,
    join: passphrase.isSet ? joinTier : null,
    acceptsRejoin: rejoinAfterMsOf(config) !== null,
    shouldLinger: false,
    logger: logger.child("tier"),
    onProgress: (message) => {
      onWaiting({ message, hint });
      logger.info("tier.waiting", { message });
    },
  });
  // A coordinator that joined an existing tier has no founders.
  if (founded.founders.length === 0) return founded;
  logger.info("tier.founded", {
    cluster_id: founded.clusterId,
    founders: founded.founders.map(({ id: each }) => each),
  });
  return founded;
}

function transportMissingError(id: string, file: TierFile): ClusterduckError {
  return new ClusterduckError(
    "CONFIG_INVALID",
    `Cannot start coordinator "${id}" without a raft transport: its data directory belongs to coordinator tier ${file.clusterId}`,
    "Set the address where the other coordinators reach it: transports: [{type: raft, address: HOST:PORT}]",
  );
}

function stateInEtcdError(id: string): ClusterduckError {
  return new ClusterduckError(
    "CONFLICT",
    `Cannot start coordinator "${id}" without coordinator.store.etcd: its state is stored in etcd`,
    "Set coordinator.store.etcd again. To migrate from etcd, run duckctl snapshot save FILE while the coordinators still use it, then duck-coordinator snapshot restore FILE",
  );
}

function joinUnfinishedError(id: string, directory: string): ClusterduckError {
  return new ClusterduckError(
    "CONFLICT",
    `Cannot start coordinator "${id}": an earlier attempt to join other coordinators did not finish`,
    `Repeat \`duck-coordinator join\`. To start without joining, remove "${join(directory, "tier.json")}"`,
  );
}

function logLostError(id: string, file: TierFile, directory: string): ClusterduckError {
  return new ClusterduckError(
    "LOG_CORRUPT",
    `Cannot start coordinator "${id}": its log in "${directory}" is missing, including its election votes in coordinator tier ${file.clusterId}`,
    `It can only be replaced. Remove the old ID permanently: duckctl coordinators remove ${id}. Then remove "${join(directory, "tier.json")}", set a new coordinator.id and add it: duckctl coordinators add NEW_ID`,
  );
}
