/** The rules and their only exceptions. The docs state them under these names. */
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
  "replicas-rejoin",
  "honest-status",
  "wait-replicas",
  "invariants",
] as const;
export type Rule = (typeof RULES)[number];

/**
 * What the rules for safety assume.
 * - `agent-runs`: only its own agent can fence a primary that the coordinators cannot reach, or identify a restarted server.
 * - `starts-fenced`: a server that restarts without `--replicaof 127.0.0.1 0` acts before anything can stop it.
 * - `restart-keeps-data`: nothing shows how much a restarted server lacks if it has no offset.
 * - `majority-runs`: Raft elects no lasting leader among coordinators that keep pausing for over half of its timeout.
 */
export const ASSUMPTIONS = ["agent-runs", "starts-fenced", "restart-keeps-data", "majority-runs"] as const;
export type Assumption = (typeof ASSUMPTIONS)[number];

/**
 * The only reasons to be less available than Sentinel. Do not add one to make a schedule pass.
 * - `no-majority`: no majority of the coordinators runs.
 * - `unfenced-primary`: the old primary may really be accepting writes, and neither an agent nor its own settings would stop it.
 * - `no-proof`: `wait_replicas` lacks its proof.
 * - `no-data`: every reachable server is empty although the cluster had data, or lacks more than the settings allow.
 */
export const EXCEPTIONS = ["no-majority", "unfenced-primary", "no-proof", "no-data"] as const;
export type Exception = (typeof EXCEPTIONS)[number];

export type Breach = {
  readonly atMs: number;
  readonly text: string;
  /** The broken assumption or the exception that excuses this. Null: a violation. */
  readonly excuse: Assumption | Exception | null;
};
export type Finding = Breach & { readonly rule: Rule };

/** The history, with the indexes that the rules share. */
export type Evidence = {
  readonly history: History;
  /** Sentinel's run of the same schedule, if there is one. */
  readonly sentinel: History | undefined;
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
