import * as z from "zod";
import { Codec, resolvedPath } from "./codec.js";
import type { ModelOf } from "./codec.js";
import { defaulted, key, nullable, optional, section } from "./keys.js";
import { certificate, privateKeyPath, resolvePem } from "./tls.js";
import { line, nonEmptyList } from "./values.js";

const ENDPOINT = /^(?:(https?):\/\/)?([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5})\/?$/;

/** Uses etcdctl's syntax, where `https://` enables TLS. */
const endpoint = line
  .refine((text) => ENDPOINT.test(text), "is not a valid endpoint: use host:port or https://host:port")
  .transform((text) => {
    const [, scheme, host = "", port = ""] = ENDPOINT.exec(text) ?? [];
    return { address: `${host}:${port}`, isTls: scheme === "https" };
  });
const endpoints = nonEmptyList(endpoint, "list the etcd endpoints as host:port");

const prefix = line.regex(/^\/[A-Za-z0-9_./-]*[A-Za-z0-9_-]$/, {
  message: "is not a valid key prefix: use one such as /clusterduck",
});

const pem = new Codec(certificate, resolvePem);
const tls = section({
  ca: nullable("ca", pem).describe("CA of etcd's certificates. Default: the system CAs"),
  cert: optional("cert", pem).describe("Client certificate for etcd"),
  key: optional("key", new Codec(privateKeyPath, resolvedPath.load)).describe("Path of the private key"),
})
  .check(({ cert, key }, report) => {
    if ((cert === undefined) !== (key === undefined))
      report([], "has only one of cert and key: set both or neither");
  })
  .map(({ cert, key, ...rest }) => ({ ...rest, own: cert && key ? { cert, key } : null }));

const etcd = section({
  endpoints: key("endpoints", endpoints).describe("Client endpoints: `host:port` or `https://host:port`"),
  tls: optional("tls", tls).describe("TLS settings for the connection to etcd"),
  user: optional("user", line.min(1).max(200)).describe("User name, if etcd requires authentication"),
  passwordFile: optional("password_file", resolvedPath).describe("File that contains the password of `user`"),
  prefix: defaulted("prefix", prefix, "/clusterduck").describe(
    "Key prefix. Each clusterduck installation needs its own",
  ),
  compacts: optional("compact", z.boolean())
    .showDefault(true)
    .describe("Compact etcd's history. Turn it off if etcd compacts automatically"),
})
  .check(({ user, password_file }, report) => {
    if ((user === undefined) !== (password_file === undefined))
      report([], "has only one of user and password_file: set both or neither");
  })
  .map(({ endpoints, tls, user, passwordFile, ...rest }) => ({
    endpoints: endpoints.map(({ address }) => address) as readonly string[],
    /** Null for plaintext. `own` is the client certificate. */
    tls: tls ?? (endpoints.some(({ isTls }) => isTls) ? { ca: null, own: null } : null),
    user: user && passwordFile ? { name: user, passwordFile } : null,
    ...rest,
  }));
export type EtcdConfig = ModelOf<typeof etcd>;

/** The external store for the coordinators' state. */
export const store = section({
  etcd: key("etcd", etcd).describe("An existing etcd, version 3.4 or later; the same for all coordinators"),
}).map(({ etcd }) => etcd);
