/** Looks up what a run executes. */
import type { ActionConfig } from "../../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { RunRecord, StateView } from "../model.js";
import { clusterConfig } from "../state.js";

/** Undefined if the trigger was removed. A run with its own `receiver` does not depend on the configuration. */
export function triggerOf(
  { state }: { readonly state: StateView },
  run: RunRecord,
): TriggerConfig | undefined {
  const { cluster, trigger: id, receiver } = run;
  if (receiver !== undefined) return { id, on: ["incident"], throttleMs: 0, env: {}, actions: [receiver] };
  return clusterConfig(state, cluster)?.triggers.find((each) => each.id === id);
}

/** The actions that a run executes on a coordinator. */
export function actionsOf(
  { action }: RunRecord,
  trigger: TriggerConfig | undefined,
): readonly ActionConfig[] {
  const actions = trigger?.actions ?? [];
  return action === undefined ? actions : actions.slice(action, action + 1);
}

/** Whether the action only sends a message. Such an action is cheap, and safe to run with a test event. */
export function isMessageAction({ type }: ActionConfig): boolean {
  return type === "webhook" || type === "notify";
}
