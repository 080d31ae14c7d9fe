import type { Coordinator } from "../live/model.js";
import { clockTime } from "./time.js";

const STATES: Readonly<Record<string, string>> = {
  "disk-full": "but its disk is full",
  "disk-slow": "but its disk is slow",
  "etcd-away": "but it cannot use etcd",
  "cannot-commit": "but it cannot commit changes",
  unknown: "status unknown",
};

/** What a coordinator does, or that it is gone: whoever is missing follows nobody. */
export function memberWords(
  { role, state, lastHeardAt }: Pick<Coordinator, "role" | "state" | "lastHeardAt">,
  isLed: boolean,
  nowMs: number,
): string {
  if (state === "missing")
    return `is unreachable${lastHeardAt === null ? "" : `, last seen ${clockTime(lastHeardAt, nowMs)}`}`;
  if (!isLed && state === "unknown") return "has not responded yet";
  const does =
    role === "leader"
      ? "is the leader"
      : role === "learner"
        ? "is a learner (catching up)"
        : isLed
          ? "is a follower"
          : "is waiting for a leader election";
  return state === "answers" ? does : `${does}, ${STATES[state] ?? state}`;
}
