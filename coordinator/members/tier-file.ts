import { randomBytes, randomUUID } from "node:crypto";
import { mkdir, open, readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { realDisk } from "../log/storage/disk.js";
import { newestMembers, readDirectory, readMembersOf } from "../log/storage/read-directory.js";
import { quoteList } from "../state/state.js";
import type { Founder } from "./bootstrap-protocol.js";

/** What a data directory knows of the tier it belongs to, beside the log. */
export type TierFile = {
  readonly coordinatorId: string;
  /** Made once for this directory: whoever has another one has lost this one's promises. */
  readonly diskId: string;
  /** The list that this coordinator has promised to found a tier with, and no other; null: none. */
  readonly promised: readonly Founder[] | null;
  /** Empty before it belongs to a tier. */
  readonly clusterId: string;
  /**
   * Which beginning of the tier it belongs to: a new one is made where a quorum is given up or a snapshot restored,
   * so that those who go on as they were take no part in it. Empty: the first.
   */
  readonly incarnation: string;
  /** Those it founded the tier with; empty for one that joined. */
  readonly founders: readonly Founder[];
  /** Members at the time when it joined, by id: until it has a log, they are those it knows. */
  readonly introducedTo: readonly string[];
  /** What it was given then to prove that it is one of them, and to know others by; base64url. Empty: nothing. */
  readonly membershipKey: string;
  /** It has had a log, and may have promised something: none means that the log was lost. */
  readonly hasLog: boolean;
  /** What the tier knows is in an etcd: a log here is of the time before that. */
  readonly isInEtcd: boolean;
};

const TIER_FILE = "tier.json";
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

export function newIncarnation(): string {
  return randomBytes(8).toString("hex");
}

/**
 * From now on the others of the tier refuse this directory's coordinator, as it does them. Nothing to do where the
 * directory has no file: whoever opens a log without one, and is the only member by it, begins anew in any case.
 * Durable when it resolves.
 * @throws ClusterduckError DISK_FAILED, LOG_CORRUPT, VERSION_UNSUPPORTED.
 */
export async function beginIncarnation(directory: string): Promise<void> {
  const file = await readTierFile(directory);
  if (file !== null) await writeTierFile(directory, { ...file, incarnation: newIncarnation() });
}

/**
 * As `beginIncarnation`, for a directory that goes on with the tier of a snapshot, whichever it belonged to before.
 * @param clusterId of the snapshot; empty: the state in it tells.
 * @throws ClusterduckError as `beginIncarnation`.
 */
export async function beginTierOf(clusterId: string, directory: string): Promise<void> {
  const file = await readTierFile(directory);
  if (file === null) return;
  const beginning = {
    clusterId,
    incarnation: newIncarnation(),
    founders: [],
    promised: null,
    isInEtcd: false,
  };
  await writeTierFile(directory, { ...file, ...beginning });
}

/** Null: there is none. @throws ClusterduckError LOG_CORRUPT, VERSION_UNSUPPORTED, DISK_FAILED. */
export async function readTierFile(directory: string): Promise<TierFile | null> {
  const path = join(directory, TIER_FILE);
  let text: string;
  try {
    text = await readFile(path, "utf8");
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw new ClusterduckError("DISK_FAILED", `Cannot read "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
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
    const handle = await open(directory, "r");
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
  } catch (thrown) {
    throw new ClusterduckError("DISK_FAILED", `Cannot write "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}

function parse(text: string, path: string): TierFile {
  const fail = (problem: string): ClusterduckError =>
    new ClusterduckError("LOG_CORRUPT", `Cannot read "${path}": ${problem}`, {
      hint: "If the other coordinators are healthy, remove this one and add a new one: see docs/how-to/high-availability.md",
    });
  let read: Partial<TierFile> & { readonly format?: unknown; readonly version?: unknown };
  try {
    read = JSON.parse(text) as typeof read;
  } catch (thrown) {
    throw fail(messageOf(thrown));
  }
  if (read.format !== FORMAT) throw fail(`its format is ${JSON.stringify(read.format)}, not "${FORMAT}"`);
  if (read.version !== VERSION) {
    throw new ClusterduckError(
      "VERSION_UNSUPPORTED",
      `Cannot read "${path}": it has format version ${JSON.stringify(read.version)}, and this program supports version ${VERSION}`,
      { hint: "A newer version of clusterduck wrote it. Upgrade this coordinator" },
    );
  }
  const { coordinatorId, diskId, promised, clusterId, incarnation, founders, hasLog } = read;
  const { introducedTo = [], membershipKey = "", isInEtcd = false } = read;
  if (typeof coordinatorId !== "string" || typeof diskId !== "string" || diskId === "")
    throw fail("coordinatorId or diskId is missing");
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
  };
}

/**
 * What a log says of the tier that its coordinator is of, where no `tier.json` stands beside it:
 * "alone": there is nobody else, as for one that stood alone, or that a snapshot was restored for;
 * "member": there are others, by the log, or it waits to be told who they are;
 * "unfit": the log is damaged, or another coordinator's, which whoever opens it tells better.
 */
type Standing =
  | { readonly kind: "alone" | "unfit" }
  | { readonly kind: "member"; readonly clusterId: string; readonly others: readonly string[] };

/**
 * A member without its `tier.json` would begin a new incarnation by itself, which those it belongs to refuse, so it
 * does not start. For a directory that has no such file.
 * @returns whether the log can be opened as this coordinator's, as far as it was looked at.
 * @throws ClusterduckError LOG_CORRUPT with the remedies; DISK_FAILED, VERSION_UNSUPPORTED.
 */
export async function assertTierFileNotLost(id: string, directory: string): Promise<boolean> {
  const standing = await standingIn(id, directory);
  if (standing.kind === "member") throw tierFileLost(id, directory, standing);
  return standing.kind === "alone";
}

async function standingIn(id: string, directory: string): Promise<Standing> {
  const content = await readDirectory(realDisk, directory);
  const { replay, snapshots } = content;
  if (replay.identity === null && replay.damage === null) return { kind: "alone" };
  if (replay.damage !== null || replay.identity?.memberId !== id) return { kind: "unfit" };
  // The snapshot is read only where no entry after it names the members.
  const named = newestMembers([], replay.entries);
  const members =
    named.length > 0 || snapshots.length === 0 ? named : await readMembersOf(directory, content);
  if (members === null) return { kind: "unfit" };
  const { clusterId } = replay.identity;
  const others = members.filter((member) => member.id !== id).map((member) => member.id);
  const isWaiting = members.length === 0 && clusterId !== "";
  return others.length > 0 || isWaiting ? { kind: "member", clusterId, others } : { kind: "alone" };
}

function tierFileLost(
  id: string,
  directory: string,
  { clusterId, others }: Extract<Standing, { kind: "member" }>,
): ClusterduckError {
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
