/**
 * The servers that can confirm a write to `WAIT`, and the process in which each remembers what it has received.
 * Invariant: every confirmed write has reached `waitReplicas` + 1 members, in these processes or in later ones.
 */
export type Roster = {
  readonly waitReplicas: number;
  /** By address. Includes the primary, nodes that were just removed, and replicas that are not nodes. */
  readonly members: Readonly<Record<string, RosterMember>>;
  /** The addresses under which the primary lists nodes, where they differ from the nodes' own. */
  readonly aliases?: readonly string[];
  /** The primary has worked since the abort of this failover record, so the aborts up to it have promoted no server. */
  readonly settledId?: number;
  /** The primary, if its AOF has every confirmed write even after a power loss. A smaller AOF is not the same one. */
  readonly durable?: { readonly addr: string; readonly aofBytesMin: number };
};

export type RosterMember = {
  /** Empty until the leader has examined a process at this address. */
  readonly runId: string;
  /** Its replication ID, if that is not the primary's. While it keeps that ID, it has received nothing. */
  readonly idleId?: string;
};
