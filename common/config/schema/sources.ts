import * as z from "zod";
import { formatAddress, nodeAddress } from "../../model/address.js";
import { tryOr } from "../../errors.js";
import { line, name, path } from "./values.js";

export type SourceConfig = DockerSourceConfig | FileSourceConfig;

export type DockerSourceConfig = {
  readonly type: "docker";
  readonly socket: string;
  /** This host's address for published ports. Null: the address used to reach the coordinators. */
  readonly host: string | null;
};

export type FileSourceConfig = {
  readonly type: "file";
  readonly path: string;
  /** The cluster of targets that name none. */
  readonly cluster: string | null;
};

/** An IP address or a host name that clients can connect to, without a port. */
export const reachableHost = line.refine(
  (host) => tryOr(() => nodeAddress(formatAddress({ kind: "tcp", host, port: 1 })), null) !== null,
  { message: "is not a valid host: use an IP address or a host name, without a port or brackets" },
);

const dockerSource = z.strictObject({
  type: z.literal("docker").describe("Labelled containers of Docker or Podman"),
  socket: path
    .refine((text) => !text.includes("://"), { message: "is a URL: use the path of a Unix socket" })
    .default("/var/run/docker.sock")
    .describe("Unix socket of the Docker or Podman API"),
  host: reachableHost
    .optional()
    .describe("This host's address for published ports. Default: the address used to reach the coordinators"),
});

const fileSource = z.strictObject({
  type: z.literal("file").describe("A list of targets in the format of Prometheus's file_sd"),
  path: path.describe("JSON or YAML file to watch"),
  cluster: name.optional().describe("Cluster of the targets that have no clusterduck_cluster label"),
});

export const nodeSource = z.discriminatedUnion("type", [dockerSource, fileSource]);
