import * as z from "zod";
import { line, listen, path } from "./values.js";
import type { ListenConfig } from "./values.js";

/** At most one of `token` and `tokenFile` is set. With neither, the listener is on loopback. */
export type ConsulApiConfig = {
  readonly listen: ListenConfig;
  readonly token: string | null;
  readonly tokenFile: string | null;
};

/** The agent's Consul-compatible HTTP API. */
export const consulApi = z.union([
  z.literal("off"),
  z.literal(false).transform(() => "off" as const),
  listen.transform((at) => ({ listen: at, token: undefined, token_file: undefined })),
  z.strictObject({
    listen: listen.describe("Listen address: a port (loopback only), or host:port"),
    token: line
      .min(1)
      .max(1_000)
      .optional()
      .describe("The token that clients must send. A token is required beyond loopback"),
    token_file: path.optional().describe("File with the accepted tokens, one per line, instead of `token`"),
  }),
]);

export type ConsulApiEntry = z.infer<typeof consulApi>;
