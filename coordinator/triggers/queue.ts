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
  /** Runs that may start now, oldest first, at most one per lane (see `nextRuns`). */
  readonly ready: readonly RunRecord[];
  /** Runs that this coordinator started earlier. Their result must be recovered from this host. */
  readonly inherited: readonly RunRecord[];
  /** Runs whose coordinator has disappeared, to be recorded as failed. */
  readonly lost: readonly RunRecord[];
  /** When to call `nextRuns` again, in Unix milliseconds. Null if only a state change can create work. */
  readonly nextAtMs: number | null;
};

/** How often the leader checks whether the coordinator that started a run is still alive. */
const OWNER_POLL_MS = 1_000;

/**
 * Selects the runs to execute. Runs of one lane (a trigger, or one of its actions) execute sequentially in event order,
 * so that the last event's command has the last effect. Different lanes run concurrently.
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
    const mayStart = view.isLeader || isOwn;
    // A former receiver may be gone, and must not delay the current one.
    const lane = run.receiver !== undefined ? run.id : `${run.cluster}/${run.trigger}/${run.action ?? ""}`;
    if (busyLanes.has(lane)) continue;
    const isWaiting = run.outcome === "pending" && run.notBeforeMs > nowMs;
    if (!isWaiting || view.mayBeOvertaken?.(run) !== true) busyLanes.add(lane);
    if (executing.has(run.id)) continue;
    if (run.outcome === "started") {
      const ownership = isOwn ? "here" : ownershipOf(run);
      if (ownership === "here") inherited.push(run);
      else if (!mayStart) continue;
      else if (ownership === "lost") lost.push(run);
      else wakeAt(nowMs + OWNER_POLL_MS);
    } else if (!mayStart) continue;
    else if (run.notBeforeMs <= nowMs) ready.push(run);
    else wakeAt(run.notBeforeMs);
  }
  return { ready, inherited, lost, nextAtMs };
}
