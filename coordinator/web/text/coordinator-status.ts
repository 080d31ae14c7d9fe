import { countVoters } from "../../../common/model/majority.js";
import { counted } from "../../../common/text/plural.js";
import type { CoordinatorJson } from "../live/model.js";
import { clockTime } from "./time.js";

const STATES: Readonly<Record<string, string>> = {
  "disk-full": "but its disk is full",
  "disk-slow": "but its disk is slow",
  "etcd-away": "but it cannot use etcd",
  "cannot-commit": "but it cannot commit changes",
  unknown: "status unknown",
};

/** Describes a coordinator's role and health. An unreachable coordinator is not given a role. */
export function coordinatorText(
  { role, state, lastHeardAt }: Pick<CoordinatorJson, "role" | "state" | "lastHeardAt">,
  hasLeader: boolean,
  nowMs: number,
): string {
  if (state === "missing")
    return `is unreachable${lastHeardAt === null ? "" : `, last seen ${clockTime(lastHeardAt, nowMs)}`}`;
  if (!hasLeader && state === "unknown") return "has not responded yet";
  const roleText =
    role === "leader"
      ? "is the leader"
      : role === "learner"
        ? "is a learner (catching up)"
        : hasLeader
          ? "is a follower"
          : "is waiting for a leader election";
  return state === "answers" ? roleText : `${roleText}, ${STATES[state] ?? state}`;
}

type Membership = {
  readonly leaderId: string;
  readonly coordinators: readonly Pick<CoordinatorJson, "role" | "state">[];
};

/** Such as "leader c2, tolerates 1 failure". */
export function leaderNote(membership: Membership): string {
  const { leaderId } = membership;
  return leaderId === "" ? "no leader" : `leader ${leaderId}, ${toleranceText(membership)}`;
}

/** How many more coordinators may fail before the quorum is lost. */
export function toleranceText({ coordinators }: Pick<Membership, "coordinators">): string {
  const { healthy, quorum } = countVoters(coordinators);
  if (healthy > quorum) return `tolerates ${counted(healthy - quorum, "failure")}`;
  // A follower is in contact only with the leader, so it may not know the state of the others.
  if (coordinators.some(({ role, state }) => role !== "learner" && state === "unknown"))
    return "fault tolerance unknown";
  return healthy === quorum ? "tolerates no failure" : "quorum lost";
}

/** The highest log index that a majority of the voters has stored, or 0 if that is not known. */
export function commitIndexOf(
  coordinators: readonly Pick<CoordinatorJson, "role" | "state" | "matchIndex">[],
): number {
  const stored = coordinators
    .filter(({ role }) => role !== "learner")
    .map(({ matchIndex }) => matchIndex ?? 0);
  return stored.sort((left, right) => right - left)[countVoters(coordinators).quorum - 1] ?? 0;
}
