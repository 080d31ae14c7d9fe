import type { RunRecord } from "../state/model.js";
import { openRuns } from "../state/triggers/run-records.js";

/** Who must record the result of a run that is marked as started but is not executing in this process. */
export type RunOwnership =
  /** This coordinator started it, possibly before a restart. */
  | "here"
  /** Another coordinator started it and will report the result. */
  | "elsewhere"
  /** Its coordinator is gone and its command must have ended, so the leader records a failure. */
  | "lost";

export type RunsView = {
  readonly runs: ReadonlyMap<string, RunRecord>;
  /** The runs that this process is executing. */
  readonly executing: { readonly has: (runId: string) => boolean };
  /** Unix milliseconds. */
  readonly nowMs: number;
  /** Only the leader starts runs without a host. A former leader still finishes those that it started. */
  readonly isLeader: boolean;
  /** This coordinator's ID. It executes the runs assigned to it even as a follower. */
  readonly ownId: string | undefined;
  readonly ownershipOf: (run: RunRecord) => RunOwnership;
  /** Whether later runs of the trigger may start while this run waits for a retry. Default: never. */
  readonly mayBeOvertaken?: (run: RunRecord) => boolean;
};

export type NextRuns = {
  /** May start now, oldest first, at most one per trigger. */
  readonly ready: readonly RunRecord[];
  /** Runs that this coordinator started earlier. Their result must be recovered from this host. */
  readonly inherited: readonly RunRecord[];
  /** To be recorded as failed. */
  readonly lost: readonly RunRecord[];
  /** When to call `nextRuns` again, in Unix milliseconds. Null if only a state change can create work. */
  readonly nextAtMs: number | null;
};

/** How often the leader checks whether the coordinator that started a run is still alive. */
const OWNER_POLL_MS = 1_000;

/**
 * Selects the runs to execute. The runs of one trigger execute sequentially in event order, so that the last event's
 * command has the last effect. Different triggers run concurrently.
 */
export function nextRuns({ runs, executing, nowMs, ownershipOf, ...view }: RunsView): NextRuns {
  const ready: RunRecord[] = [];
  const inherited: RunRecord[] = [];
  const lost: RunRecord[] = [];
  const busyLanes = new Set<string>();
  let nextAtMs: number | null = null;
  const wakeAt = (atMs: number): void => {
    nextAtMs = Math.min(nextAtMs ?? Infinity, atMs);
  };
  for (const run of openRuns(runs)) {
    const isOwn = run.host?.kind === "coordinator" && run.host.id === view.ownId;
    if (run.host !== undefined && !isOwn) continue;
    const isLeader = view.isLeader || isOwn;
    const lane = `${run.cluster}/${run.trigger}/${run.action ?? ""}`;
    if (busyLanes.has(lane)) continue;
    const isWaiting = run.outcome === "pending" && run.notBeforeMs > nowMs;
    if (!isWaiting || view.mayBeOvertaken?.(run) !== true) busyLanes.add(lane);
    if (executing.has(run.id)) continue;
    if (run.outcome === "started") {
      const ownership = isOwn ? "here" : ownershipOf(run);
      if (ownership === "here") inherited.push(run);
      else if (!isLeader) continue;
      else if (ownership === "lost") lost.push(run);
      else wakeAt(nowMs + OWNER_POLL_MS);
    } else if (!isLeader) continue;
    else if (run.notBeforeMs <= nowMs) ready.push(run);
    else wakeAt(run.notBeforeMs);
  }
  return { ready, inherited, lost, nextAtMs };
}
