/** The rules and their only exceptions. docs/redis/guarantees.md states both, under these names. */
import type { History } from "../history.js";
import type { Datasets } from "./datasets.js";
import type { Reign } from "./reigns.js";
import type { Timeline } from "./timeline.js";

export const RULES = [
  "one-writer",
  "confirmed-writes",
  "last-copy",
  "no-refusal",
  "writable-in-time",
  "honest-status",
  "wait-replicas",
] as const;
export type Rule = (typeof RULES)[number];

/**
 * - `agent-runs`: only its own agent can fence a primary that the coordinators cannot reach, or identify a restarted server.
 * - `starts-fenced`: a server that restarts without `--replicaof 127.0.0.1 0` acts before anything can stop it.
 * - `replica-known`: a primary cannot both ignore a missing replica and be replaced by it, so one that returns must be noticed.
 * - `restart-keeps-data`: nothing shows how much a restarted server lacks if it has no offset, or if the primary's data is gone.
 * - `majority-runs`: Raft elects no lasting leader among coordinators that keep pausing for over half of its timeout.
 */
export const ASSUMPTIONS = [
  "agent-runs",
  "starts-fenced",
  "replica-known",
  "restart-keeps-data",
  "majority-runs",
] as const;
export type Assumption = (typeof ASSUMPTIONS)[number];

export type Breach = {
  readonly atMs: number;
  readonly text: string;
  /** The assumption that the schedule broke, which excuses this. Null: a violation. */
  readonly excuse: Assumption | null;
};
export type Finding = Breach & { readonly rule: Rule };

/** The history, with the indexes that the rules share. */
export type Evidence = {
  readonly history: History;
  readonly timeline: Timeline;
  readonly datasets: Datasets;
  readonly reigns: readonly Reign[];
};

export function seconds(durationMs: number): string {
  return `${(durationMs / 1_000).toFixed(1)} s`;
}

export function countWrites(count: number): string {
  return count === 1 ? "1 write" : `${count} writes`;
}
