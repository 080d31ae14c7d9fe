/** The stored records of the configuration and its history. The rules in ../model.ts apply. */
import type { ReplicatedConfig } from "../../../common/config/model.js";

export type ConfigRecord = {
  /** The index of the entry that applied it, or 0 if there is no configuration yet. */
  readonly revision: number;
  readonly source: "file" | "api" | "none";
  /** The hash of the last configuration applied from a file, to detect whether the file has changed. */
  readonly fileHash: string;
  readonly yaml: string;
  readonly value: ReplicatedConfig;
  /** The values of secret variables that `value` contains. Absent if there are none, and in older records. */
  readonly secretValues?: readonly string[];
  /** Who applied the configuration, when and why. Absent in older records. */
  readonly origin?: ConfigOrigin;
  /** Absent unless the last applied file was in a Kubernetes volume. */
  readonly projectedFile?: ProjectedFileRecord;
};

/** The last applied version of a file that Kubernetes delivers to all coordinators. Times are Unix milliseconds. */
export type ProjectedFileRecord = {
  /** The file's own text, without changes made through the API. */
  readonly yaml: string;
  /** When the kubelet wrote it to the volume of the coordinator that applied it. */
  readonly writtenAtMs: number;
  readonly appliedAtMs: number;
  /** The latest versions, oldest first and including this one. A rollback repeats a hash under a higher ID. */
  readonly versions: readonly { readonly id: number; readonly hash: string }[];
};

export type ConfigOrigin = {
  readonly atMs: number;
  readonly by: string;
  /** The reason that the author gave. Empty if none. */
  readonly reason: string;
  /** A summary of the clusters and load balancers that it added, removed or changed. */
  readonly what: string;
};

export type FormerConfig = Omit<ConfigRecord, "fileHash" | "value" | "projectedFile">;
