import { resolve } from "node:path";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import { withDeadline } from "../../common/async/deadline.js";
import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { Logger } from "../../common/logging/logger.js";
import { majorityOf } from "../../common/model/majority.js";
import { counted } from "../../common/text/plural.js";
import type { TlsSource } from "../../common/tls/source.js";
import { RaftService } from "../../proto/gen/clusterduck/v1/raft_pb.js";
import { isLogUpToDate } from "../log/raft/entry.js";
import { encodeMembership } from "../log/raft/membership.js";
import type { Member, Membership } from "../log/raft/membership.js";
import type { LogPosition } from "../log/replicated-log.js";
import { realDisk } from "../log/storage/disk.js";
import { LogStorage } from "../log/storage/log-storage.js";
import { newestMembers } from "../log/storage/read-directory.js";
import { termBeyond } from "../log/storage/restore-snapshot.js";
import { verifyLog } from "../log/storage/verify.js";
import { isMemberRemovedError } from "../log/transport/peer-auth.js";
import type { LocalIdentity } from "../log/transport/peer-auth.js";
import { decodeEnvelope, encodeEnvelope } from "../log/transport/codec.js";
import { beginIncarnation, readTierFile } from "../members/tier-file.js";

/**
 * What is left of a coordinator. When a majority is lost for good, the way out is a new beginning from the survivor
 * that has the most. Whatever only the lost ones had acknowledged is gone.
 */
export type Survivor = {
  readonly directory: string;
  readonly coordinatorId: string;
  readonly clusterId: string;
  /** The last term it took part in. */
  readonly term: number;
  readonly last: LogPosition;
  /** Why it cannot be used; null: it can. */
  readonly problem: string | null;
};

/** Reads what each directory holds, and changes nothing. @throws ClusterduckError DISK_FAILED. */
export async function readSurvivors(directories: readonly string[]): Promise<readonly Survivor[]> {
  const unique = [...new Set(directories.map((directory) => resolve(directory)))];
  return Promise.all(unique.map(readSurvivor));
}

/** The one whose log holds everything that any of them holds. Null: none can be used. */
export function bestOf(survivors: readonly Survivor[]): Survivor | null {
  const usable = survivors.filter(({ problem }) => problem === null);
  return usable.reduce<Survivor | null>(
    (best, each) => (best === null || !isLogUpToDate(best.last, each.last) ? each : best),
    null,
  );
}

/**
 * Makes a survivor the only member of its tier, which goes on from its log as another incarnation: those who were
 * only cut off, and come back, have no part in it. Nothing is taken away from the log.
 * @throws ClusterduckError LOG_LOCKED while it runs, LOG_CORRUPT, DISK_FULL, DISK_FAILED.
 */
export async function beginAgain(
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
    const alone: Membership = [{ id: coordinatorId, role: "voter", address: options.address }];
    const members = newestMembers(storage.membership, storage.entries);
    const lost = members.filter(({ id }) => id !== coordinatorId).map(({ id }) => id);
    // First: who has the new log must not meet those that go on with the old one.
    await beginIncarnation(directory);
    await storage.append({
      entries: [{ index, term, kind: "members", payload: encodeMembership(alone) }],
      // What this log holds is all that is left, so all of it counts.
      hardState: { term, vote: coordinatorId, commit: index },
    });
    return { last: { index, term }, lost };
  } finally {
    await storage.close();
  }
}

