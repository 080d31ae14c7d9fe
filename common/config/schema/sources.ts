import * as z from "zod";
import { tryOr } from "../../errors.js";
import { formatAddress, nodeAddress } from "../../model/address.js";
import { Codec, byType, resolvedPath } from "./codec.js";
import type { ModelOf } from "./codec.js";
import { defaulted, key, nullable, section } from "./keys.js";
import { line, name, path } from "./values.js";

/** An IP address or a host name that clients can connect to, without a port. */
export const reachableHost = line.refine(
  (host) => tryOr(() => nodeAddress(formatAddress({ kind: "tcp", host, port: 1 })), null) !== null,
  "is not a valid host: use an IP address or a host name, without a port or brackets",
);

const socket = path.refine((text) => !text.includes("://"), "is a URL: use the path of a Unix socket");

const dockerSource = section({
  type: key("type", z.literal("docker")).describe("Labelled containers of Docker or Podman"),
  socket: defaulted("socket", new Codec(socket, resolvedPath.load), "/var/run/docker.sock").describe(
    "Unix socket of the Docker or Podman API",
  ),
  host: nullable("host", reachableHost).describe(
    "This host's address for published ports. Default: the address used to reach the coordinators",
  ),
});
export type DockerSourceConfig = ModelOf<typeof dockerSource>;

const fileSource = section({
  type: key("type", z.literal("file")).describe("A list of targets in the format of Prometheus's `file_sd`"),
  path: key("path", resolvedPath).describe("JSON or YAML file to watch. Its name may have wildcards"),
  cluster: nullable("cluster", name).describe("Cluster of the targets without a `clusterduck_cluster` label"),
});
export type FileSourceConfig = ModelOf<typeof fileSource>;

export const nodeSource = byType([dockerSource, fileSource]);
export type SourceConfig = ModelOf<typeof nodeSource>;
