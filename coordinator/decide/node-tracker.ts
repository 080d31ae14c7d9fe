/** The decider's record of each node, and the sweep that re-evaluates nodes for the changes that only time causes. */
import { nextRoundMs } from "../../common/async/repeat.js";
import { ABSTAIN_LEVEL, freshnessMs } from "../../common/model/assignment.js";
import type { NodeKey } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { NodeRecord } from "../state/model.js";
import type { ReportStore } from "../evidence/report-store.js";
import type { Verdict } from "./verdict.js";
import type { DeciderContext, MemberVote } from "./context.js";

/** The decider's in-memory record of one node. Times are monotonic milliseconds. */
export type TrackedNode = {
  readonly epoch: number;
  /** When this coordinator first saw the node in the state. */
  readonly sinceMs: number;
  /** The latest vote of each coordinator, with its time of arrival. */
  readonly votes: Map<string, { readonly vote: MemberVote; readonly atMs: number }>;
  /** When a majority of the coordinators last had evidence. */
  informedAtMs: number;
  /** Too few voters had evidence at the last evaluation. */
  isSilent: boolean;
  /** False after a start, an election or a change that the warm-up holds, until the node is observed to be healthy. */
  isConfirmed: boolean;
  /** When an observer last ran the check that has `roles`. */
  roleCheckedAtMs: number;
  /** See `ReadVerdict`. */
  missingSinceMs: number | null;
  /** When this coordinator learned that the node has been promoted. */
  promotedAtMs: number;
  probedUntilMs: number;
  /** The configuration revision from which that probe has its checks. */
  probedRevision: number;
  /** Set while the node is healthy and nothing is pending: the decider's count of changes at its last evaluation. */
  settledAt: number | null;
  /** Set for a settled node with one source of evidence, whose routine reports postpone the next evaluation. */
  sole: {
    readonly observer: string;
    readonly check: string;
    readonly overdueMs: number;
    readonly untilMs: number;
  } | null;
  /** When the sweep next selects the node. */
  dueMs: number;
};

/** A node whose verdict differs from its committed state is evaluated this often. */
const SWEEP_MS = 250;
/** The longest time between two sweeps, which also find added and removed nodes. */
const IDLE_SWEEP_MS = 1_000;
/** How often a stable node, whose verdict and state agree, is evaluated. */
export const STABLE_SWEEP_MS = 1_500;
/** A settled node is evaluated when a report could become overdue, but at least this often, to refresh its figures. */
export const SETTLED_SWEEP_MS = 10_000;
/** The most nodes per millisecond that are evaluated while they are stable or lack evidence. */
const SWEPT_PER_MS = 5;
/** How long votes include the last report of an observer that left or probed only once. */
const REPORT_RETENTION_MS = 600_000;

export class NodeTracker {
  readonly #context: DeciderContext;
  readonly #reports: ReportStore;
  readonly #onRemoved: (key: NodeKey) => void;
  readonly #nodes = new Map<NodeKey, TrackedNode>();
  #nextSweepMs = -Infinity;

  constructor(context: DeciderContext, reports: ReportStore, onRemoved: (key: NodeKey) => void) {
    this.#context = context;
    this.#reports = reports;
    this.#onRemoved = onRemoved;
  }

  get nodes(): ReadonlyMap<NodeKey, TrackedNode> {
    return this.#nodes;
  }

  /** When the next sweep is due. -Infinity before the first one. */
  get nextSweepMs(): number {
    return this.#nextSweepMs;
  }

  /** Gets or creates the record. A node that was removed and added again has a new epoch, and starts without history. */
  track(key: NodeKey, { epoch }: NodeRecord, nowMs: number): TrackedNode {
    const known = this.#nodes.get(key);
    if (known?.epoch === epoch) return known;
    if (known !== undefined) this.#forget(key);
    const tracked: TrackedNode = {
      epoch,
      sinceMs: nowMs,
      votes: new Map(),
      informedAtMs: nowMs,
      isSilent: false,
      isConfirmed: false,
      roleCheckedAtMs: nowMs,
      missingSinceMs: null,
      promotedAtMs: -Infinity,
      probedUntilMs: -Infinity,
      probedRevision: 0,
      settledAt: null,
      sole: null,
      dueMs: nowMs,
    };
    this.#nodes.set(key, tracked);
    return tracked;
  }

