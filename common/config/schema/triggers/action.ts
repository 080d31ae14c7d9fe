import * as z from "zod";
import { absolutePath, tlsOption } from "../../checks/common-options.js";
import { requestHeaders } from "../../checks/http-options.js";
import { byType, resolvedPath } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { defaulted, key, nullable, optional, optionalOr, section } from "../keys.js";
import type { FieldsOf } from "../keys.js";
import { notifyAction } from "./notify.js";
import {
  environment,
  line,
  name,
  nonEmptyList,
  oneOrMore,
  opaqueOptions,
  timer,
  userOrUid,
  webUrl,
} from "../values.js";

const retries = z.int().min(0).max(100).describe("Number of retries after a failed attempt");

/** Settings of the actions that run as a child process. */
const processKeys = {
  cwd: nullable("cwd", resolvedPath).describe("Working directory"),
  env: defaulted("env", environment, {}).describe("Environment variables in addition to those of the event"),
  inheritEnv: defaulted("inherit_env", z.boolean(), false).describe(
    "Pass the coordinator's environment to the process",
  ),
  timeoutMs: defaulted("timeout", timer, "30s").describe("The process is killed after this time"),
  user: nullable("user", userOrUid).describe(
    "Run as this user. The coordinator needs permission to switch users",
  ),
  retries: defaulted("retries", retries, 0),
};
const PRINTED_FIRST = "type commands path options cwd env inherit_env user";

const commands = nonEmptyList(z.string().min(1).max(65_536), "list at least one command").refine(
  (commands) => !commands.some((command) => command.includes("\0")),
  {
    message: "must not contain a NUL character",
  },
);

const shellKeys = {
  type: key("type", z.literal("shell")).describe("Run commands in a shell"),
  commands: key("commands", commands).describe(
    "Commands to run in order, until one fails. The shell expands $NAME",
  ),
  ...processKeys,
};
export type ShellAction = FieldsOf<typeof shellKeys> & {
  /** For an agent's command, the YAML key that sets `timeoutMs`, used in messages. Never stored. */
  readonly timeoutSetting?: string;
};

const moduleKeys = {
  type: key("type", z.literal("module")).describe("Run a JavaScript module"),
  path: key("path", resolvedPath).describe(
    "Module file or npm package directory. Must exist on every coordinator",
  ),
  options: key("options", opaqueOptions),
  ...processKeys,
};
export type ModuleAction = FieldsOf<typeof moduleKeys>;

const secrets = oneOrMore(line.min(1)).refine((secrets) => secrets.length > 0 && secrets.length <= 8, {
  message: "must have 1 to 8 secrets",
});

const webhookAction = section({
  type: key("type", z.literal("webhook")).describe("Post the event to a URL"),
  url: key("url", webUrl).describe("URL to post to. Treated as a secret"),
  /** Newest first; each adds a signature. */
  secrets: optionalOr("secret", secrets, []).describe(
    "Secret for signing requests (Standard Webhooks). Use a list during rotation",
  ),
  secretFile: nullable("secret_file", absolutePath).describe(
    "File with the secrets, one per line. Must exist on every coordinator",
  ),
  headers: defaulted("headers", requestHeaders, {}).describe("Additional headers, such as Authorization"),
  tls: optional("tls", tlsOption).describe("CA to trust, and client certificate"),
  /** Raise it for receivers that do their work before they respond. */
  timeoutMs: defaulted("timeout", timer, "15s").describe("Timeout of one attempt"),
  /** About five minutes in total. Retries are safe because receivers can deduplicate events. */
  retries: defaulted("retries", retries, 10),
}).check(({ secret, secret_file }, report) => {
  if (secret !== undefined && secret_file !== undefined)
    report([], "has both secret and secret_file: remove one of them");
});
export type WebhookAction = ModelOf<typeof webhookAction>;

const commandAction = section({
  type: key("type", z.literal("command")).describe(
    "With run_on: agents, run a command defined in the agent's configuration",
  ),
  name: key("name", name).describe("Name of the command in agent.commands"),
  retries: defaulted("retries", retries, 0),
});
/** A trigger's reference to a command. Only the agent's own configuration defines what it executes. */
export type AgentCommand = Omit<ModelOf<typeof commandAction>, "type">;

export const action = byType([
  section(shellKeys, PRINTED_FIRST),
  section(moduleKeys, PRINTED_FIRST),
  webhookAction,
  notifyAction,
  commandAction,
]);
/** One step of a trigger. Each type is implemented in `common/triggers/actions/`. */
export type ActionConfig = Exclude<ModelOf<typeof action>, { type: "command" }>;
