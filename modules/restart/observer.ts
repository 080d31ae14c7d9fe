/** What the leader observes about one rolling restart. None of it is committed: a new leader observes it again. */
import type { Clock } from "../../common/async/clock.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { compareStarts } from "../../common/triggers/order.js";
import type { RunEnd } from "../../common/triggers/order.js";
import type { DrainStatus } from "../../common/model/restart.js";
import type { AgentSession, Fleet } from "../../coordinator/fleet/fleet.js";
import type { Replica } from "../../coordinator/replica/replica.js";
import type { NodeRecord } from "../../coordinator/state/model.js";
import type { RestartNode, RestartRecord } from "../../coordinator/state/restarts/model.js";
import { isBeingRestarted, restartedNode } from "../../coordinator/state/restarts/rules.js";
import { clusterConfig } from "../../coordinator/state/state.js";
import { restartRunStart } from "./order.js";
import { restartAgentProblem } from "./preflight.js";
import type { NodeObservation, RestartView } from "./view.js";

export type RestartObserverOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly fleet: Pick<Fleet, "sessions" | "localAgentOf">;
  readonly drainOf: (node: NodeRecord) => DrainStatus;
  readonly clock: Pick<Clock, "monotonicMs">;
};

/** One phase of one node. Times are monotonic. */
type PhaseWatch = {
  readonly sinceMs: number;
  agentSeenMs: number;
  /** When all proxies first confirmed the drain, and when they last did. */
  firstConfirmedMs: number | null;
  lastConfirmedMs: number;
  outcome: NodeObservation["outcome"];
  /** Consecutive passes that began after `sinceMs`. Key: `passKey()`. */
  readonly passes: Map<string, number>;
};

export class RestartObserver {
  readonly #options: RestartObserverOptions;
  /** Key: the `index` of a node in progress. A step changes one node, so it is unique. */
  readonly #watches = new Map<number, PhaseWatch>();
  readonly #recovering = new WeakMap<RestartRecord, ReadonlyMap<string, RestartNode>>();
  #progress = { key: "", sinceMs: 0 };

  constructor(options: RestartObserverOptions) {
    this.#options = options;
  }

  onRunEnded(restart: RestartRecord, agentId: string, { start, outcome }: RunEnd): void {
    for (const entry of restart.nodes) {
      if (entry.phase !== "restarting" || entry.agent !== agentId) continue;
      const expected = restartRunStart(restart, entry);
      if (start.trigger !== expected.trigger || compareStarts(start, expected) !== 0) continue;
      const error = outcome.isSuccess ? "" : outcome.error || "the command failed";
      this.#watchOf(entry).outcome = { error, outputTail: outcome.outputTail };
    }
  }

