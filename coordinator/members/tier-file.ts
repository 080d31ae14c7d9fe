import { randomBytes, randomUUID } from "node:crypto";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import { ClusterduckError, causedBy, hasCode, messageOf } from "../../common/errors.js";
import { coordinatorIdOf, raftIdOf } from "../log/raft-id.js";
import { realDisk } from "../log/storage/disk.js";
import { newestMembers, readDirectory, readMembersOf } from "../log/storage/read-directory.js";
import type { LocalIdentity } from "../log/transport/peer-auth.js";
import { quoteList } from "../state/state.js";
import type { Founder } from "./joining/bootstrap-protocol.js";
import { newerFormatError } from "../log/log-errors.js";
import { syncDirectory } from "../../common/system/sync-directory.js";

/** The content of `tier.json`, which records the tier that a data directory belongs to. */
export type TierFile = {
  readonly coordinatorId: string;
  /** A random ID of this directory. A member that presents another one has lost its votes and promises. */
  readonly diskId: string;
  /** The only list of founders with which this coordinator may bootstrap. Null if it has promised none. */
  readonly promised: readonly Founder[] | null;
  /** The installation's ID. Empty until the coordinator belongs to a tier. */
  readonly clusterId: string;
  /** A random ID that quorum recovery or a snapshot restore changes, to keep old members out. Initially empty. */
  readonly incarnation: string;
  /** The coordinators that bootstrapped the tier. Empty for a coordinator that joined later. */
  readonly founders: readonly Founder[];
  /** The IDs of the members when this coordinator joined. It accepts these until it has a log. */
  readonly introducedTo: readonly string[];
  /** The key for membership proofs that it received on joining, as base64url. Empty if there is none. */
  readonly membershipKey: string;
  /** The coordinator has had a log and may have voted. If the log is missing now, it was lost. */
  readonly hasLog: boolean;
  /** The state is in etcd. Any log in this directory predates the migration. */
  readonly isInEtcd: boolean;
  /** Part of the Raft ID of a coordinator that has rejoined. See `raftIdOf`. */
  readonly rejoinIndex?: number;
  /** A peer has reported that this Raft ID was removed. The next start sets the data aside and rejoins. */
  readonly isRemoved?: boolean;
};

export const TIER_FILE = "tier.json";
const FORMAT = "clusterduck-tier";
const VERSION = 1;

export function newTierFile(coordinatorId: string): TierFile {
  return {
    coordinatorId,
    diskId: randomUUID(),
    promised: null,
    clusterId: "",
    incarnation: "",
    founders: [],
    introducedTo: [],
    membershipKey: "",
    hasLog: false,
    isInEtcd: false,
  };
}

export function localIdentityOf(file: TierFile): LocalIdentity {
  const { coordinatorId, rejoinIndex, clusterId, incarnation } = file;
  return { memberId: raftIdOf(coordinatorId, rejoinIndex), clusterId, incarnation };
}

export function newIncarnation(): string {
  return randomBytes(8).toString("hex");
}

/**
 * Durably starts a new incarnation, so that this coordinator and its former peers refuse each other. Does nothing
 * without a tier file, because opening a single-member log without one starts a new incarnation anyway.
 * @throws ClusterduckError DISK_FAILED, LOG_CORRUPT, VERSION_UNSUPPORTED.
 */
export async function beginIncarnation(directory: string): Promise<void> {
  const file = await readTierFile(directory);
  if (file !== null)
    await writeTierFile(directory, { ...file, incarnation: newIncarnation(), isRemoved: false });
}

/**
 * Like `beginIncarnation`, but also moves the directory to the tier of a restored snapshot.
 * @param clusterId The snapshot's. If empty, it is later taken from the restored state.
 */
export async function resetTierFileForSnapshot(clusterId: string, directory: string): Promise<void> {
  const file = await readTierFile(directory);
  if (file === null) return;
  const reset = {
    clusterId,
    incarnation: newIncarnation(),
    founders: [],
    promised: null,
    isInEtcd: false,
    // The restored log lists its only member under the coordinator ID.
    rejoinIndex: 0,
    isRemoved: false,
  };
  await writeTierFile(directory, { ...file, ...reset });
}

/** Null if the file does not exist. @throws ClusterduckError LOG_CORRUPT, VERSION_UNSUPPORTED, DISK_FAILED. */
export async function readTierFile(directory: string): Promise<TierFile | null> {
  const path = join(directory, TIER_FILE);
  let text: string;
  try {
    text = await readFile(path, "utf8");
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT")) return null;
    throw causedBy(thrown, "DISK_FAILED", `Cannot read "${path}"`);
  }
  return parse(text, path);
}

