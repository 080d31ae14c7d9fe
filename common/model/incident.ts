import type { NodeState } from "./node.js";

/** Why somebody is told of an incident. */
export type IncidentPhase =
  | "opened"
  /** More is lost than was told, or nobody is left. */
  | "worse"
  /** For a while nobody has said that they look after it. */
  | "unacknowledged"
  | "acknowledged"
  | "over";

/** How a cluster stands. Nodes that operators have set aside do not count. */
export type Casualty = {
  readonly name: string;
  readonly nodes: number;
  /** Of these, how many are not well, or kept out for having failed too often. */
  readonly lost: number;
  /** Of `nodes`, as the status counts them. Absent in older records. */
  readonly healthy?: number;
  /** The first few of those. */
  readonly examples: readonly LostNode[];
  /** Its nodes say who replicates from whom, and nobody takes writes. */
  readonly lacksPrimary: boolean;
};

export type LostNode = { readonly addr: string; readonly state: NodeState; readonly cause: string };

/** Somebody looks after it. `untilMs`: Unix milliseconds; null: until it is over. */
export type Acknowledgement = {
  readonly by: string;
  readonly atMs: number;
  readonly untilMs: number | null;
};

/** What an action is told of an incident. Times in Unix milliseconds. */
export type IncidentNews = {
  readonly id: string;
  readonly phase: IncidentPhase;
  readonly sinceMs: number;
  /** Since when all is well; null: something is not. */
  readonly untilMs: number | null;
  /** As they stand, those that are not well; when it is over, as each stood at its worst. */
  readonly clusters: readonly [Casualty, ...Casualty[]];
  readonly acknowledged: Acknowledgement | null;
  /** The cluster that it began with, also where that is well or gone by now; absent in older records. */
  readonly began?: string;
  /** When its first message was created. Unlike the id, it differs between installations. Absent in older records. */
  readonly firstReportedMs?: number;
  /** When it is over: how many nodes are not well, and do not count because operators have set them aside. Left out: none. */
  readonly aside?: number;
};
