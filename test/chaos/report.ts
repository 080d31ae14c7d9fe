/** The totals of many schedules, for clusterduck and for what it is compared with. */
import { describeHarm } from "./describe.js";
import { ASSUMPTIONS, EXCEPTIONS, RULES, seconds } from "./judge/finding.js";
import type { Harm, Judgement } from "./judge/judge.js";

export type Result = {
  readonly seed: number;
  readonly clusterduck: Judgement;
  /** clusterduck without `wait_replicas`. */
  readonly settingOff?: Judgement;
  readonly sentinel?: Judgement;
};

/**
 * Sentinel did better if clusterduck's harm exceeds this. Smaller differences are chance: the two sides write for different
 * times before the first fault, each connection has one write in flight, and timers fire up to a second apart.
 */
const TIE_LIMITS: Readonly<Record<keyof Harm, (sentinel: number) => number>> = {
  confirmedLost: (writes) => 2 * writes,
  destroyed: (writes) => 2 * writes + 2,
  twoWritersMs: (durationMs) => durationMs + 100,
  outageMs: (durationMs) => durationMs + 1_000,
};
const HARM_NAMES: Readonly<Record<keyof Harm, string>> = {
  confirmedLost: "confirmed writes lost",
  destroyed: "writes destroyed",
  twoWritersMs: "two writers",
  outageMs: "longest outage",
};

export function report(results: readonly Result[], waitReplicas: number | null): string {
  const sentinel = results.flatMap((result) => result.sentinel ?? []);
  const columns = Object.entries({
    clusterduck: results.map(({ clusterduck }) => clusterduck),
    "setting off": results.flatMap((result) => result.settingOff ?? []),
    Sentinel: sentinel,
  }).filter(([, side], at) => at === 0 || side.length > 0);
  const sides = columns.map(([, side]) => side);
  const row = (title: string, cell: (side: readonly Judgement[]) => string | number): string[] => [
    title,
    ...sides.map((side) => String(cell(side))),
  ];
  const count = (title: string, matches: (each: Judgement) => boolean): string[] =>
    row(title, (side) => side.filter(matches).length);
  const sum = (side: readonly Judgement[], value: (each: Judgement) => number): number =>
    side.reduce((total, each) => total + value(each), 0);
  const lostRows = (title: string, value: (each: Judgement) => number): string[][] => [
    row(title, (side) => sum(side, value)),
    count("    in schedules", (each) => value(each) > 0),
  ];
  const unwritableMs = (side: readonly Judgement[]): number => sum(side, (each) => each.unwritableMs);
  const waitRows = [
    ...lostRows("  lost despite a survivor", ({ losses }) => losses.despiteSurvivor),
    ...lostRows("  lost after an unfenced start", ({ losses }) => losses.afterUnfencedStart),
    ...lostRows("  lost without a survivor", ({ losses }) => losses.withoutSurvivor),
    row("Time without a primary", (side) => seconds(unwritableMs(side))),
    row("  mean per schedule", (side) => seconds(unwritableMs(side) / Math.max(1, side.length))),
    row("  longest outage", (side) =>
      seconds(side.reduce((longest, { harm }) => Math.max(longest, harm.outageMs), 0)),
    ),
  ];
  const rows = [
    ["", ...columns.map(([name]) => name)],
    count("Schedules", () => true),
    count("  with a violation", ({ violations }) => violations.length > 0),
    ...RULES.filter((rule) => rule !== "wait-replicas" || waitReplicas !== null).map((rule) =>
      count(`    ${rule}`, ({ violations }) => violations.some((each) => each.rule === rule)),
    ),
    ...[...ASSUMPTIONS, ...EXCEPTIONS].map((name) =>
      count(`  excused by ${name}`, ({ excused }) => excused.some(({ excuse }) => excuse === name)),
    ),
    count("Ended waiting for an operator", ({ endsWaiting }) => endsWaiting),
    row("Failovers and switchovers", (side) => sum(side, ({ failovers }) => failovers)),
    row("Writes acknowledged", (side) => sum(side, ({ acknowledged }) => acknowledged)),
    row("  destroyed", (side) => sum(side, ({ harm }) => harm.destroyed)),
    row(`Writes confirmed by WAIT ${waitReplicas ?? 1}`, (side) => sum(side, ({ confirmed }) => confirmed)),
    ...(waitReplicas === null
      ? [row("  lost", (side) => sum(side, ({ harm }) => harm.confirmedLost))]
      : waitRows),
    row("Time with two writers", (side) => seconds(sum(side, ({ harm }) => harm.twoWritersMs))),
    row("Sum of the longest outages", (side) => seconds(sum(side, ({ harm }) => harm.outageMs))),
  ];
  const table = rows.map(
    ([title = "", ...cells]) => title.padEnd(32) + cells.map((cell) => cell.padStart(13)).join(""),
  );
  const leads = results.flatMap(describeSentinelLead);
  const heading = leads.length > 0 ? "Sentinel did better in:" : "Sentinel did better in no schedule.";
  return [
    ...table,
    "The totals include losses and outages that the rules permit.",
    ...describeMeanOutage(results),
    ...(sentinel.length > 0 ? ["", heading, ...leads] : []),
    "",
  ].join("\n");
}

/** With two writers, Sentinel's application may have no outage because it writes to the wrong one. */
function describeMeanOutage(results: readonly Result[]): readonly string[] {
  const fair = results.filter(({ sentinel }) => sentinel?.harm.twoWritersMs === 0);
  const isExcepted = ({ clusterduck }: Result): boolean =>
    clusterduck.excused.some(({ excuse }) => EXCEPTIONS.some((each) => each === excuse));
  const describe = (title: string, some: readonly Result[]): readonly string[] => {
    const mean = (side: "clusterduck" | "sentinel"): string =>
      seconds(some.reduce((sum, result) => sum + (result[side]?.harm.outageMs ?? 0), 0) / some.length);
    const figures = `clusterduck ${mean("clusterduck")}, Sentinel ${mean("sentinel")}`;
    return some.length === 0 ? [] : [`${title} (${some.length} of ${results.length} schedules): ${figures}.`];
  };
  return [
    ...describe("Mean longest outage where Sentinel had one writer throughout", fair),
    ...describe(
      "  and no exception applied",
      fair.filter((result) => !isExcepted(result)),
    ),
  ];
}

/** Lists a schedule if Sentinel caused less harm of any one kind, even if it caused more of another. */
function describeSentinelLead({ seed, clusterduck, sentinel }: Result): readonly string[] {
  if (sentinel === undefined) return [];
  const kinds = (Object.keys(TIE_LIMITS) as (keyof Harm)[]).filter(
    (kind) => clusterduck.harm[kind] > TIE_LIMITS[kind](sentinel.harm[kind]),
  );
  if (kinds.length === 0) return [];
  return [
    `  seed ${seed}: ${kinds.map((kind) => HARM_NAMES[kind]).join(", ")}`,
    `    clusterduck: ${describeHarm(clusterduck.harm)}`,
    `    Sentinel:    ${describeHarm(sentinel.harm)}`,
  ];
}
