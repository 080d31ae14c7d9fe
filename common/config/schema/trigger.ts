import * as z from "zod";
import { requestHeaders } from "../checks/http-options.js";
import { absolutePath, tlsOption } from "../checks/common-options.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { ActionConfig } from "./action.js";
import { ESCALATION_LIMITS, notifyAction } from "./notify.js";
import {
  TIMER,
  duration,
  durationOr,
  environment,
  labels,
  line,
  opaqueOptions,
  name,
  oneOrMore,
  path,
  userOrUid,
  webUrl,
} from "./values.js";
import type { AgentCommand } from "./action.js";

export type TriggerConfig = {
  /** Unique in the cluster: the configured `name`, or else the events joined by `+`, numbered if it repeats. */
  readonly id: string;
  readonly on: readonly TriggerEventType[];
  /** Minimum interval between runs, or 0 for none. Events in between are combined into the next run. */
  readonly throttleMs: number;
  readonly env: Readonly<Record<string, string>>;
  readonly actions: readonly ActionConfig[];
  /** With `on: incident`, run only if the incident is still unacknowledged after this time. */
  readonly escalateAfterMs?: number;
  /** Where the trigger runs. If absent, once, on the leader. */
  readonly runOn?: RunOn;
};

export type RunOn =
  | { readonly kind: "coordinators" }
  /** Runs `commands` on every agent that has these labels. The trigger's `actions` are then empty. */
  | {
      readonly kind: "agents";
      readonly labels: Readonly<Record<string, string>>;
      readonly commands: readonly AgentCommand[];
    };

/** In YAML, `changed` is an alias of `nodes`. */
export type TriggerEventType = "nodes" | "active" | "state" | "primary" | "incident";

const DEFAULTS = CONFIG_DEFAULTS.action;

const event = z.enum(["nodes", "changed", "active", "state", "primary", "incident"]);

const retries = z.int().min(0).max(100).describe("Number of retries after a failed attempt");

/** Settings of the actions that run as a child process. */
const processShape = {
  cwd: path.optional().describe("Working directory"),
  env: environment.prefault({}).describe("Environment variables in addition to those of the event"),
  inherit_env: z
    .boolean()
    .default(DEFAULTS.inheritEnv)
    .describe("Pass the coordinator's environment to the process"),
  timeout: durationOr(DEFAULTS.timeoutMs, TIMER).describe("The process is killed after this time"),
  user: userOrUid.optional().describe("Run as this user. The coordinator needs permission to switch users"),
  retries: retries.default(DEFAULTS.retries),
};

function toProcess(action: z.output<z.ZodObject<typeof processShape>>) {
  return {
    cwd: action.cwd ?? null,
    env: action.env,
    inheritEnv: action.inherit_env,
    timeoutMs: action.timeout,
    user: action.user ?? null,
    retries: action.retries,
  };
}

const shellAction = z
  .strictObject({
    type: z.literal("shell").describe("Run commands in a shell"),
    commands: oneOrMore(z.string().min(1).max(65_536))
      .refine((commands) => commands.length > 0, { message: "is empty: list at least one command" })
      .refine((commands) => !commands.some((command) => command.includes("\0")), {
        message: "must not contain a NUL character",
      })
      .describe("Commands to run in order, until one fails. The shell expands $NAME"),
    ...processShape,
  })
  .transform((action): ActionConfig => ({
    type: "shell",
    commands: action.commands,
    ...toProcess(action),
  }));

const webhookAction = z
  .strictObject({
    type: z.literal("webhook").describe("Post the event to a URL"),
    url: webUrl.describe("URL to post to. Treated as a secret"),
    secret: oneOrMore(line.min(1))
      .refine((secrets) => secrets.length > 0 && secrets.length <= 8, { message: "must have 1 to 8 secrets" })
      .optional()
      .describe("Secret for signing requests (Standard Webhooks). Use a list during rotation"),
    secret_file: absolutePath
      .optional()
      .describe("File with the secrets, one per line. Must exist on every coordinator"),
    headers: requestHeaders.prefault({}).describe("Additional headers, such as Authorization"),
    tls: tlsOption.optional().describe("CA to trust, and client certificate"),
    timeout: durationOr(CONFIG_DEFAULTS.webhook.timeoutMs, TIMER).describe("Timeout of one attempt"),
    retries: retries.default(CONFIG_DEFAULTS.webhook.retries),
  })
  .refine((action) => action.secret === undefined || action.secret_file === undefined, {
    message: "has both secret and secret_file: remove one of them",
  })
  .transform((action): ActionConfig => ({
    type: "webhook",
    url: action.url,
    secrets: action.secret ?? [],
    secretFile: action.secret_file ?? null,
    headers: action.headers,
    ...(action.tls === undefined ? {} : { tls: action.tls }),
    timeoutMs: action.timeout,
    retries: action.retries,
  }));

