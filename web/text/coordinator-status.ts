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
