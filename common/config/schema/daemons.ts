import * as z from "zod";
import { Codec, resolvedPath } from "./codec.js";
import { loadKeys, nullable, optional, section } from "./keys.js";
import type { KeyTable } from "./keys.js";
import { address, listen } from "./values.js";

/* Types and keys that the `coordinator` and `agent` sections share. */

/** A coordinator's address. A scheme is accepted, because the original clusterduck uses `tls://host:port`. */
export const peer = z
  .string()
  .register(z.globalRegistry, { title: "address" })
  .transform((text) => text.replace(/^(tls|https?|grpcs?):\/\//, ""))
  .pipe(address);

/** A listen address, or null if the listener is disabled. */
export const listenOrOff = new Codec(
  z.union([z.literal(false), z.literal("off"), listen], "expected a port, host:port, or false"),
  (value) => (typeof value === "object" ? value : null),
);

/** A mapping with the key `listen`, or only that key's value. Null if the listener is disabled. */
export function listenerSection<Keys extends KeyTable>(keys: Keys) {
  const schema = z.union([z.literal("off"), z.literal(false), listen, section<KeyTable>(keys).schema]);
  return new Codec(schema, (value, place) =>
    typeof value === "object" ? loadKeys(keys, "listen" in value ? value : { listen: value }, place) : null,
  );
}

export const daemonKeys = {
  logDir: nullable("log_dir", resolvedPath).describe(
    "Directory for the logs with `-d`; otherwise they go to standard error. Default: `log` in `data_dir` or `state_dir`",
  ),
  pidFile: nullable("pid_file", resolvedPath).describe(
    "Written when ready, and removed on exit. Default: with `-d`, in `data_dir` or `state_dir`",
  ),
  autoReload: optional("auto_reload", z.boolean()).describe(
    "Reload this file when it changes. Default: `true` in a ConfigMap or Secret volume",
  ),
};
