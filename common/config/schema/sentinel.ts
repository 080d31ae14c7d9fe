import * as z from "zod";
import { httpTls } from "./tls.js";
import { line, listen, path } from "./values.js";
import type { TlsConfig } from "./tls.js";
import type { ListenConfig } from "./values.js";

/** The Redis Sentinel endpoint of a coordinator or agent. */
export type SentinelConfig = {
  readonly listen: ListenConfig;
  /** The user name that clients authenticate with. Null for Redis's `default` user. */
  readonly username: string | null;
  /** Absolute path; one password per line. If null, clients get read-only access without authentication. */
  readonly passwordFile: string | null;
  /** Absolute paths. Null for plaintext. */
  readonly tls: Pick<TlsConfig, "cert" | "key"> | null;
};

/** The Redis Sentinel endpoint of a coordinator or agent. */
export const sentinel = z.union([
  z.literal("off"),
  z.literal(false).transform(() => "off" as const),
  listen.transform((at) => ({
    listen: at,
    username: undefined,
    password_file: undefined,
    tls: undefined,
  })),
  z.strictObject({
    listen: listen.describe("Listen address: a port, or host:port (usually 0.0.0.0:26379)"),
    username: line
      .min(1)
      .max(200)
      .optional()
      .describe(
        "User name that clients authenticate with. Default: `default`, which matches clients that send only a password",
      ),
    password_file: path
      .optional()
      .describe(
        "File with the accepted passwords, one per line. Default: read-only access without authentication",
      ),
    tls: httpTls.optional().describe("Server certificate that the clients trust. Default: no TLS"),
  }),
]);

export type SentinelEntry = z.infer<typeof sentinel>;
