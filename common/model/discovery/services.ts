/** A node that may get new traffic, as service discovery presents it. */
export type ServiceNode = {
  readonly addr: string;
  /** What its host name resolves to. Empty if it has none, or if that is unknown. */
  readonly ip: string;
  readonly weight: number;
  /** Used only when no other node is available. */
  readonly isBackup: boolean;
  /** In rotation: returned for queries by cluster. */
  readonly isActive: boolean;
  /** `isPrimary` and `isReplica` select the nodes for queries by role. */
  readonly isPrimary: boolean;
  readonly isReplica: boolean;
  /** For a loopback or Unix address, the `networkIdentity` of the host on which it is valid. Otherwise empty. */
  readonly networkIdentity: string;
  /** See `dnsTagsOf`. Without the role. Absent if there are none. */
  readonly tags?: readonly string[];
};

/** One cluster's nodes, by address. */
export type ServiceNodes = ReadonlyMap<string, ServiceNode>;

/** All clusters, including empty ones. Unchanged entries keep their object identity. */
export type Services = ReadonlyMap<string, ServiceNodes>;

export const NO_SERVICES: Services = new Map();
