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
  cwd: nullable("cwd", resolvedPath).describe("Working directory. Default: the coordinator's"),
  env: defaulted("env", environment, {}).describe("Environment variables in addition to those of the event"),
  inheritEnv: defaulted("inherit_env", z.boolean(), false).describe(
    "Pass the coordinator's environment to the process",
  ),
  timeoutMs: defaulted("timeout", timer, "30s").describe("Kill the process and its children after this time"),
  user: nullable("user", userOrUid).describe(
    "Run as this user. The coordinator needs the privilege to switch users",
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
    "Commands to run in order, until one fails. The shell expands `$NAME`",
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
  url: key("url", webUrl).describe("URL that receives the event. Treated as a secret"),
  /** Newest first; each adds a signature. */
  secrets: optionalOr("secret", secrets, []).describe(
    "Secret that signs the requests (Standard Webhooks). During a rotation, a list with the newest first",
  ),
  secretFile: nullable("secret_file", absolutePath).describe(
    "File with one secret per line, instead of `secret`. Must exist on every coordinator",
  ),
  headers: defaulted("headers", requestHeaders, {}).describe("Additional headers, such as `Authorization`"),
  tls: optional("tls", tlsOption).describe("CA of the receiver, and client certificate"),
  timeoutMs: defaulted("timeout", timer, "15s").describe(
    "Timeout of one attempt. Raise it if the receiver does its work before it responds",
  ),
  /** About five minutes in total. Retries are safe because receivers can deduplicate events. */
  retries: defaulted("retries", retries, 10),
}).check(({ secret, secret_file }, report) => {
  if (secret !== undefined && secret_file !== undefined)
    report([], "has both secret and secret_file: remove one of them");
});
export type WebhookAction = ModelOf<typeof webhookAction>;

const commandAction = section({
  type: key("type", z.literal("command")).describe(
    "Run a command that the agent defines; needs `run_on: agents`",
  ),
  name: key("name", name).describe("The entry of `agent.commands` to run, which sets the timeout"),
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