const moduleAction = z
  .strictObject({
    type: z.literal("module").describe("Run a JavaScript module"),
    path: path.describe("Module file or npm package directory. Must exist on every coordinator"),
    options: opaqueOptions,
    ...processShape,
  })
  .transform((action): ActionConfig => ({
    type: "module",
    path: action.path,
    options: action.options,
    ...toProcess(action),
  }));

const commandAction = z.strictObject({
  type: z
    .literal("command")
    .describe("With run_on: agents, run a command defined in the agent's configuration"),
  name: name.describe("Name of the command in agent.commands"),
  retries: retries.default(DEFAULTS.retries),
});

const action = z.discriminatedUnion("type", [
  shellAction,
  moduleAction,
  webhookAction,
  notifyAction,
  commandAction,
]);

const runOn = z
  .union([z.enum(["leader", "coordinators", "agents"]), z.strictObject({ agents: labels })], {
    error: "expected leader, coordinators, agents, or { agents: { LABEL: VALUE } }",
  })
  .transform((value) => (value === "agents" ? { agents: {} } : value));

/** One entry of `triggers`. `normalise` assigns its id once the whole list is known. */
export const trigger = z
  .strictObject({
    name: name.optional().describe("Unique name in the cluster. Default: the events, joined with +"),
    on: oneOrMore(event)
      .refine((events) => events.length > 0, {
        message: "is empty: use incident, nodes, changed, active, state or primary",
      })
      .refine((events) => events.length < 2 || !events.includes("incident"), {
        message: "incident cannot be combined with other events: use a separate trigger for it",
      })
      .optional()
      .describe(
        "Events. incident: an incident opens, gets worse or is resolved (the default if all actions are notify); nodes (or changed): the node list changes; active: the nodes in rotation change; state: a node changes state; primary: the Redis primary changes",
      ),
    escalate_after: duration(ESCALATION_LIMITS)
      .optional()
      .describe("With on: incident, run only if the incident is still unacknowledged after this time"),
    throttle: duration({ maxMs: TIMER.maxMs })
      .optional()
      .describe("Minimum interval between runs. Events in between are combined into one run"),
    env: environment.prefault({}).describe("Environment variables for every action"),
    run_on: runOn
      .prefault("leader")
      .describe(
        "Where to run. leader: once; coordinators: on every coordinator; agents: on every agent, or on those with matching labels",
      ),
    do: oneOrMore(action)
      .refine((actions) => actions.length > 0, { message: "is empty: list at least one action" })
      .describe("Actions to run, in order"),
  })
  .superRefine((value, context) => {
    const report = (path: readonly (string | number)[], message: string): void =>
      context.addIssue({ code: "custom", path: [...path], message });
    const isOnIncident = value.on === undefined || value.on.includes("incident");
    if (value.on === undefined && !value.do.every(({ type }) => type === "notify"))
      report(["on"], "is missing: use incident, nodes, changed, active, state or primary");
    else if (isOnIncident && value.throttle !== undefined)
      report(["throttle"], "cannot be used with on: incident, which already groups events: remove it");
    else if (!isOnIncident && value.escalate_after !== undefined)
      report(["escalate_after"], "applies only to on: incident, because only incidents can be acknowledged");
    const isOnAgents = typeof value.run_on === "object";
    for (const [index, { type }] of value.do.entries()) {
      if (isOnAgents && type !== "command") {
        const message = `"${type}" cannot run on agents: use type: command, and define the command under agent.commands on each agent`;
        report(["do", index, "type"], message);
      } else if (!isOnAgents && type === "command")
        report(["do", index, "type"], "command runs only on agents: add run_on: agents");
      else if (value.run_on === "coordinators" && type === "notify")
        report(
          ["run_on"],
          "coordinators cannot be used with notify, because every coordinator would send the same message",
        );
    }
    if (isOnAgents && Object.keys(value.env).length > 0)
      report(
        ["env"],
        "cannot be used with run_on: agents; set the variables under agent.commands on each agent",
      );
  })
  .transform((value) => ({
    name: value.name,
    on: [
      ...new Set(
        (value.on ?? ["incident" as const]).map((word): TriggerEventType =>
          word === "changed" ? "nodes" : word,
        ),
      ),
    ],
    throttleMs: value.throttle ?? CONFIG_DEFAULTS.trigger.throttleMs,
    env: value.env,
    actions: value.do.filter((entry) => entry.type !== "command"),
    ...(value.escalate_after === undefined ? {} : { escalateAfterMs: value.escalate_after }),
    ...toRunOn(
      value.run_on,
      value.do.filter((entry) => entry.type === "command"),
    ),
  }));

function toRunOn(
  target: z.output<typeof runOn>,
  entries: readonly z.output<typeof commandAction>[],
): { readonly runOn?: RunOn } {
  if (target === "leader") return {};
  if (target === "coordinators") return { runOn: { kind: "coordinators" } };
  const commands = entries.map(({ type: _, ...command }) => command);
  return { runOn: { kind: "agents", labels: target.agents, commands } };
}