/** Durable when it resolves. @throws ClusterduckError DISK_FAILED. */
export async function writeTierFile(directory: string, file: TierFile): Promise<void> {
  const path = join(directory, TIER_FILE);
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const text = `${JSON.stringify({ format: FORMAT, version: VERSION, ...file }, null, 2)}\n`;
    await writeFileAtomic(path, text, { mode: 0o600 });
    // The rename itself must survive a crash too.
    await syncDirectory(directory);
  } catch (thrown) {
    throw causedBy(thrown, "DISK_FAILED", `Cannot write "${path}"`);
  }
}

function parse(text: string, path: string): TierFile {
  const corruptError = (problem: string): ClusterduckError =>
    new ClusterduckError("LOG_CORRUPT", `Cannot read "${path}": ${problem}`, {
      hint: "If the other coordinators are healthy, remove this one and add a new one: see docs/how-to/high-availability.md",
    });
  let json: Partial<TierFile> & { readonly format?: unknown; readonly version?: unknown };
  try {
    json = JSON.parse(text) as typeof json;
  } catch (thrown) {
    throw corruptError(messageOf(thrown));
  }
  if (json.format !== FORMAT)
    throw corruptError(`its format is ${JSON.stringify(json.format)}, not "${FORMAT}"`);
  if (json.version !== VERSION) {
    throw newerFormatError(
      `Cannot read "${path}": it has format version ${JSON.stringify(json.version)}, and this program supports version ${VERSION}`,
    );
  }
  const { coordinatorId, diskId, promised, clusterId, incarnation, founders, hasLog } = json;
  const { introducedTo = [], membershipKey = "", isInEtcd = false, rejoinIndex = 0, isRemoved } = json;
  if (typeof coordinatorId !== "string" || typeof diskId !== "string" || diskId === "")
    throw corruptError("coordinatorId or diskId is missing");
  if (!Number.isSafeInteger(rejoinIndex) || rejoinIndex < 0)
    throw corruptError("rejoinIndex is not a log index");
  return {
    coordinatorId,
    diskId,
    promised: promised ?? null,
    clusterId: clusterId ?? "",
    incarnation: incarnation ?? "",
    founders: founders ?? [],
    introducedTo,
    membershipKey,
    hasLog: hasLog === true,
    isInEtcd,
    ...(rejoinIndex === 0 ? {} : { rejoinIndex }),
    ...(isRemoved === true ? { isRemoved } : {}),
  };
}

/**
 * Call this if there is no `tier.json`. It refuses to start a member of a tier, which would otherwise begin a new
 * incarnation that its peers reject.
 * @returns Whether the log appears intact and belongs to this coordinator.
 * @throws ClusterduckError LOG_CORRUPT, DISK_FAILED, VERSION_UNSUPPORTED.
 */
export async function assertTierFileNotLost(id: string, directory: string): Promise<boolean> {
  const content = await readDirectory(realDisk, directory);
  const { replay, snapshots } = content;
  if (replay.identity === null && replay.damage === null) return true;
  // Opening the log reports damage or another owner in detail.
  if (replay.damage !== null || replay.identity?.memberId !== id) return false;
  // The snapshot is read only where no entry after it names the members.
  const fromEntries = newestMembers([], replay.entries);
  const members =
    fromEntries.length > 0 || snapshots.length === 0 ? fromEntries : await readMembersOf(directory, content);
  if (members === null) return false;
  const { clusterId } = replay.identity;
  const others = members.filter((member) => member.id !== id).map((member) => coordinatorIdOf(member.id));
  const isWaiting = members.length === 0 && clusterId !== "";
  // The coordinator is standalone, or was restored from a snapshot.
  if (others.length === 0 && !isWaiting) return true;
  throw tierFileLostError(id, directory, clusterId, others);
}

function tierFileLostError(id: string, directory: string, clusterId: string, others: string[]): Error {
  const path = join(directory, TIER_FILE);
  const tier = clusterId === "" ? "a coordinator tier" : `coordinator tier ${clusterId}`;
  const members = others.length === 0 ? "" : ` with ${quoteList(others)}`;
  return new ClusterduckError(
    "LOG_CORRUPT",
    `Cannot start coordinator "${id}": "${path}" is missing, ` +
      `but the log shows that it is a member of ${tier}${members}`,
    {
      hint:
        `Restore this coordinator's "${TIER_FILE}" from a backup. Or replace the coordinator: run duckctl coordinators remove ${id}, ` +
        `move "${directory}" away, set a new coordinator.id, and run duckctl coordinators add NEW_ID. ` +
        "Only if the others are permanently lost: duck-coordinator recover-quorum",
    },
  );
}