async function readSurvivor(directory: string): Promise<Survivor> {
  const file = await readTierFile(directory);
  const report = await verifyLog(directory);
  const { term, last, damages, memberId } = report;
  const damage = damages[0];
  const problem =
    last.index === 0
      ? "its log is empty"
      : damage === undefined
        ? null
        : `damaged: ${damage.file} at offset ${damage.offset}`;
  return {
    directory,
    // A directory that a snapshot was restored into has no file yet.
    coordinatorId: file?.coordinatorId ?? memberId,
    clusterId: file?.clusterId ?? "",
    term,
    last,
    problem,
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT when the directories are not of one tier. */
export function assertOneTier(survivors: readonly Survivor[]): void {
  const ids = [...new Set(survivors.flatMap(({ clusterId }) => (clusterId === "" ? [] : [clusterId])))];
  if (ids.length <= 1) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `The directories belong to ${ids.length} different coordinator tiers: ${ids.join(", ")}`,
    {
      hint: "Pass only data directories from the same coordinator tier",
    },
  );
}

/**
 * Whether another member is lost, as whoever begins again without it believes: a coordinator that was removed, or only
 * cut off for a moment, would make a second tier beside the one that lives.
 */
export type MemberAnswer = {
  readonly id: string;
  readonly role: Member["role"];
  readonly address: string;
  /** `silent`: nobody is there, or somebody who will have nothing to do with the one who asks. */
  readonly state: "answers" | "removed" | "silent";
};

/** How long all are waited for together, milliseconds: to take a busy one for lost would begin a second tier. */
const PATIENCE_MS = 10_000;

/** Introduces this member, which does not run, to all others at the same time. Never rejects. */
export async function askMembers(options: {
  readonly own: LocalIdentity;
  /** As this one's log has them. */
  readonly members: Membership;
  readonly tls: TlsSource | null;
}): Promise<readonly MemberAnswer[]> {
  const { own, members, tls } = options;
  const others = members.filter(({ id, address }) => id !== own.memberId && address !== "");
  return withDeadline(systemClock, PATIENCE_MS, (signal) =>
    Promise.all(
      others.map(async ({ id, role, address }) => {
        const state = await askOne({ id, address }, { own, tls, signal });
        return { id, role, address, state };
      }),
    ),
  );
}

/**
 * @throws ClusterduckError CONFLICT when one of them says that the one who asked was removed, or so many answer that
 * with it they are a majority.
 */
export function assertNotRefuted(
  selfId: string,
  members: Membership,
  answers: readonly MemberAnswer[],
): void {
  const removing = answers.filter(({ state }) => state === "removed");
  if (removing.length > 0) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot recover from "${selfId}": ${namesOf(removing)} ${removing.length === 1 ? "reports" : "report"} that it was removed`,
      {
        hint: "No recovery is needed. Give this coordinator a new coordinator.id and an empty data directory, and run: duckctl coordinators add NEW_ID. To create a second, separate coordinator tier anyway, use --despite-answers",
      },
    );
  }
  const voters = members.filter(({ role }) => role === "voter");
  const answering = answers.filter(({ role, state }) => role === "voter" && state === "answers");
  // The one who asks would answer too, if it ran.
  const present = answering.length + (voters.some(({ id }) => id === selfId) ? 1 : 0);
  if (answering.length === 0 || present < majorityOf(voters.length)) return;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot recover from "${selfId}": ${namesOf(answering)} ${answering.length === 1 ? "is" : "are"} reachable, so the ${counted(voters.length, "voting coordinator")} can still form a quorum`,
    {
      hint: `No recovery is needed: start "${selfId}" again. To create a second, separate coordinator tier anyway, use --despite-answers`,
    },
  );
}

async function askOne(
  { id, address }: Pick<Member, "id" | "address">,
  {
    own,
    tls,
    signal,
  }: { readonly own: LocalIdentity; readonly tls: TlsSource | null; readonly signal: AbortSignal },
): Promise<MemberAnswer["state"]> {
  const { memberId: from, ...tier } = own;
  const ended = new AbortController();
  const either = AbortSignal.any([signal, ended.signal]);
  // The stream stays open until the other side has spoken.
  const frames = async function* () {
    yield { envelope: encodeEnvelope({ ...tier, from, to: id, messages: [] }) };
    await new Promise<void>((resolve) => {
      if (either.aborted) resolve();
      else either.addEventListener("abort", () => resolve(), { once: true });
    });
  };
  const client = createGrpcClient(RaftService, address, { tls, member: id, connectMs: PATIENCE_MS });
  try {
    for await (const { envelope } of client.call.exchange(frames(), { signal: either })) {
      return decodeEnvelope(envelope).from === id ? "answers" : "silent";
    }
    return "silent";
  } catch (thrown) {
    return thrown instanceof ClusterduckError && isMemberRemovedError(thrown) ? "removed" : "silent";
  } finally {
    ended.abort();
    client.close();
  }
}

function namesOf(answers: readonly MemberAnswer[]): string {
  return answers.map(({ id, address }) => `${id} (${address})`).join(" and ");
}
