/** This coordinator's latest report per node, observer and check. All times are its monotonic milliseconds. */
import { GroupedMap } from "../state/grouped-map.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { Facts, ObservationReport } from "../../common/model/observation.js";
import { differsOnlyInFigures, isErrorResponse } from "../../common/model/observation.js";

/** The state of an observer: an agent or this coordinator. */
export type ObserverState = {
  readonly bootId: string;
  readonly isConnected: boolean;
  /** When it last connected or disconnected. */
  readonly sinceMs: number;
  /** 0 (not overloaded) to 8. From `ABSTAIN_LEVEL` on, the observer's timeouts do not count. */
  readonly overloadLevel: number;
};

/** One observer's latest report on one check, with a summary of the earlier ones. */
export type CheckHistory = {
  readonly report: ObservationReport;
  /** False from a restart of the observer until its next report. */
  readonly isVerified: boolean;
  /** When the current streak of responses or failures began. */
  readonly sinceMs: number;
  /** Consecutive reports with the same outcome. `report.consecutive` counts passed and degraded together. */
  readonly sameOutcome: number;
  /** When the current streak of refused connections began, if there is one. */
  readonly refusedSinceMs: number | null;
  /** When the current streak of busy results began, if there is one. */
  readonly busySinceMs: number | null;
  /** The latest node metadata, such as its role. A report without `facts` leaves it unchanged. */
  readonly facts: Facts;
  /** The run ID in `facts`, which identifies the process, and when this observer first saw it. */
  readonly process?: { readonly runId: string; readonly sinceMs: number } | undefined;
  /** When the process was reported to have exited. Null again once the node responds. */
  readonly exitedAtMs: number | null;
};

/** Out-of-order reports are dropped, with this tolerance: a report's time is inexact by its network delay. */
const NETWORK_DELAY_MS = 50;

const UNKNOWN_OBSERVER: ObserverState = {
  bootId: "",
  isConnected: false,
  sinceMs: Number.NEGATIVE_INFINITY,
  overloadLevel: 0,
};

type ByObserver = Map<string, Map<string, CheckHistory>>;

export class ReportStore {
  readonly #observers = new Map<string, ObserverState>();
  readonly #nodes = new Map<NodeKey, ByObserver>();
  /** The same entries, indexed by observer and then node. */
  readonly #byObserver = new GroupedMap<NodeKey, Map<string, CheckHistory>>();
  readonly #overdueAtMs = new Map<NodeKey, number>();

  /** Stores a report. Returns false and ignores it if it is older than the stored one. */
  receive(observer: string, report: ObservationReport): boolean {
    const key = nodeKey(report.node);
    if (report.isDoubt) {
      this.#overdueAtMs.set(key, report.takenAtMs);
      return true;
    }
    const byObserver = getOrAdd(this.#nodes, key, () => new Map<string, Map<string, CheckHistory>>());
    const byCheck = getOrAdd(byObserver, observer, () => new Map<string, CheckHistory>());
    const before = byCheck.get(report.check);
    if (before === undefined) this.#byObserver.set(observer, key, byCheck);
    const isOld = before !== undefined && report.takenAtMs < before.report.takenAtMs - NETWORK_DELAY_MS;
    if (isOld) return false;
    byCheck.set(report.check, updateHistory(before, report));
    return true;
  }

  /** Whether a report only continues the stored passes, with at most new figures. Ask before `receive`. */
  isRoutine(observer: string, key: NodeKey, report: ObservationReport): boolean {
    const before = this.#nodes.get(key)?.get(observer)?.get(report.check);
    if (before?.isVerified !== true || report.isDoubt || report.consecutive <= before.report.consecutive)
      return false;
    const [old, current] = [before.report.observation, report.observation];
    return (
      old.outcome === "passed" &&
      current.outcome === "passed" &&
      differsOnlyInFigures(old.facts, current.facts)
    );
  }

  /** A new boot ID means that the observer restarted, which makes its earlier reports unverified. */
  onConnected(observer: string, bootId: string, nowMs: number): void {
    const before = this.observer(observer);
    const isRestarted = before.bootId !== "" && before.bootId !== bootId;
    if (before.isConnected && !isRestarted) return;
    const overloadLevel = isRestarted ? 0 : before.overloadLevel;
    this.#observers.set(observer, { bootId, isConnected: true, sinceMs: nowMs, overloadLevel });
    if (isRestarted) this.#markUnverified(observer);
  }

  onDisconnected(observer: string, nowMs: number): void {
    const before = this.observer(observer);
    this.#observers.set(observer, { ...before, isConnected: false, sinceMs: nowMs });
  }

  /** Stores an observer's overload level. Returns whether it changed, which can change verdicts. */
  setOverload(observer: string, level: number): boolean {
    const before = this.observer(observer);
    if (before.overloadLevel === level) return false;
    this.#observers.set(observer, { ...before, overloadLevel: level });
    return true;
  }

  observer(id: string): ObserverState {
    return this.#observers.get(id) ?? UNKNOWN_OBSERVER;
  }

  /** A node's entries, by observer and check. */
  of(key: NodeKey): ReadonlyMap<string, ReadonlyMap<string, CheckHistory>> {
    return this.#nodes.get(key) ?? NO_REPORTS;
  }

  /** When an observer last sent an early warning of an overdue response, or -Infinity. */
  overdueAtMs(key: NodeKey): number {
    return this.#overdueAtMs.get(key) ?? Number.NEGATIVE_INFINITY;
  }

  nodesOf(observer: string): readonly NodeKey[] {
    return [...this.#byObserver.of(observer).keys()];
  }

  /** Call when a node is removed, or is added again with a new epoch. */
  forget(key: NodeKey): void {
    for (const observer of this.of(key).keys()) this.#drop(observer, key);
    this.#nodes.delete(key);
    this.#overdueAtMs.delete(key);
  }

  /** Drops a node's reports that are older than `beforeMs`, but always keeps the newest one. */
  forgetBefore(key: NodeKey, beforeMs: number): void {
    const byObserver = this.#nodes.get(key);
    if (byObserver === undefined) return;
    let lastMs = Number.NEGATIVE_INFINITY;
    for (const byCheck of byObserver.values())
      for (const { report } of byCheck.values()) lastMs = Math.max(lastMs, report.takenAtMs);
    const limitMs = Math.min(beforeMs, lastMs);
    for (const [observer, byCheck] of byObserver) {
      for (const [check, { report }] of byCheck) if (report.takenAtMs < limitMs) byCheck.delete(check);
      if (byCheck.size === 0) this.#drop(observer, key);
    }
  }

  forgetObserver(observer: string): void {
    this.#observers.delete(observer);
    for (const key of this.nodesOf(observer)) this.#drop(observer, key);
  }

  #drop(observer: string, key: NodeKey): void {
    this.#nodes.get(key)?.delete(observer);
    this.#byObserver.delete(observer, key);
  }

  #markUnverified(observer: string): void {
    for (const byCheck of this.#byObserver.of(observer).values()) {
      for (const [check, history] of byCheck) byCheck.set(check, { ...history, isVerified: false });
    }
  }
}

