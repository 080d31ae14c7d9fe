import type { AgentCommand } from "../../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { ApplyContext } from "../context.js";
import { allows, currentMembers } from "../features.js";
import type { AgentRecord, RunHost, RunRecord, StateView } from "../model.js";
import type { TriggerEventData } from "./model.js";
import { earliestStartMs, mergedEvent, newEvent, newRun, replaceEvent, runIds } from "./new-run.js";
import { runHostName, newestRuns, slotOf } from "./run-records.js";
import { failRun } from "./runs.js";
import { isResolution } from "./subject.js";
import { clusterConfig, clusterNodes, isAssessed } from "../state.js";

/*
 * Triggers with `run_on`, which run on many hosts. Each host gets its own run of an event. A host's pending runs about
 * the same subject are merged, so a host that was offline gets only the latest state.
 */

/** The hosts that a trigger runs on. Null if it runs once, on the leader. */
export function hostsOf(state: StateView, { runOn }: TriggerConfig): readonly RunHost[] | null {
  if (runOn === undefined || !allows(state, "runOn")) return null;
  if (runOn.kind === "agents") {
    const chosen = [...state.agents.values()].filter((agent) => hasLabels(agent, runOn.labels));
    return chosen.map(({ id }) => ({ kind: "agent", id }));
  }
  const members = currentMembers(state.members);
  // A standalone coordinator has no member record.
  return members.length === 0 ? null : members.map(({ id }) => ({ kind: "coordinator", id }));
}

export function hasLabels({ labels }: Pick<AgentRecord, "labels">, match: AgentRecord["labels"]): boolean {
  return Object.entries(match).every(([key, value]) => Object.hasOwn(labels, key) && labels[key] === value);
}

export function createHostRuns(
  context: ApplyContext,
  spec: {
    readonly trigger: TriggerConfig;
    readonly hosts: readonly RunHost[];
    /** All events must belong to one cluster. */
    readonly events: readonly TriggerEventData[];
    readonly newId: () => string;
  },
): void {
  const { state, atMs } = context;
  const { trigger, hosts, events, newId } = spec;
  const { id, throttleMs } = trigger;
  // A run's subject is one node or the whole cluster. With a throttle, all events share one subject.
  const subjectOf = (host: RunHost, { node }: TriggerEventData): string =>
    `${runHostName(host)} ${throttleMs > 0 ? "" : (node?.addr ?? "")}`;
  const waiting = new Map<string, RunRecord>();
  const resolving = new Set<string>();
  for (const run of state.runs.open.values()) {
    if (run.host === undefined || run.cluster !== events[0]?.cluster || run.trigger !== id) continue;
    if (run.outcome !== "pending") continue;
    const subject = subjectOf(run.host, run.event);
    // A host's first waiting resolution is never replaced, because the host may have reported that incident.
    const isKept = isResolution(run.event) && !resolving.has(subject) && allows(state, "convergentTriggers");
    if (isKept) resolving.add(subject);
    else waiting.set(subject, run);
  }
  for (const event of events) {
    for (const host of hosts) {
      const subject = subjectOf(host, event);
      const superseded = waiting.get(subject);
      if (superseded?.attempts === 0) {
        replaceEvent(context, superseded, event);
        continue;
      }
      const last = state.runs.newest.get(slotOf({ cluster: event.cluster, trigger: id, host }));
      const notBeforeMs = earliestStartMs(last, throttleMs, atMs);
      // The earlier run has already failed once, and a retry would deliver a stale event.
      if (superseded !== undefined) failRun(context, superseded, superseded.error);
      const run = newRun(
        { id: newId(), trigger: id, host },
        mergedEvent(state, superseded, event),
        notBeforeMs,
      );
      state.runs.set(run.id, run);
      waiting.set(subject, run);
    }
  }
}

/** A trigger on one of its hosts. */
type Placement = {
  readonly cluster: string;
  readonly trigger: TriggerConfig;
  readonly host: RunHost;
  /** The host has all commands that the trigger names. */
  readonly canRun: boolean;
};
type Placements = ReadonlyMap<string, Placement>;

/** Every pair of a trigger and one of its hosts. With `agentId`, all other agents are ignored. */
export function placementsOf(state: StateView, agentId?: string): Placements {
  if (agentId !== undefined) {
    const agent = state.agents.get(agentId);
    return placementsOf({ ...state, agents: new Map(agent === undefined ? [] : [[agentId, agent]]) });
  }
  const current = new Map<string, Placement>();
  for (const { name: cluster, triggers } of Object.values(state.config.value.clusters)) {
    for (const trigger of triggers) {
      for (const host of hostsOf(state, trigger) ?? []) {
        const canRun =
          trigger.runOn?.kind !== "agents" || hasCommands(state.agents.get(host.id), trigger.runOn.commands);
        current.set(slotOf({ cluster, trigger: trigger.id, host }), { cluster, trigger, host, canRun });
      }
    }
  }
  return current;
}

function hasCommands(agent: AgentRecord | undefined, commands: readonly AgentCommand[]): boolean {
  return commands.every(({ name }) => agent?.commands?.includes(name) === true);
}

/** The newest run of each trigger on each current host. A failure on a former host could never be cleared. */
export function currentRuns(state: StateView): readonly RunRecord[] {
  const current = placementsOf(state);
  const multiHost = new Set([...current.values()].map(({ cluster, trigger }) => `${cluster}/${trigger.id}`));
  return [...newestRuns(state.runs)].filter((run) =>
    run.host === undefined ? !multiHost.has(slotOf(run)) : current.has(slotOf(run)),
  );
}

/** Whether the host was removed, and so will never report a result. */
function isRemoved({ agents, members }: StateView, { kind, id }: RunHost): boolean {
  return kind === "agent" ? !agents.has(id) : members.get(id)?.removedAtMs !== null;
}

/**
 * Reconciles runs after an entry changed the hosts of a trigger. A new host gets a run with the current state, because
 * it missed all earlier events. Runs that can never finish on a former host are failed.
 * @param agentId The value that `before` was computed with.
 */
export function reconcileHostRuns(context: ApplyContext, before: Placements, agentId?: string): void {
  const { state } = context;
  const after = placementsOf(state, agentId);
  for (const run of [...state.runs.open.values()]) {
    if (run.host === undefined) continue;
    const isOrphaned =
      run.outcome === "pending"
        ? !after.has(slotOf(run)) && !placementsOf(state, run.host.id).has(slotOf(run))
        : run.outcome === "started" && isRemoved(state, run.host);
    if (isOrphaned) failRun(context, run, `The trigger no longer runs on ${runHostName(run.host)}`);
  }
  const newId = runIds(context);
  for (const [key, { cluster, trigger, host, canRun }] of after) {
    const type = trigger.on.find((each) => each === "active" || each === "nodes");
    if (!canRun || before.get(key)?.canRun === true || type === undefined) continue;
    if (clusterConfig(state, cluster) === undefined || !clusterNodes(state, cluster).some(isAssessed))
      continue;
    const event = newEvent(context, { type, cluster });
    createHostRuns(context, { trigger, hosts: [host], events: [event], newId });
  }
}
