import assert from "node:assert/strict";

import { parseConfigText } from "../../common/config/load.js";
import type { Transition } from "../../common/model/decision.js";
import type { NodeRef, NodeState, OverlayKind } from "../../common/model/node.js";
import type { LogEntry } from "../../coordinator/log/replicated-log.js";
import { availabilityReport } from "../../coordinator/state/availability/report.js";
import type { AvailabilityReport } from "../../coordinator/state/availability/report.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import type { Command } from "../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { StateMachine } from "../../coordinator/state/machine.js";
import type { StateView } from "../../coordinator/state/model.js";

export const SCRIPT_START_MS = Date.UTC(2026, 2, 1);

/** Drives a state machine in virtual time. Times are milliseconds after `SCRIPT_START_MS`; nodes are `cluster/addr`. */
export class ScriptedState {
  readonly machine = new StateMachine();
  readonly state = this.machine.view;
  readonly #onEntry: (entry: LogEntry) => void;
  #nowMs = 0;

  /** @param clusters The value of the `clusters` key. */
  constructor(clusters: string, level = FEATURE_LEVEL, onEntry = (_entry: LogEntry): void => undefined) {
    this.#onEntry = onEntry;
    this.apply({ type: "raiseFeatureLevel", level, version: "test" }).configure(clusters);
  }

  at(nowMs: number): this {
    this.#nowMs = nowMs;
    return this;
  }

  apply(command: Command, by = "test"): this {
    const payload = encodeCommand({ atMs: SCRIPT_START_MS + this.#nowMs, by, command });
    const entry = { index: this.state.index + 1, term: 1, payload };
    const { result } = this.machine.apply(entry);
    assert.ok(result.isAccepted, JSON.stringify(result));
    this.#onEntry(entry);
    return this;
  }

  configure(clusters: string): this {
    const yaml = `clusters: ${clusters}`;
    const config = parseConfigText(yaml, "test.yaml", {}).replicated;
    return this.apply({ type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null });
  }

  /** Commits one decision for all `keys`. */
  decide(keys: string | readonly string[], to: NodeState, details: Partial<Transition> = {}): this {
    const transitions = [keys].flat().map((key): Transition => {
      const { epoch, state: from } = this.state.nodes.get(key) ?? assert.fail(`No node ${key}`);
      return { node: refOf(key), epoch, from, to, cause: "", isConclusive: false, ballots: [], ...details };
    });
    return this.apply({ type: "cut", transitions });
  }

  override(key: string, kind: OverlayKind | null): this {
    const overlay = kind === null ? null : { kind, reason: "", untilMs: null };
    return this.apply({ type: "setOverlay", node: refOf(key), overlay });
  }

  beginFailover(cluster: string, from: string | null, to: string): this {
    return this.apply({ type: "beginFailover", cluster, from, to });
  }

  /** Completes the newest failover. */
  endFailover(pauseMs: number | null = null, run = "r"): this {
    const id = [...this.state.failovers.keys()].at(-1) ?? "";
    return this.apply({ type: "endFailover", id, isDone: true, note: "", pauseMs, run });
  }

  /** Records that there are no data from `fromMs` until now. */
  gapSince(fromMs: number): this {
    return this.apply({ type: "noteGap", term: 1, fromMs: SCRIPT_START_MS + fromMs });
  }
}

/** The availability of a cluster or of a `cluster/addr`, as of the end of the period. */
export function reportOf(
  state: StateView,
  key: string,
  [fromMs, untilMs]: readonly [number, number],
  buckets = 0,
): AvailabilityReport {
  const record = (key.includes("/") ? state.nodeAvailability : state.clusterAvailability).get(key);
  const period = { fromMs: SCRIPT_START_MS + fromMs, untilMs: SCRIPT_START_MS + untilMs };
  return availabilityReport(record, { ...period, nowMs: period.untilMs, buckets, gaps: state.dataGaps });
}

function refOf(key: string): NodeRef {
  const [cluster = "", addr = ""] = key.split("/");
  return { cluster, addr };
}
