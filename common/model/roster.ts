/**
 * The servers that can confirm a write to `WAIT`, and the process in which each remembers what it confirmed. Every write
 * that any other process has confirmed lies at or before `floor`.
 */
export type Roster = {
  /** The number of replicas that confirmed each write after `floor`. */
  readonly waitReplicas: number;
  /** An offset in the primary's replication stream. */
  readonly floor: number;
  /** By address. Includes the primary, nodes that were just removed, and replicas that are not nodes. */
  readonly members: Readonly<Record<string, RosterMember>>;
  /** The primary, if its AOF has every confirmed write even after a power loss. A smaller AOF is not the same one. */
  readonly durable?: { readonly addr: string; readonly aofBytesMin: number };
};

export type RosterMember = {
  /** Empty until the leader has examined a process at this address. */
  readonly runId: string;
  /** Its replication ID, if that is not the primary's. While it keeps that ID, it has confirmed nothing beyond `floor`. */
  readonly idleId?: string;
};
