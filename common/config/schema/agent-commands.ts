import * as z from "zod";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { Codec, resolvedPath } from "./codec.js";
import type { ModelOf } from "./codec.js";
import { defaulted, key, loadKeys, nullable, optional, section } from "./keys.js";
import type { KeyTable } from "./keys.js";
import { tagList } from "./tags.js";
import { delay, environment, oneOrMore, portRange, timer, userOrUid } from "./values.js";

/** Arguments may be empty, as in `redis-server --save ""`. */
const argv = oneOrMore(z.string())
  .refine(([program = ""]) => program !== "", "is empty: list the program and its arguments")
  .refine((words) => !words.some((word) => word.includes("\0")), "must not contain a NUL character");

const execKeys = {
  command: key("command", argv).describe("Program and arguments, run without a shell"),
  cwd: nullable("cwd", resolvedPath).describe("Working directory. Default: the agent's"),
  env: defaulted("env", environment, {}).describe("Additional environment variables"),
  user: nullable("user", userOrUid).describe(
    "Run as this user. The agent needs the privilege to switch users",
  ),
};

export const execCommand = commandSection(execKeys);
export type ExecCommandConfig = ModelOf<typeof execCommand>;

export const agentCommand = commandSection({
  ...execKeys,
  timeoutMs: defaulted("timeout", timer, "30s").describe(
    "Kill a trigger run or restart command, and its children, after this time",
  ),
  ports: nullable("ports", portRange).describe(
    "Ports for the servers that it starts, such as `7000-7099`. A free one replaces `{port}` in `command`",
  ),
  drainMs: optional("drain", delay)
    .showDefault(CONFIG_DEFAULTS.server.drainMs)
    .describe("Time for a server's clients to finish before it gets SIGTERM"),
  tags: optional("tags", tagList).absentIf([]).describe("Tags of the servers that this command starts"),
  stopTimeoutMs: optional("stop_timeout", timer)
    .showDefault(CONFIG_DEFAULTS.server.stopTimeoutMs)
    .describe("Time from SIGTERM until a server is killed"),
});
export type AgentCommandConfig = ModelOf<typeof agentCommand>;

/** A mapping with the key `command`, or only that key's value. */
function commandSection<Keys extends KeyTable>(keys: Keys) {
  return new Codec(z.union([argv, section<KeyTable>(keys).schema]), (value, place) =>
    loadKeys(keys, Array.isArray(value) ? { command: value } : value, place),
  );
}
