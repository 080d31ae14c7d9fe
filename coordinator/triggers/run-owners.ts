import type { RunRecord } from "../state/model.js";
import type { RunOwnership } from "./queue.js";
import type { MemberPresence } from "../decide/loop/vote-receiver.js";

/** The time limit for runs that an older version started without `limitMs`. */
const DEFAULT_LIMIT_MS = 60_000;

export type OwnersView = {
  readonly ownId: string;
  readonly isLeader: boolean;
  /** The connection status of another coordinator. Known only on the leader. */
  readonly presenceOf: (id: string) => MemberPresence | undefined;
  /** For how many milliseconds a coordinator has taken no part in the log. On a full disk, it stays connected. */
  readonly logSilenceOf?: (id: string) => number;
  /** How long this coordinator has been the leader. It has no connection status from before that. */
  readonly leadershipMs: number;
  readonly nowMs: number;
};

/** Extracts the coordinator ID from a run's `startedBy`. Undefined if a standalone coordinator started the run. */
export function coordinatorOf(owner = ""): string | undefined {
  return /^coordinator:(.+)#[^#]+$/.exec(owner)?.[1];
}

/**
 * Decides who records the result of a started run. The coordinator that started it does, even after a restart, because
 * the command keeps running on its host and the outcome is saved there. The run is lost only when that coordinator has
 * been absent for the run's time limit, so that no later run or retry overlaps with it. Pure.
 */
export function ownerOfRun(run: Pick<RunRecord, "startedBy" | "limitMs">, view: OwnersView): RunOwnership {
  const ownerId = coordinatorOf(run.startedBy);
  if (ownerId === view.ownId) return "here";
  if (!view.isLeader) return "elsewhere";
  // A standalone coordinator started it, and then became the first member of the tier.
  if (ownerId === undefined) return "here";
  const presence = view.presenceOf(ownerId);
  const disconnectedMs = presence === undefined ? Infinity : view.nowMs - presence.sinceMs;
  const absentMs = Math.min(
    view.leadershipMs,
    presence?.isConnected === true ? (view.logSilenceOf?.(ownerId) ?? 0) : disconnectedMs,
  );
  return absentMs < (run.limitMs ?? DEFAULT_LIMIT_MS) ? "elsewhere" : "lost";
}
