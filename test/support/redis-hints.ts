/** Runs the Redis commands in a hint on servers that can be restarted, to show whether the change was saved. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { temporaryFolder } from "./at-end.js";
import { start } from "./readiness.js";

export const USER_STORES = ["redis.conf", "an aclfile"] as const;
export type UserStore = (typeof USER_STORES)[number];

/** The commands that the reader of a hint types, in order. Of several settings or choices, takes the first. */
export function redisCommandsIn(hint: string, store: UserStore = "redis.conf"): string[] {
  const text = hint
    .replace(
      /`([^`]*)`, or `([^`]*)` if the server has an aclfile/g,
      store === "an aclfile" ? "`$2`" : "`$1`",
    )
    .replace(/^Set `([\w-]+ [\w-]+)`.*?\((CONFIG SET), then ([A-Z ]+)\).*/, "`$2 $1` `$3`");
  return text.match(/(?<=`)(?:ACL|CONFIG|SENTINEL) [^`]+|(?<=[:,] )CONFIG (?:SET [\w-]+ \w+|REWRITE)/g) ?? [];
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
) {
  const dir = await temporaryFolder(t);
  const configFile = join(dir, "redis.conf");
  const lines = Object.entries(settings).map(([name, value]) => `${name} ${value}`);
  await writeFile(
    configFile,
    [...lines, ...(await userLines(dir, store, user ?? assert.fail())), ""].join("\n"),
  );
  let server = await start(t, {}, { dir, configFile });
  const { addr, port } = server;
  const restart = async (): Promise<void> => {
    await server.stop();
    server = await start(t, {}, { dir, configFile, port, waitFor: "ready" });
  };
  return { addr, port, restart };
}
