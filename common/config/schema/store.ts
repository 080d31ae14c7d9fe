import * as z from "zod";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { certificate, privateKeyPath } from "./tls.js";
import { line, oneOrMore, path } from "./values.js";
import type { TlsConfig } from "./tls.js";

/** An etcd cluster that stores the coordinators' state. */
export type EtcdConfig = {
  /** Client endpoints as `host:port`. */
  readonly endpoints: readonly string[];
  /** Paths or PEM text; null for plaintext. `ca` overrides the system CAs; `own` is the client certificate. */
  readonly tls: { readonly ca: string | null; readonly own: Pick<TlsConfig, "cert" | "key"> | null } | null;
  /** Null if etcd requires no authentication. */
  readonly user: { readonly name: string; readonly passwordFile: string } | null;
  readonly prefix: string;
  /** Whether clusterduck compacts etcd's history. Defaults to true. */
  readonly compacts?: boolean;
};

const ENDPOINT = /^(?:(https?):\/\/)?([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5})\/?$/;

/** Uses etcdctl's syntax, where `https://` enables TLS. */
const endpoint = line
  .refine((text) => ENDPOINT.test(text), {
    message: "is not a valid endpoint: use host:port or https://host:port",
  })
  .transform((text) => {
    const [, scheme, host = "", port = ""] = ENDPOINT.exec(text) ?? [];
    return { address: `${host}:${port}`, isTls: scheme === "https" };
  });

const etcd = z
  .strictObject({
    endpoints: oneOrMore(endpoint)
      .refine((list) => list.length > 0, { message: "is empty: list the etcd endpoints as host:port" })
      .describe("etcd client endpoints: host:port or https://host:port"),
    tls: z
      .strictObject({
        ca: certificate.optional().describe("CA of etcd's certificates. Default: the system CAs"),
        cert: certificate.optional().describe("Client certificate for etcd. Default: none"),
        key: privateKeyPath.optional().describe("Path of the private key"),
      })
      .refine(({ cert, key }) => (cert === undefined) === (key === undefined), {
        message: "has only one of cert and key: set both or neither",
      })
      .optional()
      .describe("TLS settings for the connection to etcd"),
    user: line.min(1).max(200).optional().describe("User name, if etcd requires authentication"),
    password_file: path.optional().describe("File that contains the password of `user`"),
    prefix: line
      .regex(/^\/[A-Za-z0-9_./-]*[A-Za-z0-9_-]$/, {
        message: "is not a valid key prefix: use one such as /clusterduck",
      })
      .default(CONFIG_DEFAULTS.etcd.prefix)
      .describe("Key prefix. Each clusterduck installation needs its own"),
    compact: z
      .boolean()
      .optional()
      .describe("Compact etcd's history. Set it to false if etcd compacts automatically. Default: true"),
  })
  .refine((given) => (given.user === undefined) === (given.password_file === undefined), {
    message: "has only one of user and password_file: set both or neither",
  });

/** The external store for the coordinators' state. */
export const store = z.strictObject({
  etcd: etcd.describe("Store the state in an existing etcd, version 3.4 or later"),
});

export type StoreEntry = z.infer<typeof store>;
