/** Runs the Redis commands in a hint on servers that can be restarted, to show whether the change was saved. */
import assert from "node:assert/strict";
import { appendFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { temporaryFolder } from "./at-end.js";
import { send, start } from "./readiness.js";
import { until } from "./until.js";

export const USER_STORES = ["redis.conf", "an aclfile"] as const;
export type UserStore = (typeof USER_STORES)[number];

/** The commands that the reader of a hint types, in order. Of several choices, takes the first. */
export function redisCommandsIn(hint: string, store: UserStore = "redis.conf"): string[] {
  const settings = settingsIn(hint);
  if (settings.length > 0) return settings.map((setting) => `CONFIG SET ${setting}`);
  const text = hint.replace(
    /`([^`]*)`, or `([^`]*)` if the server has an aclfile/g,
    store === "an aclfile" ? "`$2`" : "`$1`",
  );
  return text.match(/(?<=`)(?:ACL|CONFIG|SENTINEL) [^`]+/g) ?? [];
}

/** The lines that the reader of a hint sets on the running server, and adds to its configuration. */
export function settingsIn(hint: string): string[] {
  const [steps = ""] = /^.*CONFIG SET.* in its configuration file or start options/.exec(hint) ?? [];
  return steps.match(/(?<=`)[a-z-]+ [\w-]+(?=`)/g) ?? [];
}

/** The lines of a configuration file that define a user, directly or through an aclfile in `dir`. */
export async function userLines(dir: string, store: UserStore, user: string): Promise<string[]> {
  if (store === "redis.conf") return [`user ${user}`];
  const file = join(dir, "users.acl");
  await writeFile(file, `user ${user}\n`);
  return [`aclfile ${file}`];
}

/** Starts a server whose settings are all in its files, so that `restart` keeps only what was saved. */
export async function startFromFiles(
  t: TestContext,
  store: UserStore,
  { user, ...settings }: Readonly<Record<string, string>>,
  startOptions: Readonly<Record<string, string>> = {},
) {
  const dir = await temporaryFolder(t);
  const configFile = join(dir, "redis.conf");
  const lines = Object.entries(settings).map(([name, value]) => `${name} ${value}`);
  await writeFile(
    configFile,
    [...lines, ...(await userLines(dir, store, user ?? assert.fail())), ""].join("\n"),
  );
  let server = await start(t, startOptions, { dir, configFile });
  const { addr, port } = server;
  const restart = async (): Promise<void> => {
    await server.stop();
    server = await start(t, startOptions, { dir, configFile, port, waitFor: "ready" });
  };
  const addLines = (added: readonly string[]) => appendFile(configFile, [...added, ""].join("\n"));
  return { addr, port, restart, addLines };
}

export async function untilAofWritten(server: { readonly addr: string }): Promise<void> {
  await until(
    async () => /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/.test(await send(server, "INFO")),
    "the AOF is complete",
  );
}
