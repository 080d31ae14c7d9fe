import { resolvedPath } from "../codec.js";
import { listenerSection } from "../daemons.js";
import { key, nullable } from "../keys.js";
import type { FieldsOf } from "../keys.js";
import { httpTls } from "../tls.js";
import { line, listen } from "../values.js";

const sentinelKeys = {
  listen: key("listen", listen).describe("Listen address: a port, or host:port (usually 0.0.0.0:26379)"),
  username: nullable("username", line.min(1).max(200)).describe(
    "User name that clients authenticate with. Default: `default`, which matches clients that send only a password",
  ),
  passwordFile: nullable("password_file", resolvedPath).describe(
    "File with the accepted passwords, one per line. Default: read-only access without authentication",
  ),
  tls: nullable("tls", httpTls).describe("Server certificate that the clients trust. Default: no TLS"),
};
/** The Redis Sentinel endpoint of a coordinator or agent. */
export type SentinelConfig = FieldsOf<typeof sentinelKeys>;

export const sentinel = nullable("sentinel", listenerSection(sentinelKeys)).describe(
  "Redis Sentinel endpoint: a port, host:port (usually 0.0.0.0:26379), or a mapping. Default: off",
);
