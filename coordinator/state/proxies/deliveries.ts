import type { CommandResult } from "../model.js";
import type { DeliveryRecord } from "./model.js";
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";

/**
 * The error of an Envoy that has not been connected to any coordinator for a while.
 * A protocol constant: it is stored, and coordinators of all versions compare it. Reword it only for display.
 */
export const NOT_CONNECTED = "It is connected to no coordinator";
/** A proxy that is disconnected for this long is considered decommissioned. */
export const PROXY_EXPIRY_MS = 3_600_000;

type RecordDeliveryCommand = {
  readonly type: "recordDelivery";
  readonly delivery: Omit<DeliveryRecord, "atMs">;
};

/** Records a proxy's delivery status, and emits an event if it changed. */
export function recordDelivery(context: ApplyContext, { delivery }: RecordDeliveryCommand): CommandResult {
  const { balancer, target, wantedGeneration, appliedGeneration, error } = delivery;
  const key = `${balancer}@${target}`;
  const before = context.state.deliveries.get(key);
  context.state.deliveries.set(key, { ...delivery, atMs: context.atMs });
  const isConverged = error === "" && wantedGeneration === appliedGeneration;
  const proxy = `Proxy "${target}" of load balancer "${balancer}"`;
  const data = { balancer, target, wantedGeneration, appliedGeneration };
  if (error !== "" && (before?.error !== error || before.wantedGeneration !== wantedGeneration)) {
    const message =
      error === NOT_CONNECTED
        ? `${proxy} is not connected to any coordinator`
        : `${proxy} failed to apply its configuration: ${error}`;
    context.emit({ type: "delivery.failed", message, data: { ...data, error } });
  }
  const isLate = delivery.isLate === true;
  if (isLate && before?.isLate !== true) {
    const message = `${proxy} has not confirmed its new configuration, and may still send traffic to nodes that are out of rotation`;
    context.emit({ type: "delivery.late", message, data });
  }
  const wasInSync =
    before?.error === "" && before.isLate !== true && before.appliedGeneration === appliedGeneration;
  if (isConverged && !wasInSync) {
    const message = `${proxy} is in sync (generation ${appliedGeneration.slice(0, 12)})`;
    context.emit({ type: "delivery.converged", message, data });
  }
  if (allows(context.state, "prunedProxies")) pruneDisconnected(context);
  return ACCEPTED;
}

/** In a dynamic fleet every new machine's Envoy has a new name, so the records would otherwise accumulate. */
function pruneDisconnected({ state: { deliveries }, atMs }: ApplyContext): void {
  for (const [key, delivery] of deliveries)
    if (delivery.error === NOT_CONNECTED && atMs - delivery.atMs > PROXY_EXPIRY_MS) deliveries.delete(key);
}
