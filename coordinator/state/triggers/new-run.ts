/** Builds new runs (executions of triggers), their IDs and their events. */
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { RunRecord, StateView } from "../model.js";
import type { TriggerEventData } from "./model.js";
import { slotOf } from "./run-records.js";
import { activeAddrs, allAddrs } from "../state.js";

export function newRun(
  { id, trigger, host }: Pick<RunRecord, "id" | "trigger" | "host">,
  event: TriggerEventData,
  notBeforeMs: number,
): RunRecord {
  return {
    id,
    cluster: event.cluster,
    trigger,
    ...(host === undefined ? {} : { host }),
    event,
    eventIndex: event.index,
    createdAtMs: event.atMs,
    outcome: "pending",
    notBeforeMs,
    startedAtMs: null,
    finishedAtMs: null,
    attempts: 0,
    exitCode: null,
    signal: null,
    outputTail: "",
    error: "",
  };
}

/** Gives a waiting run a newer event. The run moves to the end of its queue, so that the newest lists arrive last. */
export function replaceEvent({ state, index }: ApplyContext, run: RunRecord, event: TriggerEventData): void {
  const isLast = state.runs.newest.get(slotOf(run))?.id === run.id;
  if (!isLast && allows(state, "convergentTriggers")) state.runs.delete(run.id);
  state.runs.set(run.id, { ...run, event: mergedEvent(state, run, event), eventIndex: index });
}

/** The event that takes the place of a waiting run's. A transition inherits the need to catch up. */
export function mergedEvent(
  state: StateView,
  waiting: RunRecord | undefined,
  event: TriggerEventData,
): TriggerEventData {
  if (waiting === undefined || event.type !== "state" || !allows(state, "convergentTriggers")) return event;
  const { type, node, failover } = waiting.event.replaced ?? waiting.event;
  if (type !== "active" && type !== "nodes" && type !== "primary") return event;
  return { ...event, replaced: { type, node, ...(failover && { failover }) } };
}

/** Returns a generator of IDs for the runs that an entry creates. Store each run before taking the next ID. */
export function runIds({ state, index }: ApplyContext): () => string {
  let ordinal = 0;
  return () => {
    while (state.runs.has(`${index}.${ordinal}`)) ordinal++;
    return `${index}.${ordinal}`;
  };
}

/** When a new run may start: a throttle counts from the start, or planned start, of the trigger's previous run. */
export function earliestStartMs(previous: RunRecord | undefined, throttleMs: number, atMs: number): number {
  if (previous === undefined || throttleMs <= 0) return atMs;
  return Math.max(atMs, (previous.startedAtMs ?? previous.notBeforeMs) + throttleMs);
}

/** The fields that all trigger events have. Callers add the node or the report. */
export function newEvent(
  { state, index, atMs }: ApplyContext,
  { type, cluster }: Pick<TriggerEventData, "type" | "cluster">,
  addrs = eventAddrsOf(state, cluster),
): TriggerEventData {
  return { type, cluster, index, atMs, ...addrs, node: null };
}

/** The address lists of a trigger event. */
export function eventAddrsOf(
  state: StateView,
  cluster: string,
): Pick<TriggerEventData, "activeAddrs" | "allAddrs"> {
  // Copy the cached list: snapshots show which runs share a list, so sharing must not depend on a local cache.
  return { activeAddrs: activeAddrs(state, cluster), allAddrs: [...allAddrs(state, cluster)] };
}
