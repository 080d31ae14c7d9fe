import * as z from "zod";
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
  cwd: nullable("cwd", resolvedPath),
  env: defaulted("env", environment, {}),
  user: nullable("user", userOrUid).describe("Run as this user"),
};

export const execCommand = commandSection(execKeys);
export type ExecCommandConfig = ModelOf<typeof execCommand>;

export const agentCommand = commandSection({
  ...execKeys,
  timeoutMs: defaulted("timeout", timer, "30s").describe(
    "A trigger run or restart command is killed after this time",
  ),
  ports: nullable("ports", portRange).describe(
    "Port range for servers started with this command, such as 7000-7099",
  ),
  drainMs: optional("drain", delay).describe(
    "Time for a server's clients to finish before it gets SIGTERM. Default: 10s",
  ),
  tags: optional("tags", tagList).absentIf([]).describe("Tags of the servers that this command starts"),
  stopTimeoutMs: optional("stop_timeout", timer).describe(
    "Time from SIGTERM until a server is killed. Default: 30s",
  ),
});
export type AgentCommandConfig = ModelOf<typeof agentCommand>;

/** A mapping with the key `command`, or only that key's value. */
function commandSection<Keys extends KeyTable>(keys: Keys) {
  return new Codec(z.union([argv, section<KeyTable>(keys).schema]), (value, place) =>
    loadKeys(keys, Array.isArray(value) ? { command: value } : value, place),
  );
}
