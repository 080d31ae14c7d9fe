/**
 * Recovery from a permanent loss of quorum. The survivor with the most up-to-date log becomes the only member. Changes
 * that were stored only on the lost coordinators are lost.
 */
import { resolve, join } from "node:path";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import { withDeadline } from "../../common/async/deadline.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { majorityOf } from "../../common/model/majority.js";
import { counted } from "../../common/text/plural.js";
import type { TlsSource } from "../../common/tls/source.js";
import { coordinatorIdOf, raftIdOf } from "../log/raft-id.js";
import { isLogUpToDate } from "../log/raft/entry.js";
import { encodeMembership } from "../log/raft/membership/membership.js";
import type { Member, Membership } from "../log/raft/membership/membership.js";
import type { LogPosition } from "../log/replicated-log.js";
import { realDisk, createAtomically } from "../log/storage/disk.js";
import { LogStorage } from "../log/storage/log-storage.js";
import { newestMembers } from "../log/storage/read-directory.js";
import { markRestored } from "../triggers/restore-recovery.js";
import { termBeyond } from "../log/storage/restore-snapshot.js";
import { verifyLog } from "../log/storage/verify.js";
import type { LocalIdentity } from "../log/transport/peer-auth.js";
import { probePeer } from "../log/transport/probe-peer.js";
import type { PeerProbe } from "../log/transport/probe-peer.js";
import { raftAddressOf } from "../members/open-log.js";
import { beginIncarnation, readTierFile } from "../members/tier-file.js";

/** The data directory of a surviving coordinator. */
export type Survivor = {
  readonly directory: string;
  readonly coordinatorId: string;
  readonly clusterId: string;
  /** Its current Raft term. */
  readonly term: number;
  readonly last: LogPosition;
  /** Why it cannot be used, or null if it can. */
  readonly problem: string | null;
};

/** Inspects each data directory without changing it. @throws ClusterduckError DISK_FAILED. */
export async function readSurvivors(directories: readonly string[]): Promise<readonly Survivor[]> {
  const unique = [...new Set(directories.map((directory) => resolve(directory)))];
  return Promise.all(unique.map(readSurvivor));
}

/** The usable survivor with the most up-to-date log (Raft, section 5.4.1), or null if none is usable. */
export function bestSurvivor(survivors: readonly Survivor[]): Survivor | null {
  const usable = survivors.filter(({ problem }) => problem === null);
  return usable.reduce<Survivor | null>(
    (best, each) => (best === null || !isLogUpToDate(best.last, each.last) ? each : best),
    null,
  );
}

/**
 * Makes a survivor the only member of its tier, like etcd's --force-new-cluster, and keeps its whole log. The tier gets
 * a new incarnation, so members that were only partitioned are rejected if they return.
 * @throws ClusterduckError LOG_LOCKED if the coordinator is running, LOG_CORRUPT, DISK_FULL, DISK_FAILED.
 */
export async function forceNewTier(
  survivor: Pick<Survivor, "directory" | "coordinatorId" | "clusterId">,
  options: { readonly address: string; readonly clock: Clock; readonly logger: Logger },
): Promise<{ readonly last: LogPosition; readonly lost: readonly string[] }> {
  const { directory, coordinatorId, clusterId } = survivor;
  const storage = await LogStorage.open({
    directory,
    memberId: coordinatorId,
    clusterId,
    disk: realDisk,
    clock: options.clock,
    logger: options.logger,
  });
  try {
    const term = termBeyond(storage.hardState.term, storage.last.term);
    const index = storage.last.index + 1;
    const raftId = raftIdOf(coordinatorId, (await readTierFile(directory))?.rejoinIndex);
    const soleMember: Membership = [{ id: raftId, role: "voter", address: options.address }];
    const members = newestMembers(storage.membership, storage.entries);
    const lost = members.map(({ id }) => coordinatorIdOf(id)).filter((id) => id !== coordinatorId);
    // Do this first, so that even after a crash the changed log never meets members that have the old one.
    await beginIncarnation(directory);
    await markRestored(directory);
    await storage.append({
      entries: [{ index, term, kind: "members", payload: encodeMembership(soleMember) }],
      // This log is the only one left, so all of its entries count as committed.
      hardState: { term, vote: raftId, commit: index },
    });
    return { last: { index, term }, lost };
  } finally {
    await storage.close();
  }
}

