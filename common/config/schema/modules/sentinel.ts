import { resolvedPath } from "../codec.js";
import { listenerSection } from "../daemons.js";
import { key, nullable } from "../keys.js";
import type { FieldsOf } from "../keys.js";
import { httpTls } from "../tls.js";
import { line, listen } from "../values.js";

const sentinelKeys = {
  listen: key("listen", listen).describe("Address for Sentinel clients, usually `0.0.0.0:26379`"),
  username: nullable("username", line.min(1).max(200)).describe(
    "User that clients log in as. Default: `default`, for clients that send only a password",
  ),
  passwordFile: nullable("password_file", resolvedPath).describe(
    "Accepted passwords, one per line. Without it, access is open and read-only",
  ),
  tls: nullable("tls", httpTls).describe("Turns on TLS, with a certificate that the clients trust"),
};
/** The Redis Sentinel endpoint of a coordinator or agent. */
export type SentinelConfig = FieldsOf<typeof sentinelKeys>;

export const sentinel = nullable("sentinel", listenerSection(sentinelKeys)).describe(
  "Serve Redis Sentinel clients",
);
