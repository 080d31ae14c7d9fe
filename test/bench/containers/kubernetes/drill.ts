/** What a drill is, and how its figures are evaluated and printed. */
import type { Release } from "./release.js";
import type { Figures, Traffic } from "./traffic.js";

/** Upper limits. No drill may have two primaries. */
export type Goal = { readonly pauseMs?: number; readonly lost?: 0; readonly refused?: 0 };

export const SWITCHOVER: Goal = { pauseMs: 3_000, lost: 0 };
/** The pause is limited too, because a write that times out is not refused. */
export const UNDISTURBED: Goal = { ...SWITCHOVER, refused: 0 };

type Named = { readonly name: string; readonly title: string };

/** Runs while clients write. `run` throws if its fault did not happen. */
export type MeasuredDrill = Named & {
  readonly goal: Goal;
  /** Makes an installation for this drill alone, in an empty cluster. */
  install?(): Promise<Release>;
  /** Runs before the clients start. */
  prepare?(release: Release): Promise<void>;
  run(release: Release, traffic: Traffic): Promise<void>;
};

/** Starts with an empty cluster, and makes its own installation. It evaluates its figures itself, if it has any. */
type InstallDrill = Named & { readonly goal: null; run(): Promise<Figures | void> };

export type Drill = MeasuredDrill | InstallDrill;

export type Result = {
  readonly drill: Pick<Drill, "name" | "title" | "goal">;
  readonly figures: Figures | null;
  readonly failures: readonly string[];
};

export function missedGoals(goal: Goal, figures: Figures): readonly string[] {
  const limits = [
    ["Longest pause (ms)", figures.longestPauseMs, goal.pauseMs],
    ["Lost writes", figures.lost, goal.lost],
    ["Refused writes", figures.refused, goal.refused],
    ["Time with two primaries (ms)", figures.twoPrimariesMs, 0],
  ] as const;
  return limits.flatMap(([what, value, limit = Infinity]) => {
    if (Number.isNaN(value)) return `${what}: not measured`;
    return value <= limit ? [] : `${what}: ${Math.ceil(value)}, and the limit is ${limit}`;
  });
}

export function markdownTable(results: readonly Result[]): string {
  const header = [
    "Drill",
    "Goal",
    "Longest pause",
    "Acknowledged",
    "Refused",
    "Lost",
    "Two primaries",
    "Result",
  ];
  const rows = results.map(({ drill, figures, failures }) => [
    drill.title,
    describeGoal(drill.goal ?? {}),
    ...(figures === null ? ["", "", "", "", ""] : cellsOf(figures)),
    failures.length === 0 ? "passed" : "FAILED",
  ]);
  const widths = header.map((_, at) => Math.max(...[header, ...rows].map((row) => row[at]?.length ?? 0)));
  return [header, widths.map((width) => "-".repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(" | ")} |`)
    .join("\n");
}

function describeGoal({ pauseMs, lost, refused }: Goal): string {
  return [pauseMs && `${pauseMs / 1_000} s`, refused === 0 && "0 refused", lost === 0 && "0 lost"]
    .filter(Boolean)
    .join(", ");
}

function cellsOf({
  longestPauseMs,
  acknowledged,
  refused,
  lost,
  twoPrimariesMs,
}: Figures): readonly string[] {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;
  const counts = [acknowledged, refused, lost].map((count) => count.toLocaleString("en-US"));
  return [seconds(longestPauseMs), ...counts, twoPrimariesMs === 0 ? "never" : seconds(twoPrimariesMs)];
}
