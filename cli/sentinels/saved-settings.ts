/** The file in which `sentinels adopt` keeps what `sentinels restore` needs. It contains passwords. */
import { readFile, writeFile } from "node:fs/promises";
import * as z from "zod";

import { tlsOption } from "../../common/config/checks/common-options.js";
import { ClusterduckError, messageOf, causedBy } from "../../common/errors.js";
import { toLogin } from "./logins.js";
import type { RedisLogin } from "./logins.js";

/** A primary as `SENTINEL MASTERS` reports it. */
const monitoredSchema = z.object({
  name: z.string(),
  host: z.string(),
  port: z.int(),
  quorum: z.int(),
  flags: z.string(),
  /** Keyed by the option names of `SENTINEL SET`. */
  settings: z.record(z.string(), z.string()),
  /** Scripts, renamed commands and the reboot period, each as arguments of `SENTINEL SET`. */
  options: z.array(z.array(z.string())).default([]),
});
export type MonitoredPrimary = z.infer<typeof monitoredSchema>;

const loginSchema = z.object({ username: z.string().exactOptional(), password: z.string().exactOptional() });

const savedSchema = z.object({
  version: z.literal(1),
  logins: z.object({
    sentinel: loginSchema,
    redis: z.record(
      z.string(),
      z.object({ "auth-user": z.string().exactOptional(), "auth-pass": z.string().exactOptional() }),
    ),
  }),
  redisTls: tlsOption.exactOptional(),
  /** The clusters that had `failover: observe`. */
  observed: z.array(z.string()).default([]),
  sentinels: z.array(
    z.object({
      address: z.string(),
      tls: tlsOption.default(false),
      login: loginSchema.exactOptional(),
      watches: z.array(monitoredSchema),
    }),
  ),
});

export type SavedSettings = z.infer<typeof savedSchema>;

export function savedLogin({ logins }: SavedSettings, name: string): RedisLogin {
  return toLogin(logins.redis[name]?.["auth-user"], logins.redis[name]?.["auth-pass"]);
}

/** Never overwrites a file. @throws ClusterduckError COMMAND_FAILED */
export async function writeSaved(file: string, saved: SavedSettings): Promise<void> {
  try {
    await writeFile(file, `${JSON.stringify(saved, null, 2)}\n`, { mode: 0o600, flag: "wx" });
  } catch (cause) {
    const hint = "Choose another file with --save FILE";
    throw causedBy(cause, "COMMAND_FAILED", "Cannot save the Sentinels' settings", hint);
  }
}

/** @throws ClusterduckError CONFIG_UNREADABLE */
export async function readSaved(file: string): Promise<SavedSettings> {
  try {
    return savedSchema.parse(JSON.parse(await readFile(file, "utf8")));
  } catch (cause) {
    // The JSON parser's message quotes the text, which contains passwords.
    const reason =
      cause instanceof SyntaxError
        ? "it is not valid JSON"
        : cause instanceof z.ZodError
          ? cause.issues.map(({ path, message }) => `${path.join(".")}: ${message}`).join("; ")
          : messageOf(cause);
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot read ${file}: ${reason}`, {
      cause,
      hint: "Pass the file that duckctl sentinels adopt saved",
    });
  }
}
