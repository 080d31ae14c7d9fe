import type { AgentCommand, TriggerConfig } from "../../../common/config/model.js";
import type { ApplyContext } from "../context.js";
import { allows, currentMembers } from "../features.js";
import type { AgentRecord, RunHost, RunRecord, StateView, TriggerEventData } from "../model.js";
import { addrsOf, newRun, runIds } from "./new-run.js";
import { hostName, newestRuns, placeOf } from "./run-records.js";
import { failRun } from "./runs.js";
import { clusterConfig, clusterNodes, isAssessed } from "../state.js";

/*
 * Triggers that run on many hosts. Each host has its own run of an event, and of the runs that wait there only the newest
 * about the same stays: whoever was away is told how things are, and not how they came to be so.
 */

/** Null: the trigger runs once, wherever the leader is. */
export function hostsOf(state: StateView, { runOn }: TriggerConfig): readonly RunHost[] | null {
  if (runOn === undefined || !allows(state, "runOn")) return null;
  if (runOn.kind === "agents") {
    const chosen = [...state.agents.values()].filter((agent) => bearsAll(agent, runOn.labels));
    return chosen.map(({ id }) => ({ kind: "agent", id }));
  }
  const members = currentMembers(state.members);
  // One that stands alone is not called a member.
  return members.length === 0 ? null : members.map(({ id }) => ({ kind: "coordinator", id }));
}

function bearsAll(
  { labels }: Pick<AgentRecord, "labels">,
  wanted: Readonly<Record<string, string>>,
): boolean {
  return Object.entries(wanted).every(([key, value]) => Object.hasOwn(labels, key) && labels[key] === value);
}

/** Makes a run on each host for each event. `newId` gives the ids of new ones. */
export function createHostRuns(
  context: ApplyContext,
  wanted: {
    readonly trigger: TriggerConfig;
    readonly hosts: readonly RunHost[];
    /** Of one cluster. */
    readonly events: readonly TriggerEventData[];
    readonly newId: () => string;
  },
): void {
  const { state, atMs, index: eventIndex } = context;
  const { trigger, hosts, events, newId } = wanted;
  const { id, throttleMs } = trigger;
  // What a run is about on its host: one node, or the whole cluster. Throttled, all events are joined.
  const subjectOf = (host: RunHost, { node }: TriggerEventData): string =>
    `${hostName(host)} ${throttleMs > 0 ? "" : (node?.addr ?? "")}`;
  const waiting = new Map<string, RunRecord>();
  for (const run of state.runs.open.values()) {
    if (run.host === undefined || run.cluster !== events[0]?.cluster || run.trigger !== id) continue;
    if (run.outcome === "pending") waiting.set(subjectOf(run.host, run.event), run);
  }
  for (const event of events) {
    for (const host of hosts) {
      const subject = subjectOf(host, event);
      const overtaken = waiting.get(subject);
      if (overtaken?.attempts === 0) {
        state.runs.set(overtaken.id, { ...overtaken, event, eventIndex });
        continue;
      }
      const last = state.runs.newest.get(placeOf({ cluster: event.cluster, trigger: id, host }));
      const earliestMs = last === undefined ? 0 : (last.startedAtMs ?? last.notBeforeMs) + throttleMs;
      // It has failed, and another attempt would bring back what is old by now.
      if (overtaken !== undefined) failRun(context, overtaken, overtaken.error);
      const notBeforeMs = throttleMs > 0 ? Math.max(atMs, earliestMs) : atMs;
      const run = newRun({ id: newId(), trigger: id, host }, event, notBeforeMs);
      state.runs.set(run.id, run);
      waiting.set(subject, run);
    }
  }
}

/** A trigger on one of its hosts. */
type Place = {
  readonly cluster: string;
  readonly trigger: TriggerConfig;
  readonly host: RunHost;
  /** It has the commands that the trigger names. */
  readonly isAble: boolean;
};
type Places = ReadonlyMap<string, Place>;

/** All triggers on all of their hosts. @param agentId Of the agents, only this one. */
export function placesOf(state: StateView, agentId?: string): Places {
  if (agentId !== undefined) {
    const agent = state.agents.get(agentId);
    return placesOf({ ...state, agents: new Map(agent === undefined ? [] : [[agentId, agent]]) });
  }
  const places = new Map<string, Place>();
  for (const { name: cluster, triggers } of Object.values(state.config.value.clusters)) {
    for (const trigger of triggers) {
      for (const host of hostsOf(state, trigger) ?? []) {
        const isAble = trigger.runOn?.kind !== "agents" || hasAll(state.agents.get(host.id), trigger.runOn);
        places.set(placeOf({ cluster, trigger: trigger.id, host }), { cluster, trigger, host, isAble });
      }
    }
  }
  return places;
}

function hasAll(
  agent: AgentRecord | undefined,
  { commands }: { readonly commands: readonly AgentCommand[] },
): boolean {
  return commands.every(({ name }) => agent?.commands?.includes(name) === true);
}

/**
 * The newest runs on the hosts that each trigger has now: a later success mends an earlier failure, and nobody mends one on
 * a host that is gone.
 */
export function currentRuns(state: StateView): readonly RunRecord[] {
  const places = placesOf(state);
  const spread = new Set([...places.values()].map(({ cluster, trigger }) => `${cluster}/${trigger.id}`));
  return [...newestRuns(state.runs)].filter((run) =>
    run.host === undefined ? !spread.has(placeOf(run)) : places.has(placeOf(run)),
  );
}

/** Nobody will tell how it ended. */
function isGone({ agents, members }: StateView, { kind, id }: RunHost): boolean {
  return kind === "agent" ? !agents.has(id) : members.get(id)?.removedAtMs !== null;
}

/**
 * An entry may have changed which hosts a trigger runs on. One that is new to it is told how things are, for it has
 * missed all that was said before; what waits for one that is no longer among them will never begin.
 * @param agentId As `before` was made with.
 */
export function settlePlaces(context: ApplyContext, before: Places, agentId?: string): void {
  const { state, index, atMs } = context;
  const after = placesOf(state, agentId);
  for (const run of [...state.runs.open.values()]) {
    if (run.host === undefined) continue;
    const isOver =
      run.outcome === "pending"
        ? !after.has(placeOf(run)) && !placesOf(state, run.host.id).has(placeOf(run))
        : run.outcome === "started" && isGone(state, run.host);
    if (isOver) failRun(context, run, `The trigger no longer runs on ${hostName(run.host)}`);
  }
  const newId = runIds(context);
  for (const [key, { cluster, trigger, host, isAble }] of after) {
    const type = trigger.on.find((word) => word === "active" || word === "nodes");
    if (!isAble || before.get(key)?.isAble === true || type === undefined) continue;
    if (clusterConfig(state, cluster) === undefined || !clusterNodes(state, cluster).some(isAssessed))
      continue;
    const event = { type, cluster, index, atMs, ...addrsOf(state, cluster), node: null };
    createHostRuns(context, { trigger, hosts: [host], events: [event], newId });
  }
}
