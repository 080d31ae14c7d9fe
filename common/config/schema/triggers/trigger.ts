import * as z from "zod";
import { action } from "./action.js";
import type { ActionConfig, AgentCommand } from "./action.js";
import { listOf } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { Unset, defaulted, key, optional, optionalOr, printKeys, section } from "../keys.js";
import type { FieldsOf, InputOf } from "../keys.js";
import { ESCALATION_LIMITS } from "./notify.js";
import type { ReportKey } from "../place.js";
import { delay, duration, environment, labels, name, nonEmptyList } from "../values.js";

export type RunOn =
  | { readonly kind: "coordinators" }
  /** Runs `commands` on every agent that has these labels. The trigger's `actions` are then empty. */
  | {
      readonly kind: "agents";
      readonly labels: Readonly<Record<string, string>>;
      readonly commands: readonly AgentCommand[];
    };

const event = z.enum(["nodes", "changed", "active", "state", "primary", "incident"]);
/** In YAML, `changed` is an alias of `nodes`. */
export type TriggerEventType = Exclude<z.output<typeof event>, "changed">;

const events = nonEmptyList(event, "use incident, nodes, changed, active, state or primary").refine(
  (events) => events.length < 2 || !events.includes("incident"),
  {
    message: "incident cannot be combined with other events: use a separate trigger for it",
  },
);

// After a transform, Zod skips the rules of a trigger whose only action is invalid. They need `do` as a list.
const actionList = nonEmptyList(
  action.schema.transform((value) => value),
  "list at least one action",
);

const runOn = z
  .union(
    [
      z.enum(["leader", "coordinators", "agents"]),
      z.strictObject({ agents: labels.describe("Run only on the agents with these labels") }),
    ],
    {
      error: "expected leader, coordinators, agents, or { agents: { LABEL: VALUE } }",
    },
  )
  .transform((value) => (value === "agents" ? { agents: {} } : value));

const triggerKeys = {
  name: optional("name", name).describe("Unique name in the cluster. Default: the events, joined with `+`"),
  on: optionalOr("on", events, ["incident"]).describe(
    "`incident`: an incident opens, gets worse or is resolved. `active`: the nodes in rotation change. `nodes` or `changed`: the node list changes. `state`: a node changes state. `primary`: the primary changes. Default: `incident` if all actions are `notify`",
  ),
  escalateAfterMs: optional("escalate_after", duration(ESCALATION_LIMITS)).describe(
    "With `on: incident`, run only if the incident is still unacknowledged after this time",
  ),
  throttleMs: optionalOr("throttle", delay, 0).describe(
    "Minimum interval between runs. Events in between are combined into one run",
  ),
  env: defaulted("env", environment, {}).describe("Environment variables for every action"),
  runOn: defaulted("run_on", runOn, "leader").describe(
    "Run once on the leader, on every coordinator, or on every agent",
  ),
  actions: key("do", listOf(action, actionList)).describe("Actions to run, in order"),
};

/** One entry of `triggers`. */
export const trigger = section(triggerKeys).check(checkTrigger).map(toTrigger, printTrigger);

/** `id` is unique in the cluster: the configured `name`, or else the events joined by `+`, numbered if it repeats. */
export type TriggerConfig = Omit<ModelOf<typeof trigger>, "name"> & { readonly id: string };

function checkTrigger(value: InputOf<typeof triggerKeys>, report: ReportKey): void {
  const isOnIncident = value.on === undefined || value.on.includes("incident");
  if (value.on === undefined && !value.do.every(({ type }) => type === "notify"))
    report("on", "is missing: use incident, nodes, changed, active, state or primary");
  else if (isOnIncident && value.throttle !== undefined)
    report("throttle", "cannot be used with on: incident, which already groups events: remove it");
  else if (!isOnIncident && value.escalate_after !== undefined)
    report("escalate_after", "applies only to on: incident, because only incidents can be acknowledged");
  const isOnAgents = typeof value.run_on === "object";
  for (const [index, { type }] of value.do.entries()) {
    if (isOnAgents && type !== "command") {
      const message = `"${type}" cannot run on agents: use type: command, and define the command under agent.commands on each agent`;
      report(["do", index, "type"], message);
    } else if (!isOnAgents && type === "command")
      report(["do", index, "type"], "command runs only on agents: add run_on: agents");
    else if (value.run_on === "coordinators" && type === "notify")
      report(
        "run_on",
        "coordinators cannot be used with notify, because every coordinator would send the same message",
      );
  }
  if (isOnAgents && Object.keys(value.env).length > 0)
    report("env", "cannot be used with run_on: agents; set the variables under agent.commands on each agent");
}

function toTrigger({ runOn: target, ...fields }: FieldsOf<typeof triggerKeys>) {
  const on: readonly TriggerEventType[] = [
    ...new Set(fields.on.map((word) => (word === "changed" ? "nodes" : word))),
  ];
  const actions: readonly ActionConfig[] = fields.actions.filter((entry) => entry.type !== "command");
  const commands = fields.actions
    .filter((entry) => entry.type === "command")
    .map(({ type: _, ...command }) => command);
  const runOn: RunOn =
    typeof target === "object"
      ? { kind: "agents", labels: target.agents, commands }
      : { kind: "coordinators" };
  return { ...fields, on, actions, ...(target !== "leader" && { runOn }) };
}

function printTrigger({ runOn, ...fields }: ReturnType<typeof toTrigger>) {
  const { labels = {}, commands } = runOn?.kind === "agents" ? runOn : {};
  const actions = commands?.map((command) => ({ type: "command" as const, ...command })) ?? fields.actions;
  return {
    ...printKeys(triggerKeys, { ...fields, actions }, "on throttle"),
    ...(fields.throttleMs === 0 && { throttle: new Unset("0s") }),
    run_on: Object.keys(labels).length > 0 ? { agents: labels } : (runOn?.kind ?? "leader"),
  };
}