const NO_REPORTS: ReadonlyMap<string, ReadonlyMap<string, CheckHistory>> = new Map();

export function hasResponded(report: ObservationReport): boolean {
  return report.observation.outcome === "passed" || report.observation.outcome === "degraded";
}

function updateHistory(before: CheckHistory | undefined, report: ObservationReport): CheckHistory {
  const known = before?.isVerified === true ? before : undefined;
  const isSameStreak =
    known !== undefined &&
    hasResponded(known.report) === hasResponded(report) &&
    report.consecutive > known.report.consecutive;
  const isSameOutcome = known?.report.observation.outcome === report.observation.outcome;
  const hasOutcomeChanged = known !== undefined && !isSameOutcome;
  return {
    report,
    isVerified: true,
    sinceMs: isSameStreak ? known.sinceMs : report.takenAtMs,
    sameOutcome: hasOutcomeChanged
      ? 1
      : isSameStreak
        ? known.sameOutcome + report.consecutive - known.report.consecutive
        : report.consecutive,
    refusedSinceMs: report.refusals === 0 ? null : (known?.refusedSinceMs ?? report.takenAtMs),
    busySinceMs: busyStartMs(isSameStreak ? known : undefined, report),
    facts: report.observation.facts ?? known?.facts ?? {},
    process: processOf(known, report),
    exitedAtMs: exitTimeMs(known, report),
  };
}

function processOf(
  known: CheckHistory | undefined,
  { observation: { facts }, takenAtMs }: ObservationReport,
): CheckHistory["process"] {
  const runId = facts?.["run_id"];
  if (facts === undefined || runId === known?.process?.runId) return known?.process;
  return runId === undefined ? undefined : { runId, sinceMs: takenAtMs };
}

function busyStartMs(
  known: CheckHistory | undefined,
  { observation, takenAtMs }: ObservationReport,
): number | null {
  if (observation.outcome !== "degraded" || observation.reason !== "busy") return null;
  return known?.busySinceMs ?? takenAtMs - observation.latencyMs;
}

/** When the process exited. An exit is reported once, and remains valid until the node responds. */
function exitTimeMs(known: CheckHistory | undefined, report: ObservationReport): number | null {
  if (hasResponded(report) || isErrorResponse(report.observation)) return null;
  return known?.exitedAtMs ?? (report.hasProcessExited ? report.takenAtMs : null);
}

function getOrAdd<Key, Value>(map: Map<Key, Value>, key: Key, make: () => Value): Value {
  const known = map.get(key);
  if (known !== undefined) return known;
  const made = make();
  map.set(key, made);
  return made;
}
