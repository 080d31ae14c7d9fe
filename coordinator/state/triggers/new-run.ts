import type { ApplyContext } from "../context.js";
import type { RunRecord, StateView, TriggerEventData } from "../model.js";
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

/** Returns a generator of IDs for the runs that an entry creates. Store each run before taking the next ID. */
export function runIds({ state, index }: ApplyContext): () => string {
  let ordinal = 0;
  return () => {
    while (state.runs.has(`${index}.${ordinal}`)) ordinal++;
    return `${index}.${ordinal}`;
  };
}

/** The address lists of a trigger event. */
export function eventAddrsOf(
  state: StateView,
  cluster: string,
): Pick<TriggerEventData, "activeAddrs" | "allAddrs"> {
  // Copy the cached list: snapshots show which runs share a list, so sharing must not depend on a local cache.
  return { activeAddrs: activeAddrs(state, cluster), allAddrs: [...allAddrs(state, cluster)] };
}
