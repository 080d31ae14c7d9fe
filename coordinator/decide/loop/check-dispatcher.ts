/** Assigns the nodes that this coordinator checks itself, and sends probe requests to its schedule and to agents. */
import type { Schedule } from "../../../agent/checks/schedule.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Replica } from "../../replica/replica.js";
import { scanPauseMs } from "../../fleet/fleet.js";
import type { Fleet } from "../../fleet/fleet.js";
import { chooseObservers } from "../../fleet/observers.js";
import type { PlannedProbe } from "../decider.js";
import { isCheckedByCoordinator } from "../node-evaluator.js";
import { scheduledNode } from "../probe-planner.js";
import type { AgentAbsences } from "./agent-absences.js";

type CheckDispatcherOptions = {
  readonly replica: Replica;
  readonly fleet: Fleet;
  readonly schedule: Pick<Schedule, "assign" | "probe">;
  readonly absences: AgentAbsences;
  /** Requests a call of `assign` by this monotonic time. */
  readonly wakeAt: (atMs: number) => void;
};

/** The duration of the probe after a change to a service, so that its checks notice the change quickly. */
const RECHECK_MS = 500;

export class CheckDispatcher {
  readonly #options: CheckDispatcherOptions;
  #isAssignmentDue = true;
  #nextAssignmentMs = -Infinity;

  constructor(options: CheckDispatcherOptions) {
    this.#options = options;
  }

  /** Call when the state has changed, or an agent has connected or disconnected. */
  invalidate(): void {
    this.#isAssignmentDue = true;
  }

  /** Updates the nodes of this coordinator's schedule, if they may have changed. */
  assign(nowMs: number): void {
    const { replica, schedule, fleet, absences, wakeAt } = this.#options;
    if (!this.#isAssignmentDue) return;
    if (nowMs < this.#nextAssignmentMs) return wakeAt(this.#nextAssignmentMs);
    const { nodes, agents, config } = replica.state;
    this.#nextAssignmentMs = nowMs + scanPauseMs(nodes.size + agents.size);
    const areConnecting = nowMs < absences.allExpectedAtMs;
    this.#isAssignmentDue = areConnecting;
    const sessions = fleet.sessions().filter((session) => session.isConnected);
    const connected = new Set(sessions.map((session) => session.id));
    const isAvailable = (id: string): boolean =>
      connected.has(id) ||
      (areConnecting && agents.get(id)?.state === "connected" && !absences.lostAtMs.has(id));
    const assigned = [...nodes.values()].flatMap((record) => {
      const cluster = config.value.clusters[record.cluster];
      if (cluster === undefined || cluster.checks.length === 0) return [];
      const agent = fleet.localAgentOf(record);
      if (!isCheckedByCoordinator(record, agent !== null && isAvailable(agent)) || !fleet.canReach(record))
        return [];
      const zone = agent === null ? "" : (agents.get(agent)?.zone ?? "");
      // With the zone, the schedule does not mistake the loss of a whole zone for a fault of this observer.
      return [{ ...scheduledNode(record, cluster, config.value), ...(zone === "" ? {} : { zone }) }];
    });
    schedule.assign(assigned);
  }

  /** Probes a node from this coordinator and from agents on other hosts. */
  probe({ node, durationMs }: PlannedProbe): void {
    const { schedule, fleet } = this.#options;
    if (fleet.canReach(node.node)) schedule.probe(node, durationMs);
    for (const agent of chooseObservers(node.node, fleet.remoteObserversOf(node.node)))
      fleet.probe(agent, node, durationMs);
  }

  /** Probes a node briefly from its local agent and from this coordinator. */
  recheck(node: NodeRef): void {
    const { replica, schedule, fleet } = this.#options;
    const record = replica.state.nodes.get(nodeKey(node));
    const cluster = replica.state.config.value.clusters[node.cluster];
    if (record === undefined || cluster === undefined) return;
    const scheduled = scheduledNode(record, cluster, replica.state.config.value);
    const agent = fleet.localAgentOf(record);
    if (agent !== null) fleet.probe(agent, scheduled, RECHECK_MS);
    if (fleet.canReach(record)) schedule.probe(scheduled, RECHECK_MS);
  }
}
