import assert from "node:assert/strict";

import type { ReplicationSummary } from "../../modules/redis/failover/reports/replication-summary.js";
import { planRestart } from "../../modules/restart/plan.js";
import { prepareRestart } from "../../modules/restart/preflight.js";
import type { PreflightView, PreparedRestart } from "../../modules/restart/preflight.js";
import type { NodeObservation, RestartAction } from "../../modules/restart/view.js";
import type { NodeRecord } from "../../coordinator/state/model.js";
import type { RestartRecord, RestartSettings } from "../../coordinator/state/restarts/model.js";
import { ScriptedState } from "./scripted-state.js";

export const RESTART_TIMEOUT_MS = 60_000;
export const DRAINED = {
  unconfirmed: [],
  isSettled: true,
  connections: 0,
  isCounted: true,
  confirmedMs: 0,
  unconfirmedMs: 0,
};
export const SUCCEEDED = { error: "", outputTail: "" };
/** Observations with which every node passes through all its phases. */
export const ALL_WELL = { drain: DRAINED, outcome: SUCCEEDED, hasFreshPasses: true };
export const RESTART_AGENT = { isConnected: true, version: "1.0.0", commands: ["deploy"] };

type Observed = Partial<NodeObservation> & { readonly idleMs?: number; readonly switchoverProblem?: string };

/** Runs the plan of a rolling restart against the real state machine. The cluster is "web", with nodes such as "a:1". */
export class ScriptedRestart extends ScriptedState {
  replication: ReplicationSummary | null = null;

  /** @param keys The cluster's keys besides its checks. All its nodes start healthy. */
  constructor(keys = "type: http, nodes: [a:1, b:1, c:1]") {
    super(`{web: {${keys}, health_checks: [{type: tcp}]}}`);
    if (this.state.nodes.size > 0) this.decide([...this.state.nodes.keys()], "healthy");
  }

  get restart(): RestartRecord {
    return [...this.state.restarts.values()].at(-1) ?? assert.fail("No restart");
  }

  /** The status and the phases, such as "running: done draining pending". */
  get progress(): string {
    return `${this.restart.status}: ${this.restart.nodes.map(({ phase }) => phase).join(" ")}`;
  }

  node(addr: string): NodeRecord {
    return this.state.nodes.get(`web/${addr}`) ?? assert.fail(`No node ${addr}`);
  }

  prepare(settings: Partial<RestartSettings> = {}, view: Partial<PreflightView> = {}): PreparedRestart {
    const { state, replication } = this;
    const timeouts = { healthTimeoutMs: RESTART_TIMEOUT_MS, drainTimeoutMs: 30_000 };
    return prepareRestart(
      { state, replication, agentOf: () => "a1", sessions: new Map([["a1", RESTART_AGENT]]), ...view },
      { cluster: "web", command: "deploy", parallel: 1, reason: "", ...timeouts, ...settings },
    );
  }

  start(settings: Partial<RestartSettings> = {}): this {
    return this.apply(this.prepare(settings).command);
  }

  control(action: "pause" | "resume" | "cancel"): this {
    return this.apply({ type: "controlRestart", cluster: "web", action });
  }

  /** Commits steps until the plan has none. Every node is observed as `observed`. Returns the last action. */
  advance(observed: Observed = {}): RestartAction | null {
    const { idleMs = 0, switchoverProblem = null, ...ofNodes } = observed;
    const observation: NodeObservation = {
      elapsedMs: 0,
      agent: "a1",
      agentProblem: null,
      agentAbsentMs: 0,
      drain: { ...DRAINED, isSettled: false },
      outcome: null,
      hasFreshPasses: false,
      ...ofNodes,
    };
    for (let steps = 0; this.restart.endedAtMs === null; steps++) {
      assert.ok(steps < 100, "The plan does not settle");
      const { state, restart, replication } = this;
      const action = planRestart({
        state,
        restart,
        replication,
        idleMs,
        switchoverProblem,
        observe: () => observation,
      });
      if (action.kind !== "step") return action;
      const { at, step } = action;
      this.apply({ type: "stepRestart", id: restart.id, at, ifIndex: restart.nodes[at]?.index ?? 0, step });
    }
    return null;
  }

  /** Advances, and returns `progress`. */
  after(observed: Observed = {}): string {
    this.advance(observed);
    return this.progress;
  }
}
