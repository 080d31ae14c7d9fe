/** A node's state as the coordinators have committed it. */
export type NodeState = "unknown" | "healthy" | "degraded" | "down";

/** An operator's override, which takes precedence over the node's state. */
export type OverlayKind = "disabled" | "drain" | "maintenance" | "spare";

export type Overlay = {
  readonly kind: OverlayKind;
  readonly reason: string;
  /** When the override expires, in Unix milliseconds by the leader's clock. Null if it does not. */
  readonly untilMs: number | null;
  /** The agent id, if the override comes from draining a host. It ends when that drain ends. */
  readonly host?: string;
  /** The ID of the rolling restart that set the override, and removes it. */
  readonly restart?: string;
};

/** The replication role that a node reports. */
export type NodeRole = "primary" | "replica";

/** The kind of a node's failure, if it affects routing. `silent` and `foreign` need Redis with `failover: auto`. */
export type NodeSymptom =
  /** Down, and its check gets an error or a wrong response, so it is not merely slow. */
  | "erring"
  /** Down, and no observer can connect to it. */
  | "unreachable"
  /** A degraded primary whose only problem is that it does not respond. It keeps its traffic. */
  | "silent"
  /** A degraded replica that has lost its link or was detached. It serves reads if no other node can. */
  | "unlinked"
  /** Down, because a process that its agent has not reported responds at its address. It never gets traffic. */
  | "foreign";

/** Why a Redis server lacks the data that readers expect. */
export type ReadObjection =
  /** It has not completed a sync since it started, or since it flushed its data for one. */
  | "unsynced"
  | "syncing"
  | "loading"
  /** Its dataset does not descend from the primary's. */
  | "unrelated"
  /** A primary has accepted writes without it. */
  | "stale";

/** Whether a node gets traffic (`place`: in rotation, draining or out), and the rule that decided it. */
export type Rotation = {
  readonly place: "in" | "draining" | "out";
  readonly rule: RotationRule;
  /** When `place` last changed, in Unix milliseconds by the leader's clock. */
  readonly sinceMs: number;
};

export type Placement = Pick<Rotation, "place" | "rule">;

export type RotationRule =
  /** The node's health state alone decides. */
  | "state"
  /** Out: its failure is conclusive. */
  | "certain"
  /** Out: it is a replica that lacks the data. */
  | "data"
  /** Out: it has never been healthy. */
  | "new"
  /** An operator's override applies, or the node is a spare. */
  | "overlay"
  /** Out: healthy, but in a role that its cluster does not route to. */
  | "standby"
  /** In, although unhealthy: too few better nodes remain (the removal budget). */
  | "budget"
  /** In, although unhealthy: removals are rate-limited. Only below feature level 23. */
  | "pace"
  /** In, although unhealthy: most of the cluster is unhealthy too (panic mode). */
  | "panic"
  /** Out, although it passes its checks: its real requests fail. */
  | "requests"
  /** Out, although healthy: flap damping holds it back. */
  | "damping";

/** A node's user-defined attributes, such as weight, maxconn, cookie or backup. */
export type NodeAttributes = Readonly<Record<string, string | number | boolean>>;

export function isSameAttributes(left: NodeAttributes, right: NodeAttributes): boolean {
  if (left === right) return true;
  const names = Object.keys(right);
  return names.length === Object.keys(left).length && names.every((name) => left[name] === right[name]);
}

export type NodeRef = { readonly cluster: string; readonly addr: string };

/** `cluster/addr`. Unique, because cluster names cannot contain a slash. */
export type NodeKey = string;

export function nodeKey(node: NodeRef): NodeKey {
  return `${node.cluster}/${node.addr}`;
}

/** How a node was added. Applying a configuration file changes only `file` nodes. */
export type NodeSource = "file" | "api" | "agent";
