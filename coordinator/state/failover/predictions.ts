/** Commands that record what automatic failover would have done under `failover: observe`, and what happened instead. */
import { FENCE_CAUSE_TEXTS } from "../../../common/display/fence-text.js";
import type { LoggedFence } from "../../../common/model/redis/fence.js";
import { MAX_PREDICTIONS, trimFairly } from "../bounds.js";
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { Prediction, PredictionResult, NewPrediction } from "./model.js";
import type { CommandResult } from "../model.js";
import { primariesOf } from "./fences.js";
import { isObserved } from "./primary.js";
import type { PrimaryRecord } from "./primary.js";
import { openDecision, isNewPrediction } from "./failover-records.js";

type PredictCommand = { readonly type: "predict"; readonly prediction: NewPrediction };

export function predict(context: ApplyContext, { prediction }: PredictCommand): CommandResult {
  const { state, atMs } = context;
  const { result, ...fields } = prediction;
  if (!isObserved(state, fields.cluster) || !isNewPrediction(state, prediction)) return ACCEPTED;
  const revised = fields.action === "fence" ? undefined : openDecision(state, fields.cluster);
  store(context, { ...fields, atMs, end: result === undefined ? null : { result, atMs } }, revised);
  return ACCEPTED;
}

/** The primary works again, and it is still the same process. */
type NoteRecoveryCommand = { readonly type: "noteRecovery"; readonly cluster: string };

export function noteRecovery(context: ApplyContext, { cluster }: NoteRecoveryCommand): CommandResult {
  const open = openDecision(context.state, cluster);
  if (open !== undefined) store(context, { ...open, end: { result: "recovered", atMs: context.atMs } }, open);
  return ACCEPTED;
}

/** An agent's report, which may arrive long after the fence would have ended. `sinceMs` is on the leader's clock. */
type PredictFenceCommand = { readonly type: "predictFence"; readonly fence: LoggedFence };

export function predictFence(context: ApplyContext, { fence }: PredictFenceCommand): CommandResult {
  const { state } = context;
  const { cluster, addr } = fence.node;
  const known = state.predictions.find(({ fenceId }) => fenceId === fence.id);
  const atMs = known?.atMs ?? Math.min(Math.max(0, fence.sinceMs), context.atMs);
  const primaries = primariesOf(state, cluster);
  // Only a primary of ours would hold a lease. The leader predicts the fences of other servers, and those for restarts.
  const wasPrimary = primaries.findLast(({ end }) => end.atMs <= atMs)?.to === addr;
  if (!wasPrimary || fence.reason !== "expired" || !isObserved(state, cluster) || known?.end != null)
    return ACCEPTED;
  const end = endOfFence(
    fence,
    atMs + fence.durationMs,
    primaries.find((each) => each.end.atMs > atMs),
  );
  const reason = FENCE_CAUSE_TEXTS[fence.reason];
  store(context, { cluster, action: "fence", addr, to: "", reason, atMs, fenceId: fence.id, end }, known);
  return ACCEPTED;
}

/** @param next The first change of the primary after the fence would have begun. */
function endOfFence(
  { node, outcome }: LoggedFence,
  untilMs: number,
  next: PrimaryRecord | undefined,
): Prediction["end"] {
  if (next !== undefined && (next.end.atMs <= untilMs || outcome === "fenced" || outcome === "replica")) {
    const { atMs } = next.end;
    return next.to === node.addr
      ? { result: "restarted", atMs }
      : { result: "replaced", primary: next.to, atMs };
  }
  if (outcome === "fenced") return null;
  const results = { primary: "recovered", replica: "replaced", unknown: "unknown" } as const;
  return { result: results[outcome], atMs: untilMs };
}

/** Ends a cluster's open predictions. */
export function endPredictions(context: ApplyContext, cluster: string, result: PredictionResult): void {
  for (const each of context.state.predictions)
    if (each.end === null && each.cluster === cluster)
      store(context, { ...each, end: { ...result, atMs: context.atMs } }, each);
}

function store(
  { state, index }: ApplyContext,
  prediction: Omit<Prediction, "id">,
  replaced: Prediction | undefined,
): void {
  const { predictions } = state;
  const at = replaced === undefined ? predictions.length : predictions.indexOf(replaced);
  predictions[at] = { ...prediction, id: replaced?.id ?? String(index) };
  trimFairly(predictions, MAX_PREDICTIONS, ({ cluster }) => cluster);
}
