import { sizeOfRecord } from "../bounds.js";
import type { RunHost, RunRecord } from "../model.js";

type ClusterRuns = {
  readonly runs: Map<string, RunRecord>;
  finishedCount: number;
  finishedSize: number;
};

/**
 * All runs by ID, oldest first. Thousands of finished runs are kept, so there are indexes that avoid a full scan: open
 * runs, runs by cluster, and the newest run of each trigger on each host.
 */
export class RunRecords extends Map<string, RunRecord> {
  readonly #open = new Map<string, RunRecord>();
  readonly #byCluster = new Map<string, ClusterRuns>();
  readonly #newest = new Map<string, RunRecord>();

  constructor(records: Iterable<readonly [string, RunRecord]> = []) {
    super();
    for (const [id, run] of records) this.set(id, run);
  }

  /** The pending and started runs. */
  get open(): ReadonlyMap<string, RunRecord> {
    return this.#open;
  }

  /** The newest run of each trigger on each host. Key: `slotOf()`. */
  get newest(): ReadonlyMap<string, RunRecord> {
    return this.#newest;
  }

  ofCluster(name: string): readonly RunRecord[] {
    return [...(this.#byCluster.get(name)?.runs.values() ?? [])];
  }

  /**
   * Drops a cluster's oldest finished runs until they are within `count` and `maxSize`, but keeps the newest. It uses
   * running totals, because it is called for every finished run, thousands of times during a log replay.
   */
  dropOldest(cluster: string, count: number, maxSize: number): void {
    const group = this.#byCluster.get(cluster);
    if (group === undefined) return;
    for (const run of group.runs.values()) {
      if (group.finishedCount <= 1 || (group.finishedCount <= count && group.finishedSize <= maxSize)) return;
      if (isFinished(run)) this.delete(run.id);
    }
  }

  override set(id: string, run: RunRecord): this {
    const slot = slotOf(run);
    if (!this.has(id) || this.#newest.get(slot)?.id === id) this.#newest.set(slot, run);
    if (isFinished(run)) this.#open.delete(id);
    else this.#open.set(id, run);
    const group = this.#byCluster.get(run.cluster) ?? {
      runs: new Map(),
      finishedCount: 0,
      finishedSize: 0,
    };
    this.#byCluster.set(run.cluster, group);
    updateTotals(group, this.get(id), -1);
    updateTotals(group, run, 1);
    group.runs.set(id, run);
    return super.set(id, run);
  }

  override delete(id: string): boolean {
    const run = this.get(id);
    if (run === undefined) return false;
    this.#open.delete(id);
    const ofCluster = this.#byCluster.get(run.cluster);
    if (ofCluster !== undefined) updateTotals(ofCluster, run, -1);
    ofCluster?.runs.delete(id);
    if (ofCluster?.runs.size === 0) this.#byCluster.delete(run.cluster);
    const slot = slotOf(run);
    if (this.#newest.get(slot)?.id === id) {
      const before = this.ofCluster(run.cluster).findLast((each) => slotOf(each) === slot);
      if (before === undefined) this.#newest.delete(slot);
      else this.#newest.set(slot, before);
    }
    return super.delete(id);
  }
}

function isFinished({ outcome }: RunRecord): boolean {
  return outcome !== "pending" && outcome !== "started";
}

function updateTotals(group: ClusterRuns, run: RunRecord | undefined, sign: 1 | -1): void {
  if (run === undefined || !isFinished(run)) return;
  group.finishedCount += sign;
  group.finishedSize += sign * sizeOfRecord(run);
}

/** A key that identifies a trigger and, if it has one, the host that it runs on. */
export function slotOf({
  cluster,
  trigger,
  host,
  receiver,
}: Pick<RunRecord, "cluster" | "trigger" | "host" | "receiver">): string {
  // The success of a separate resolution must not hide a failure of the trigger.
  if (receiver !== undefined) return `${cluster}/${trigger} resolution`;
  return host === undefined ? `${cluster}/${trigger}` : `${cluster}/${trigger} ${runHostName(host)}`;
}

export function runHostName({ kind, id }: RunHost): string {
  return `${kind} ${id}`;
}

/** The pending and started runs, oldest first. */
export function openRuns(runs: ReadonlyMap<string, RunRecord>): Iterable<RunRecord> {
  return indexed(runs).open.values();
}

/** The newest run of each trigger on each host. */
export function newestRuns(runs: ReadonlyMap<string, RunRecord>): Iterable<RunRecord> {
  return indexed(runs).newest.values();
}

/**
 * Each `notify` action of a trigger has its own runs, so the success of one must not hide the failure of another.
 * @param newest The newest run of a trigger.
 */
export function newestOfEachAction(
  runs: ReadonlyMap<string, RunRecord>,
  newest: RunRecord,
): readonly RunRecord[] {
  if (newest.action === undefined) return [newest];
  const ofCluster = indexed(runs).ofCluster(newest.cluster);
  const byAction = new Map<number, RunRecord>();
  for (const run of ofCluster) {
    if (run.trigger !== newest.trigger || run.receiver !== undefined) continue;
    // A manual run covers all actions.
    if (run.action === undefined) byAction.clear();
    else byAction.set(run.action, run);
  }
  return [...byAction.values()];
}

/** The run that stands for this one in a summary. A failure lasts until its catch-up run has ended. */
export function reportedRun(runs: ReadonlyMap<string, RunRecord>, run: RunRecord): RunRecord {
  return isFinished(run) ? run : (runs.get(run.catchUp?.after ?? "") ?? run);
}

function indexed(runs: ReadonlyMap<string, RunRecord>): RunRecords {
  return runs instanceof RunRecords ? runs : new RunRecords(runs);
}
