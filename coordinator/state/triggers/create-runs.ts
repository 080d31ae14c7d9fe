/** Creates runs (executions of triggers) for events. Deterministic, so every coordinator has the same runs. */
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { FailoverReport } from "../../../common/model/redis/failover.js";
import type { FenceReport } from "../../../common/model/redis/fence.js";
import type { LostAgentsReport } from "../../../common/model/lost-agents.js";
import type { IncidentReport } from "../../../common/model/incident.js";
import type { CertificateReport } from "../../../common/model/node-certificate.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { compareText } from "../../../common/text/compare-text.js";
import { lostAgentReceivers } from "../agents/lost-agents.js";
import { MAX_PENDING_TRIGGER_RUNS } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import { yieldCatchUps } from "./catch-up.js";
import { createHostRuns, hostsOf } from "./host-runs.js";
import type { CommandResult, RunRecord } from "../model.js";
import type { TriggerEventData } from "./model.js";
import {
  earliestStartMs,
  eventAddrsOf,
  mergedEvent,
  newEvent,
  newRun,
  replaceEvent,
  runIds,
} from "./new-run.js";
import { isResolution } from "./subject.js";
import { primaryRecord, soleClaimant } from "../failover/primary.js";
import { clusterConfig, clusterNodes, isActive } from "../state.js";
import type { State } from "../state.js";

/** A change in one log entry that can fire triggers. */
export type Firing =
  | { readonly type: "nodes" | "active"; readonly cluster: string }
  | {
      readonly type: "state" | "primary";
      readonly cluster: string;
      readonly node: NonNullable<TriggerEventData["node"]>;
      readonly failover?: FailoverReport;
    };

/** Creates one run per trigger for `active` and `nodes` together, and one per node for `state` or `primary`. */
export function createRuns(context: ApplyContext, firings: readonly Firing[]): void {
  const newId = runIds(context);
  const clusters = [...new Set(firings.map((firing) => firing.cluster))];
  for (const name of clusters) {
    const cluster = clusterConfig(context.state, name);
    if (cluster === undefined) continue;
    const inCluster = firings.filter((firing) => firing.cluster === name);
    const [first] = inCluster;
    // Computed once and shared: thousands of nodes may have changed, and each run lists all of them.
    const addrs =
      first?.type === "primary"
        ? addrsWithPrimary(context.state, first.node)
        : eventAddrsOf(context.state, name);
    for (const trigger of cluster.triggers) {
      const fired = firingsOf(trigger, inCluster);
      if (fired.length === 0) continue;
      const events = fired.map((firing) => eventData(context, firing, addrs));
      yieldCatchUps(context, trigger.id, events);
      const hosts = hostsOf(context.state, trigger);
      if (hosts !== null) {
        createHostRuns(context, { trigger, hosts, events, newId });
        continue;
      }
      const mergeable = mergeableRuns(context.state, name, trigger.id);
      for (const event of events) {
        const run = mergeable.get(event.node?.addr ?? "");
        if (run === undefined) createRun(context, trigger, event, newId);
        else replaceEvent(context, run, event);
      }
    }
  }
}

type RunTriggerCommand = { readonly type: "runTrigger"; readonly cluster: string; readonly trigger: string };

/** Creates a manual run, or one per host, from the current state. It ignores the throttle. */
export function runTrigger(
  context: ApplyContext,
  { cluster, trigger: id }: RunTriggerCommand,
): CommandResult {
  const { state } = context;
  const trigger = clusterConfig(state, cluster)?.triggers.find((each) => each.id === id);
  if (trigger === undefined) {
    return refused("NOT_FOUND", `Cannot run trigger "${id}": not found in cluster "${cluster}"`);
  }
  const event = eventData(context, manualFiring(state, cluster, trigger), eventAddrsOf(state, cluster));
  const now = { ...trigger, throttleMs: 0 };
  const hosts = hostsOf(state, trigger);
  if (hosts?.length === 0)
    return refused("CONFLICT", `Cannot run trigger "${id}": no agent has the labels in its run_on`);
  yieldCatchUps(context, id, [event]);
  if (hosts === null) createRun(context, now, event, runIds(context));
  else createHostRuns(context, { trigger: now, hosts, events: [event], newId: runIds(context) });
  return ACCEPTED;
}

/** Builds an event of a type that the trigger listens to. For a per-node trigger, it picks one node. */
function manualFiring(state: State, cluster: string, { on }: TriggerConfig): Firing {
  const type = (["active", "nodes"] as const).find((each) => on.includes(each));
  const nodes = [...clusterNodes(state, cluster)].sort((a, b) => compareText(a.addr, b.addr));
  const [node] = nodes;
  if (type !== undefined || node === undefined) return { type: type ?? "active", cluster };
  const isPrimaryTrigger = on.includes("primary");
  const { addr, state: now } =
    (isPrimaryTrigger
      ? (soleClaimant(state, cluster) ?? nodes.find(({ role }) => role === "primary"))
      : null) ?? node;
  return {
    type: isPrimaryTrigger ? "primary" : "state",
    cluster,
    node: { cluster, addr, from: now, to: now, cause: "manual run" },
  };
}

