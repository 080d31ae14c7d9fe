/** Catch-up runs: new runs for the present state, after a run that may have left its target with an older one. */
import type { ApplyContext } from "../context.js";
import type { RunRecord } from "../model.js";
import { stableJson } from "../state.js";
import type { CatchUpPlan, TriggerEventData } from "./model.js";
import { earliestStartMs, newEvent, newRun, runIds } from "./new-run.js";
import { actionsOf, triggerOf, isMessageAction } from "./run-config.js";
import { slotOf } from "./run-records.js";
import { alertSubject, eventSubject, isRepeatable } from "./subject.js";

/** Follows a failed run with a new one, unless a later run has the same subject. */
export function catchUpAfterFailure(context: ApplyContext, run: RunRecord, plan: CatchUpPlan): void {
  if (newestAbout(context, run).id === run.id) createCatchUp(context, run, plan);
}

/** A run that was given up has ended after all, and may have overwritten the effect of its successors. */
export function catchUpAfterLateEnd(context: ApplyContext, run: RunRecord): void {
  const newest = newestAbout(context, run);
  // A retry of the same run may have carried a newer event.
  const isUnchanged = newest.id === run.id && run.event.atMs <= run.createdAtMs;
  if (eventSubject(run.event) === null || isUnchanged || newest.outcome === "pending") return;
  const actions = actionsOf(newest, triggerOf(context, newest));
  const sendsOnlyMessages = actions.length > 0 && actions.every(isMessageAction);
  if (!sendsOnlyMessages && !isRepeatable(newest.event)) return;
  createCatchUp(context, newest, { atMs: context.atMs, failures: 0, interruptions: 0 });
}

/** Keeps the backoff of a trigger's catch-up runs from delaying new events. An event replaces those on its subject. */
export function yieldCatchUps(
  { state, atMs }: ApplyContext,
  trigger: string,
  events: readonly TriggerEventData[],
): void {
  for (const run of state.runs.open.values()) {
    if (run.catchUp === undefined || run.outcome !== "pending" || run.receiver !== undefined) continue;
    if (run.trigger !== trigger || run.cluster !== events[0]?.cluster) continue;
    const subject = eventSubject(run.event);
    if (events.some((event) => eventSubject(event) === subject)) state.runs.delete(run.id);
    else if (triggerOf({ state }, run)?.throttleMs === 0)
      state.runs.set(run.id, { ...run, notBeforeMs: atMs });
  }
}

function newestAbout({ state }: ApplyContext, run: RunRecord): RunRecord {
  const [slot, subject] = [slotOf(run), eventSubject(run.event)];
  const isAboutSame = (other: RunRecord): boolean =>
    slotOf(other) === slot &&
    other.action === run.action &&
    eventSubject(other.event) === subject &&
    stableJson(other.receiver) === stableJson(run.receiver);
  return state.runs.ofCluster(run.cluster).findLast(isAboutSame) ?? run;
}

function createCatchUp(context: ApplyContext, run: RunRecord, { atMs, ...counts }: CatchUpPlan): void {
  const trigger = triggerOf(context, run);
  // The trigger may have been removed, or moved to other hosts, while the run was in progress.
  if (trigger === undefined || (trigger.runOn?.kind === "agents") !== (run.host?.kind === "agent")) return;
  const { replaced, ...own } = run.event;
  const missed = { ...own, ...replaced };
  const isAlert = alertSubject(missed) !== null;
  // A manual run of an incident trigger has the event `active`, but keeps no list.
  if (!isAlert && !trigger.on.some((type) => type === missed.type)) return;
  const { action, receiver } = run;
  // Receivers identify and date an alert by the time of its event.
  const kept = isAlert ? { atMs: missed.atMs } : { node: missed.node };
  const event = { ...missed, ...newEvent(context, missed), ...kept };
  const id = runIds(context)();
  context.state.runs.set(id, {
    ...newRun({ ...run, id }, event, earliestStartMs(run, trigger.throttleMs, atMs)),
    createdAtMs: context.atMs,
    ...(action === undefined ? {} : { action }),
    ...(receiver === undefined ? {} : { receiver }),
    catchUp: { after: run.id, ...counts },
  });
}
