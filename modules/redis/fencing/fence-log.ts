/**
 * The recent fences of this host's Redis primaries. Most happen while no coordinator is reachable, so the log is stored,
 * and each entry is sent until the leader confirms it. Times are monotonic in memory, and wall time in `StoredFence`.
 */
import { randomUUID } from "node:crypto";
import type { Clock } from "../../../common/async/clock.js";
import { MAX_LOGGED_FENCES } from "../../../common/model/redis/fence.js";
import type {
  FenceCause,
  FenceOutcome,
  FenceReceipt,
  LoggedFence,
} from "../../../common/model/redis/fence.js";
import type { GuardedNode } from "../../../common/model/redis/lease.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import type { FenceChange } from "./fencer-runner.js";
import type { StoredFence } from "../../../agent/state-store.js";

type Entry = { -readonly [Key in keyof StoredFence]: StoredFence[Key] };

type FenceLogOptions = {
  readonly clock: Pick<Clock, "monotonicMs" | "wallMs">;
  /** Called when `stored` should be saved. */
  readonly save: () => void;
  /** Called when a fence has begun or ended. */
  readonly onChange: () => void;
};

/** If a fence ends while its agent is dead, up to this much of its known duration is lost. */
const SAVE_EVERY_MS = 5_000;
/** A server that rejects a command this soon has rejected the fence itself, and still accepts writes. */
const REJECTION_MS = 1_000;

export class FenceLog {
  readonly #options: FenceLogOptions;
  /** Oldest first. */
  readonly #entries: Entry[];
  /** Fences of an earlier process that this one has not seen in effect. They may have ended at any time since. */
  readonly #unverified: Set<Entry>;
  /** The servers that were last seen as writable primaries. */
  readonly #primaries = new Set<NodeKey>();
  #savedMs: number;
  #observedCount = 0;

  constructor(stored: readonly StoredFence[], options: FenceLogOptions) {
    const [nowMs, wallMs] = [options.clock.monotonicMs(), options.clock.wallMs()];
    this.#options = options;
    this.#savedMs = nowMs;
    // The wall clock may have been set back since the save.
    const ageAtMs = Math.max(wallMs, ...stored.map(({ sinceMs, durationMs }) => sinceMs + durationMs));
    this.#entries = stored.map((fence) => ({ ...fence, sinceMs: nowMs - (ageAtMs - fence.sinceMs) }));
    this.#unverified = new Set(this.#open());
  }

  get stored(): readonly StoredFence[] {
    const offsetMs = this.#options.clock.wallMs() - this.#options.clock.monotonicMs();
    return this.#entries.map((entry) => ({
      ...entry,
      sinceMs: Math.round(entry.sinceMs + offsetMs),
      durationMs: Math.round(entry.durationMs),
    }));
  }

  get unreported(): readonly LoggedFence[] {
    return this.#entries.flatMap(({ isReported, ...fence }) => (isReported ? [] : fence));
  }

  get fencedNodes(): readonly NodeRef[] {
    return this.#open().flatMap(({ node, isObserved }) => (isObserved === true ? [] : node));
  }

  onFenceChange(node: NodeRef, change: FenceChange, isObserved = false): void {
    const key = nodeKey(node);
    const open = this.#open().find((entry) => nodeKey(entry.node) === key);
    if (change.kind === "released" && change.role === "primary") this.#primaries.add(key);
    else this.#primaries.delete(key);
    if (change.kind === "fenced" && open === undefined) this.#begin(node, change.reason, isObserved);
    if (change.kind === "released" && open !== undefined) this.#end(open, change.role);
  }

  /** Compares the log with the current state of all servers that the agent manages. */
  observe(reports: readonly Pick<GuardedNode, "node" | "state" | "liveness" | "isObserved">[]): void {
    const isQuiet = !reports.some(({ state }) => state === "fenced") && this.#open().length === 0;
    if (isQuiet && reports.length === this.#observedCount) return;
    this.#observedCount = reports.length;
    const byNode = new Map(reports.map((report) => [nodeKey(report.node), report]));
    for (const key of this.#primaries) if (!byNode.has(key)) this.#primaries.delete(key);
    for (const { node, state, liveness, isObserved = false } of reports)
      if (state === "fenced" && liveness?.activity === "responsive" && this.#primaries.delete(nodeKey(node)))
        this.#begin(node, "external", isObserved);
    const nowMs = this.#options.clock.monotonicMs();
    for (const entry of this.#open()) {
      const report = byNode.get(nodeKey(entry.node));
      const state = report?.isObserved === entry.isObserved ? report?.state : undefined;
      if (state === undefined) this.#end(entry, "unknown");
      if (state === "unable") this.#end(entry, entry.durationMs < REJECTION_MS ? "primary" : "unknown");
      if (state !== "fenced") continue;
      this.#unverified.delete(entry);
      entry.durationMs = nowMs - entry.sinceMs;
      if (nowMs - this.#savedMs >= SAVE_EVERY_MS) this.#save();
    }
  }

  onRecorded(recorded: FenceReceipt["recorded"]): void {
    const outcomes = new Map(recorded.map(({ id, outcome }) => [id, outcome]));
    const confirmed = this.#entries.filter(
      ({ id, outcome, isReported }) => !isReported && outcomes.get(id) === outcome,
    );
    for (const entry of confirmed) entry.isReported = true;
    if (confirmed.length > 0) this.#save();
  }

  #open(): readonly Entry[] {
    return this.#entries.filter(({ outcome }) => outcome === "fenced");
  }

  #begin({ cluster, addr }: NodeRef, reason: FenceCause, isObserved: boolean): void {
    const entries = this.#entries;
    if (entries.length >= MAX_LOGGED_FENCES) {
      const ended = entries.filter(({ outcome }) => outcome !== "fenced");
      const evicted = ended.find(({ isReported }) => isReported) ?? ended[0];
      entries.splice(evicted === undefined ? 0 : entries.indexOf(evicted), 1);
    }
    const sinceMs = this.#options.clock.monotonicMs();
    const node = { cluster, addr };
    entries.push({
      id: randomUUID(),
      node,
      reason,
      sinceMs,
      durationMs: 0,
      outcome: "fenced",
      isReported: false,
      ...(isObserved ? { isObserved } : {}),
    });
    this.#save();
    this.#options.onChange();
  }

  #end(entry: Entry, outcome: FenceOutcome): void {
    if (!this.#unverified.delete(entry)) entry.durationMs = this.#options.clock.monotonicMs() - entry.sinceMs;
    entry.outcome = outcome;
    entry.isReported = false;
    this.#save();
    this.#options.onChange();
  }

  #save(): void {
    this.#savedMs = this.#options.clock.monotonicMs();
    this.#options.save();
  }
}