function firingsOf(trigger: TriggerConfig, firings: readonly Firing[]): readonly Firing[] {
  const isOn = (firing: Firing): boolean => trigger.on.includes(firing.type);
  const perNode = firings.filter((firing) => "node" in firing && isOn(firing));
  const active = firings.find((firing) => firing.type === "active" && isOn(firing));
  const nodes = firings.find((firing) => firing.type === "nodes" && isOn(firing));
  const ofCluster = active ?? nodes;
  return ofCluster === undefined ? perNode : [...perNode, ofCluster];
}

/**
 * The runs that take a new event in place of their own once a trigger's queue is full: the newest unstarted run for
 * each node address. The key "" is for cluster-wide events. Empty while the queue is not full.
 */
function mergeableRuns(state: State, cluster: string, trigger: string): ReadonlyMap<string, RunRecord> {
  const waiting = [...state.runs.open.values()].filter(
    (run) =>
      run.receiver === undefined &&
      run.outcome === "pending" &&
      run.attempts === 0 &&
      run.cluster === cluster &&
      run.trigger === trigger,
  );
  if (waiting.length < MAX_PENDING_TRIGGER_RUNS || !allows(state, "boundedRuns")) return new Map();
  return new Map(waiting.map((run) => [run.event.node?.addr ?? "", run]));
}

/**
 * Creates the runs for an incident notification. If a trigger has only `notify` actions, each gets its own run, so that
 * one receiver cannot delay another. An undelivered notification is replaced by the newer one.
 */
export function createIncidentRuns(
  context: ApplyContext,
  cluster: string,
  triggers: readonly TriggerConfig[],
  incident: IncidentReport,
): void {
  const { state, atMs, index } = context;
  if (triggers.length === 0) return;
  const event = { ...newEvent(context, { type: "incident", cluster }), incident };
  const newId = runIds(context);
  for (const each of triggers) {
    yieldCatchUps(context, each.id, [event]);
    const hosts = hostsOf(state, each);
    if (hosts !== null) {
      createHostRuns(context, { trigger: each, hosts, events: [event], newId });
      continue;
    }
    const { id: trigger, actions } = each;
    const isNotifyOnly = actions.every(({ type }) => type === "notify");
    for (const action of isNotifyOnly ? actions.keys() : [undefined]) {
      const queue = pendingRuns(state, { cluster, trigger, action }).filter(
        ({ event: { type } }) => !["failover", "certificate", "fence", "agents"].includes(type),
      );
      const last = queue.at(-1);
      const isSuperseded = isNotifyOnly && last?.event.incident?.id === incident.id;
      const isFull = queue.length >= MAX_PENDING_TRIGGER_RUNS && !endsWithNeededResolution(state, queue);
      if (last !== undefined && (isSuperseded || isFull)) {
        state.runs.set(last.id, { ...last, event, eventIndex: index });
        continue;
      }
      const run = newRun({ id: newId(), trigger }, event, atMs);
      state.runs.set(run.id, action === undefined ? run : { ...run, action });
    }
  }
}

/** Whether the last run resolves an incident that an earlier one reports. Replacing it would leave that alert open. */
function endsWithNeededResolution(state: State, queue: readonly RunRecord[]): boolean {
  const last = queue.at(-1)?.event;
  if (last === undefined || !isResolution(last) || !allows(state, "convergentTriggers")) return false;
  return queue.slice(0, -1).some(({ event }) => event.incident?.id === last.incident?.id);
}

/**
 * Reports a failover through the `notify` actions of incident triggers, because most failovers are over before an
 * incident opens. Other actions expect an incident, and escalations wait for one, so neither runs.
 */
export function createFailoverRuns(context: ApplyContext, failover: FailoverReport): void {
  const { state } = context;
  const { cluster } = failover;
  const addrs = addrsWithPrimary(state, { cluster, addr: primaryRecord(state, cluster)?.to ?? failover.to });
  const event = { ...newEvent(context, { type: "failover", cluster }, addrs), failover };
  createReportRuns(context, event, (waiting) =>
    sameOrLast(waiting, (run) => run.event.failover?.id === failover.id),
  );
}

/** Reports a fence of the primary to the same receivers as failovers. */
export function createFenceRuns(context: ApplyContext, fence: FenceReport): void {
  const event = { ...newEvent(context, { type: "fence", cluster: fence.cluster }), fence };
  createReportRuns(context, event, (waiting) =>
    sameOrLast(waiting, (run) => run.event.fence?.id === fence.id),
  );
}