  onReports(restart: RestartRecord, agentId: string, reports: readonly ObservationReport[]): void {
    for (const { node: ref, check, observation, takenAtMs, isDoubt, consecutive } of reports) {
      if (ref.cluster !== restart.cluster || isDoubt) continue;
      const entry = this.#recoveringOf(restart).get(ref.addr);
      if (entry?.agent !== agentId) continue;
      const node = restartedNode(this.#options.replica.state, restart, entry);
      const { passes, sinceMs } = this.#watchOf(entry);
      if (node === undefined || takenAtMs - observation.latencyMs <= sinceMs) continue;
      const key = passKey(node, check);
      const count = (passes.get(key) ?? 0) + 1;
      // A check that the agent cannot run never affects the node's state either.
      if (observation.outcome === "inconclusive") passes.set(key, count);
      // `consecutive` reveals a failure whose own report was not delivered.
      else passes.set(key, observation.outcome === "passed" ? Math.min(consecutive, count) : 0);
    }
  }

  view(restart: RestartRecord): Pick<RestartView, "state" | "restart" | "idleMs" | "observe"> {
    const { replica, fleet, clock } = this.#options;
    const inProgress = new Set(restart.nodes.filter(isBeingRestarted).map(({ index }) => index));
    for (const index of this.#watches.keys()) if (!inProgress.has(index)) this.#watches.delete(index);
    const key = `${restart.status} ${restart.nodes.reduce((newest, { index }) => Math.max(newest, index), 0)}`;
    if (key !== this.#progress.key) this.#progress = { key, sinceMs: clock.monotonicMs() };
    const sessions = new Map(fleet.sessions().map((session) => [session.id, session]));
    return {
      state: replica.state,
      restart,
      idleMs: clock.monotonicMs() - this.#progress.sinceMs,
      observe: (entry) => this.#observe(restart, entry, sessions),
    };
  }

  #observe(
    restart: RestartRecord,
    entry: RestartNode,
    sessions: ReadonlyMap<string, AgentSession>,
  ): NodeObservation {
    const { replica, fleet, drainOf, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const watch = this.#watchOf(entry);
    const node = restartedNode(replica.state, restart, entry);
    const agent = entry.phase === "pending" && node !== undefined ? localAgentId(fleet, node) : entry.agent;
    const session = sessions.get(agent);
    if (session?.isConnected === true) watch.agentSeenMs = nowMs;
    const checks = clusterConfig(replica.state, restart.cluster)?.checks ?? [];
    return {
      elapsedMs: nowMs - watch.sinceMs,
      agent,
      agentProblem: restartAgentProblem(agent, session, restart),
      agentAbsentMs: nowMs - watch.agentSeenMs,
      drain:
        entry.phase === "draining" && node !== undefined ? observeDrain(drainOf(node), watch, nowMs) : null,
      outcome: watch.outcome,
      hasFreshPasses:
        node !== undefined &&
        checks.every(({ id, rise }) => (watch.passes.get(passKey(node, id)) ?? 0) >= rise),
    };
  }

  /** By address. Cached, because every report of every node in the cluster looks here. */
  #recoveringOf(restart: RestartRecord): ReadonlyMap<string, RestartNode> {
    const entries =
      this.#recovering.get(restart) ??
      new Map(restart.nodes.filter(({ phase }) => phase === "recovering").map((each) => [each.addr, each]));
    this.#recovering.set(restart, entries);
    return entries;
  }

  #watchOf({ index }: RestartNode): PhaseWatch {
    const nowMs = this.#options.clock.monotonicMs();
    const watch = this.#watches.get(index) ?? {
      sinceMs: nowMs,
      agentSeenMs: nowMs,
      firstConfirmedMs: null,
      lastConfirmedMs: nowMs,
      outcome: null,
      passes: new Map(),
    };
    this.#watches.set(index, watch);
    return watch;
  }
}

function observeDrain(
  { countedAtMs, ...status }: DrainStatus,
  watch: PhaseWatch,
  nowMs: number,
): NodeObservation["drain"] {
  if (status.unconfirmed.length === 0) {
    watch.firstConfirmedMs ??= nowMs;
    watch.lastConfirmedMs = nowMs;
  } else if (!status.isSettled) {
    // Later, a proxy is unconfirmed during every unrelated update, which must not extend the drain.
    watch.firstConfirmedMs = null;
  }
  if (status.isCached === true) watch.firstConfirmedMs = null;
  const confirmedAtMs = watch.firstConfirmedMs ?? nowMs;
  return {
    ...status,
    isCounted: countedAtMs >= confirmedAtMs,
    confirmedMs: nowMs - confirmedAtMs,
    unconfirmedMs: nowMs - watch.lastConfirmedMs,
  };
}

/** The ID of the agent on the node's host. Empty if there is none. */
export function localAgentId(fleet: Pick<Fleet, "localAgentOf">, node: NodeRecord): string {
  return node.declaredBy ?? fleet.localAgentOf(node) ?? "";
}

/** Passes of a node that has since been replaced do not count. */
function passKey({ epoch }: NodeRecord, check: string): string {
  return `${epoch} ${check}`;
}
