import type { ApplyContext } from "../context.js";
import type { RunRecord, StateView, TriggerEventData } from "../model.js";
import { activeAddrs, allAddrs } from "../state.js";

/** A run that nobody has begun. */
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

/** Gives the ids of the runs that an entry makes, in order. */
export function runIds({ state, index }: ApplyContext): () => string {
  let ordinal = 0;
  return () => {
    while (state.runs.has(`${index}.${ordinal}`)) ordinal++;
    return `${index}.${ordinal}`;
  };
}

/** What each event says of its cluster's nodes. */
export function addrsOf(
  state: StateView,
  cluster: string,
): Pick<TriggerEventData, "activeAddrs" | "allAddrs"> {
  // A snapshot shows which runs share a list, and that must not depend on when a member has started.
  return { activeAddrs: activeAddrs(state, cluster), allAddrs: [...allAddrs(state, cluster)] };
}