/** Reports expiring node certificates to the same receivers as failovers. They are no incident: the nodes are healthy. */
export function createCertificateRuns(context: ApplyContext, certificate: CertificateReport): void {
  const { cluster, sinceMs, endsAtMs } = certificate;
  const event = { ...newEvent(context, { type: "certificate", cluster }), certificate };
  createReportRuns(context, event, (waiting) =>
    waiting.find(
      ({ event: { certificate: other } }) => other?.sinceMs === sinceMs && other.endsAtMs === endsAtMs,
    ),
  );
}

/** Reports lost agents, or their return, once to each receiver. */
export function createLostAgentRuns(context: ApplyContext, agents: LostAgentsReport): void {
  const { state, atMs, index } = context;
  const newId = runIds(context);
  for (const { cluster, trigger, action } of lostAgentReceivers(state)) {
    const event = { ...newEvent(context, { type: "agents", cluster }), agents };
    const outdated = pendingRuns(state, { cluster, trigger, action }).findLast(
      (run) => run.event.agents?.reportedMs === agents.reportedMs,
    );
    const run = outdated ?? { ...newRun({ id: newId(), trigger }, event, atMs), action };
    state.runs.set(run.id, { ...run, event, eventIndex: index });
  }
}

/** Creates one run per `notify` action. `outdatedOf` picks the pending run, if any, whose event is replaced instead. */
function createReportRuns(
  context: ApplyContext,
  event: TriggerEventData,
  outdatedOf: (waiting: readonly RunRecord[]) => RunRecord | undefined,
): void {
  const { state, atMs, index } = context;
  const { cluster } = event;
  const newId = runIds(context);
  for (const { id: trigger, on, escalateAfterMs, actions } of clusterConfig(state, cluster)?.triggers ?? []) {
    if (!on.includes("incident") || escalateAfterMs !== undefined) continue;
    for (const [action, { type }] of actions.entries()) {
      if (type !== "notify") continue;
      // Only reports of the same type are replaced: a replaced end of an incident would leave its alert open.
      const waiting = pendingRuns(state, { cluster, trigger, action }).filter(
        (run) => run.event.type === event.type,
      );
      const run = outdatedOf(waiting) ?? { ...newRun({ id: newId(), trigger }, event, atMs), action };
      state.runs.set(run.id, { ...run, event, eventIndex: index });
    }
  }
}

/** The pending run about the same subject, or the last one of a full queue. */
function sameOrLast(waiting: readonly RunRecord[], isSame: (run: RunRecord) => boolean) {
  return waiting.find(isSame) ?? (waiting.length >= MAX_PENDING_TRIGGER_RUNS ? waiting.at(-1) : undefined);
}

function pendingRuns(
  state: State,
  lane: { readonly cluster: string; readonly trigger: string; readonly action: number | undefined },
): readonly RunRecord[] {
  return [...state.runs.values()].filter(
    ({ outcome, cluster, trigger, action, receiver }) =>
      outcome === "pending" &&
      receiver === undefined &&
      cluster === lane.cluster &&
      trigger === lane.trigger &&
      action === lane.action,
  );
}

/** Creates a run on the leader. With a throttle, the event is merged into the previous run if that has not started. */
function createRun(
  context: ApplyContext,
  trigger: TriggerConfig,
  event: TriggerEventData,
  newId: () => string,
): void {
  const { state, atMs, index } = context;
  const { cluster } = event;
  const earlier = trigger.throttleMs > 0 ? state.runs.ofCluster(cluster) : [];
  const previous = earlier.findLast((run) => run.trigger === trigger.id && run.receiver === undefined);
  if (previous?.outcome === "pending" && previous.attempts === 0) {
    state.runs.set(previous.id, {
      ...previous,
      event: mergedEvent(state, previous, event),
      eventIndex: index,
    });
    return;
  }
  const notBeforeMs = earliestStartMs(previous, trigger.throttleMs, atMs);
  const run = newRun({ id: newId(), trigger: trigger.id }, event, notBeforeMs);
  state.runs.set(run.id, run);
}

function eventData(
  { index, atMs }: ApplyContext,
  firing: Firing,
  addrs: ReturnType<typeof eventAddrsOf>,
): TriggerEventData {
  const node = "node" in firing ? firing.node : null;
  const details = "failover" in firing ? { failover: firing.failover } : {};
  return { type: firing.type, cluster: firing.cluster, index, atMs, ...addrs, node, ...details };
}

/** The address lists with a new primary in rotation. The stored rotation lags until checks confirm the promotion. */
function addrsWithPrimary(state: State, primary: NodeRef): ReturnType<typeof eventAddrsOf> {
  const addrs = eventAddrsOf(state, primary.cluster);
  const promoted = state.nodes.get(nodeKey(primary));
  const isRotationStale =
    promoted?.rotation.rule === "standby" && (promoted.role !== "primary" || promoted.standby === "");
  if (!isRotationStale || !allows(state, "primaryAddrs")) return addrs;
  const others = clusterNodes(state, primary.cluster).filter(
    (each) => isActive(each) && each.role !== "primary",
  );
  return { ...addrs, activeAddrs: [promoted, ...others].map(({ addr }) => addr).sort() };
}
