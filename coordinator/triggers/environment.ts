import type { ActionConfig } from "../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import type { TriggerEvent } from "../../common/extension/api.js";
import { failoverText } from "../../common/display/failover-text.js";
import { incidentText } from "../../common/display/incident-text.js";
import { mapValues } from "../../common/map-values.js";
import { pickVariables } from "../../common/system/inherited-environment.js";
import { ALWAYS_PASSED } from "../../common/triggers/actions/action.js";
import { sanitizeVariable } from "../../common/triggers/sanitize-variable.js";
import type { RunRecord } from "../state/model.js";

/**
 * The environment of a trigger's command. In rising order of precedence: variables inherited from the coordinator, the
 * event's variables, the trigger's `env`, and the action's `env`.
 */
export function environmentOf(
  run: RunRecord,
  trigger: Pick<TriggerConfig, "env">,
  action: ActionConfig,
  processEnv: Readonly<Record<string, string | undefined>>,
  headline = "",
): Record<string, string> {
  const { inheritEnv, env } = "inheritEnv" in action ? action : { inheritEnv: false, env: {} };
  const passed = inheritEnv ? Object.keys(processEnv) : ALWAYS_PASSED;
  return { ...pickVariables(processEnv, passed), ...eventVariables(run, headline), ...trigger.env, ...env };
}

/** The event's variables. Values are sanitized, so that no event can prevent a command from starting. */
export function eventVariables(run: RunRecord, headline = ""): Record<string, string> {
  const { event } = run;
  const variables: Readonly<Record<string, string>> = {
    CLUSTER: event.cluster,
    EVENT: event.type,
    EVENT_INDEX: String(event.index),
    HEADLINE: headline,
    RUN_ID: run.id,
    TRIGGER: run.trigger,
    nodes_active_addrs: JSON.stringify(event.activeAddrs),
    nodes_active_count: String(event.activeAddrs.length),
    nodes_addrs: JSON.stringify(event.allAddrs),
    nodes_count: String(event.allAddrs.length),
    ...(event.node && {
      NODE: event.node.addr,
      NODE_FROM: event.node.from,
      NODE_STATE: event.node.to,
      NODE_CAUSE: event.node.cause,
    }),
    ...(event.incident && {
      INCIDENT: event.incident.id,
      INCIDENT_PHASE: event.incident.phase,
      INCIDENT_TEXT: incidentText(event.incident, event.atMs).text,
    }),
    ...(event.failover === undefined ? {} : { FAILOVER_TEXT: failoverText(event.failover, event.atMs) }),
  };
  return mapValues(variables, sanitizeVariable);
}

/** The whole event, for the command's standard input. */
export function eventJson(run: RunRecord): string {
  const { replaced: _internal, ...fields } = run.event;
  // Only `notify` actions get "failover", "fence", "certificate" and "agents" events, so the extension API lacks them.
  const event: Omit<TriggerEvent, "type"> = {
    run: run.id,
    trigger: run.trigger,
    attempt: run.attempts,
    ...fields,
  };
  return `${JSON.stringify(event)}\n`;
}