  /** Adds the nodes that need evaluation to `dirty`, and drops removed nodes and old reports. */
  sweep(dirty: Set<NodeKey>, nowMs: number): void {
    this.#nextSweepMs = nextRoundMs(nowMs, IDLE_SWEEP_MS);
    const { nodes } = this.#context.state;
    if (this.#nodes.size !== nodes.size) {
      for (const [key, record] of nodes) this.track(key, record, nowMs);
      for (const [key, tracked] of this.#nodes) if (!nodes.has(key)) tracked.dueMs = nowMs;
    }
    for (const [key, { dueMs }] of this.#nodes) {
      if (dueMs > nowMs) {
        this.#sweepBy(dueMs);
        continue;
      }
      const record = nodes.get(key);
      if (record === undefined) {
        this.#nodes.delete(key);
        this.#forget(key);
        continue;
      }
      dirty.add(key);
      this.#reports.forgetBefore(key, nowMs - this.#retentionMs(record));
    }
  }

  /** @param overdueInMs For a settled node: when its first report becomes overdue, unless another one follows. */
  reschedule(
    tracked: TrackedNode,
    record: NodeRecord,
    verdict: Verdict,
    nowMs: number,
    overdueInMs = 0,
  ): void {
    const isStable = verdict.state === record.state;
    const spreadMs = !isStable && verdict.isInformed ? 0 : this.#nodes.size / SWEPT_PER_MS;
    // Settled nodes are evaluated together, on whole seconds: the first evaluation after a pause costs as much as ten.
    const settledMs = Math.floor((nowMs + Math.min(overdueInMs, SETTLED_SWEEP_MS)) / 1_000) * 1_000 - nowMs;
    tracked.dueMs = nowMs + Math.max(isStable ? STABLE_SWEEP_MS : SWEEP_MS, spreadMs, settledMs);
    this.#sweepBy(tracked.dueMs);
  }

  /** Call it for a routine report on a settled node. */
  postpone(tracked: TrackedNode, observer: string, { check, takenAtMs }: ObservationReport): void {
    const { sole } = tracked;
    if (sole?.observer !== observer || sole.check !== check) return;
    const dueMs = Math.floor(Math.min(sole.untilMs, takenAtMs + sole.overdueMs) / 1_000) * 1_000;
    tracked.dueMs = Math.max(tracked.dueMs, dueMs);
  }

  /** Records whether too few coordinators have evidence. A node becomes unknown after a long such silence. */
  noteSilence(tracked: TrackedNode, isSilent: boolean, nowMs: number): void {
    if (!isSilent) tracked.informedAtMs = nowMs;
    // With very many nodes the last evaluation may be long ago, and the silence began later than that.
    else if (!tracked.isSilent)
      tracked.informedAtMs = Math.max(tracked.informedAtMs, nowMs - 2 * STABLE_SWEEP_MS);
    tracked.isSilent = isSilent;
  }

  /** Makes the silence of every node count from now. */
  restartSilence(nowMs: number): void {
    for (const tracked of this.#nodes.values()) {
      tracked.informedAtMs = nowMs;
      tracked.roleCheckedAtMs = nowMs;
      tracked.missingSinceMs = null;
    }
  }

  /** Excludes the time of a stall from the silence of every node. */
  shortenSilence(stalledMs: number): void {
    for (const tracked of this.#nodes.values()) {
      tracked.informedAtMs += stalledMs;
      tracked.roleCheckedAtMs += stalledMs;
    }
  }

  /** On a round time, so that nodes share a sweep, and sweeps share a wake-up with other periodic tasks. */
  #sweepBy(dueMs: number): void {
    this.#nextSweepMs = Math.min(this.#nextSweepMs, Math.ceil(dueMs / SWEEP_MS) * SWEEP_MS);
  }

  /** A report is kept at least as long as it counts as fresh. */
  #retentionMs({ cluster }: NodeRecord): number {
    const checks = this.#context.state.config.value.clusters[cluster]?.checks ?? [];
    return Math.max(REPORT_RETENTION_MS, ...checks.map((check) => freshnessMs(check, ABSTAIN_LEVEL)));
  }

  #forget(key: NodeKey): void {
    this.#reports.forget(key);
    this.#onRemoved(key);
  }
}