async function readSurvivor(directory: string): Promise<Survivor> {
  const file = await readTierFile(directory);
  const { term, last, damages, memberId } = await verifyLog(directory);
  const [damage] = damages;
  const damageText = damage === undefined ? null : `damaged: ${damage.file} at offset ${damage.offset}`;
  return {
    directory,
    // A directory that a snapshot was restored into has no tier file yet.
    coordinatorId: file?.coordinatorId ?? memberId,
    clusterId: file?.clusterId ?? "",
    term,
    last,
    problem: last.index === 0 ? "its log is empty" : damageText,
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT if the directories belong to different tiers. */
export function assertOneTier(survivors: readonly Survivor[]): void {
  const ids = [...new Set(survivors.flatMap(({ clusterId }) => (clusterId === "" ? [] : [clusterId])))];
  if (ids.length <= 1) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `The directories belong to ${ids.length} different coordinator tiers: ${ids.join(", ")}`,
    "Pass only data directories from the same coordinator tier",
  );
}

/**
 * The result of checking whether another member is really lost. Recovering a coordinator that was removed, or only
 * briefly partitioned, would create a second tier next to the running one.
 */
export type MemberProbe = {
  readonly id: string;
  readonly role: Member["role"];
  readonly address: string;
  readonly state: PeerProbe;
};

/** Shared by all probes. It is long, because mistaking a busy member for a lost one would cause split brain. */
const PROBE_TIMEOUT_MS = 10_000;

type ProbeOptions = {
  readonly own: LocalIdentity;
  /** The membership according to the local log. */
  readonly members: Membership;
  readonly tls: TlsSource | null;
};

/** Sends a Raft handshake to all other members concurrently, on behalf of this stopped member. Never rejects. */
export async function probeMembers(options: ProbeOptions): Promise<readonly MemberProbe[]> {
  const { own, members } = options;
  const others = members.filter(({ id, address }) => id !== own.memberId && address !== "");
  return withDeadline(systemClock, PROBE_TIMEOUT_MS, (signal) =>
    Promise.all(
      others.map(async ({ id, role, address }) => {
        const state = await probePeer({ id, address }, { ...options, connectMs: PROBE_TIMEOUT_MS }, signal);
        return { id: coordinatorIdOf(id), role, address, state };
      }),
    ),
  );
}

/**
 * @throws ClusterduckError CONFLICT if a member reports that this one was removed, or if this one and the reachable
 * voters form a quorum.
 */
export function assertQuorumLost(selfId: string, members: Membership, probes: readonly MemberProbe[]): void {
  const reportingRemoval = probes.filter(({ state }) => state === "removed");
  if (reportingRemoval.length > 0) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot recover from "${selfId}": ${namesOf(reportingRemoval)} ${reportingRemoval.length === 1 ? "reports" : "report"} that it was removed`,
      "No recovery is needed. Give this coordinator a new coordinator.id and an empty data directory, and run: duckctl coordinators add NEW_ID. To create a second, separate coordinator tier anyway, and risk an outage when both update the same proxies, use --despite-answers",
    );
  }
  const voters = members.filter(({ role }) => role === "voter");
  const reachable = probes.filter(({ role, state }) => role === "voter" && state === "reachable");
  // This member counts too, because the operator can start it.
  const availableVoters =
    reachable.length + (voters.some(({ id }) => coordinatorIdOf(id) === selfId) ? 1 : 0);
  if (reachable.length === 0 || availableVoters < majorityOf(voters.length)) return;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot recover from "${selfId}": ${namesOf(reachable)} ${reachable.length === 1 ? "is" : "are"} reachable, so the ${counted(voters.length, "voting coordinator")} can still form a quorum`,
    `No recovery is needed: start "${selfId}" again. To create a second, separate coordinator tier anyway, and risk an outage when both update the same proxies, use --despite-answers`,
  );
}

function namesOf(probes: readonly MemberProbe[]): string {
  return probes.map(({ id, address }) => `${id} (${address})`).join(" and ");
}

// Quorum recovery in a container, where no command can run while the coordinator is stopped.

const REQUEST_FILE = "recovery.requested";

/** @throws ClusterduckError DISK_FULL, DISK_FAILED. */
export async function requestRecovery(survivor: Survivor): Promise<void> {
  const text = new TextEncoder().encode(requestText(survivor));
  await createAtomically(realDisk, join(survivor.directory, REQUEST_FILE), (file) => file.write(text, 0));
}

/**
 * Carries out a request, unless the log has grown since. Every new leader appends an entry, so a request cannot split
 * coordinators that have regained their quorum. @throws ClusterduckError as `forceNewTier`.
 */
export async function recoverIfRequested(
  config: CoordinatorConfig,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<void> {
  const { dataDir } = config;
  // Opening the log reports an unusable directory in more detail.
  const files = await realDisk.list(dataDir).catch((): readonly string[] => []);
  if (!files.includes(REQUEST_FILE)) return;
  const path = join(dataDir, REQUEST_FILE);
  const requested = new TextDecoder().decode(await realDisk.read(path));
  const [survivor] = await readSurvivors([dataDir]);
  if (survivor !== undefined && requested === requestText(survivor)) {
    const { lost } = await forceNewTier(survivor, { address: raftAddressOf(config), clock, logger });
    logger.warn("tier.quorum_recovered", { lost });
  } else {
    const message = "The log has changed since recover-quorum was run, so the request is discarded";
    logger.warn("tier.recovery_discarded", { message });
  }
  await realDisk.remove(path);
  await realDisk.syncDirectory(dataDir);
}

function requestText({ clusterId, last }: Survivor): string {
  return `${JSON.stringify({ clusterId, index: last.index, term: last.term })}\n`;
}
