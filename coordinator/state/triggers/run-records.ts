import { sizeOfRecord } from "../bounds.js";
import type { RunHost, RunRecord } from "../model.js";

type OfCluster = {
  readonly runs: Map<string, RunRecord>;
  /** How many are over, and how much they hold. */
  overCount: number;
  overSize: number;
};

/**
 * All runs by their ids, oldest first. Thousands are kept and most of them are over, while an event is to begin its run
 * at once: so that those which are not over, those of one cluster, and the newest at each place are found without a look
 * at all others.
 */
export class RunRecords extends Map<string, RunRecord> {
  readonly #open = new Map<string, RunRecord>();
  readonly #byCluster = new Map<string, OfCluster>();
  readonly #newest = new Map<string, RunRecord>();

  constructor(records: Iterable<readonly [string, RunRecord]> = []) {
    super();
    for (const [id, run] of records) this.set(id, run);
  }

  /** Those that wait or go on. */
  get open(): ReadonlyMap<string, RunRecord> {
    return this.#open;
  }

  /** One of each trigger on each host. Key: its place. */
  get newest(): ReadonlyMap<string, RunRecord> {
    return this.#newest;
  }

  ofCluster(name: string): readonly RunRecord[] {
    return [...(this.#byCluster.get(name)?.runs.values() ?? [])];
  }

  /**
   * Of a cluster's runs that are over, the oldest go beyond a number, and beyond what they may hold; the newest always stays.
   * There is one more with each run that ends, and a log of many thousands is read at once: so nothing is counted anew.
   */
  dropOldest(cluster: string, count: number, maxSize: number): void {
    const known = this.#byCluster.get(cluster);
    if (known === undefined) return;
    for (const run of known.runs.values()) {
      if (known.overCount <= 1 || (known.overCount <= count && known.overSize <= maxSize)) return;
      if (isOver(run)) this.delete(run.id);
    }
  }

  override set(id: string, run: RunRecord): this {
    const place = placeOf(run);
    if (!this.has(id) || this.#newest.get(place)?.id === id) this.#newest.set(place, run);
    if (isOver(run)) this.#open.delete(id);
    else this.#open.set(id, run);
    const known = this.#byCluster.get(run.cluster) ?? { runs: new Map(), overCount: 0, overSize: 0 };
    this.#byCluster.set(run.cluster, known);
    count(known, this.get(id), -1);
    count(known, run, 1);
    known.runs.set(id, run);
    return super.set(id, run);
  }

  override delete(id: string): boolean {
    const run = this.get(id);
    if (run === undefined) return false;
    this.#open.delete(id);
    const ofCluster = this.#byCluster.get(run.cluster);
    if (ofCluster !== undefined) count(ofCluster, run, -1);
    ofCluster?.runs.delete(id);
    if (ofCluster?.runs.size === 0) this.#byCluster.delete(run.cluster);
    const place = placeOf(run);
    if (this.#newest.get(place)?.id === id) {
      const before = this.ofCluster(run.cluster).findLast((each) => placeOf(each) === place);
      if (before === undefined) this.#newest.delete(place);
      else this.#newest.set(place, before);
    }
    return super.delete(id);
  }
}

function isOver({ outcome }: RunRecord): boolean {
  return outcome !== "pending" && outcome !== "started";
}

function count(known: OfCluster, run: RunRecord | undefined, sign: 1 | -1): void {
  if (run === undefined || !isOver(run)) return;
  known.overCount += sign;
  known.overSize += sign * sizeOfRecord(run);
}

/** Of a trigger on one of its hosts, or wherever the leader is. */
export function placeOf({ cluster, trigger, host }: Pick<RunRecord, "cluster" | "trigger" | "host">): string {
  return host === undefined ? `${cluster}/${trigger}` : `${cluster}/${trigger} ${hostName(host)}`;
}

/** For people. */
export function hostName({ kind, id }: RunHost): string {
  return `${kind} ${id}`;
}

/** Those that wait or go on, oldest first; perhaps others, too. */
export function openRuns(runs: ReadonlyMap<string, RunRecord>): Iterable<RunRecord> {
  return (runs instanceof RunRecords ? runs.open : runs).values();
}

/** The newest run of each trigger on each host. */
export function newestRuns(runs: ReadonlyMap<string, RunRecord>): Iterable<RunRecord> {
  return (runs instanceof RunRecords ? runs : new RunRecords(runs)).newest.values();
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
  const ofCluster = (runs instanceof RunRecords ? runs : new RunRecords(runs)).ofCluster(newest.cluster);
  const byAction = new Map<number, RunRecord>();
  for (const run of ofCluster) {
    if (run.trigger !== newest.trigger) continue;
    // A manual run covers all actions.
    if (run.action === undefined) byAction.clear();
    else byAction.set(run.action, run);
  }
  return [...byAction.values()];
}
