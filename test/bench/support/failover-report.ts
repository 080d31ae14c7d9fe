/** The tables of the failover benchmark. */
import { median, textTable } from "./figures.js";
import type { FailoverSample } from "./redis-clients.js";
import type { RedisFault } from "./redis-faults.js";

export type FailoverResult = {
  readonly fault: RedisFault;
  readonly downAfterMs: number;
  readonly clusterduck: FailoverSample[];
  readonly sentinel: FailoverSample[];
};
type Column = keyof FailoverSample;

const TITLES: Readonly<Record<Column, string>> = {
  announcedMs: "announced ms",
  ioredisMs: "ioredis ms",
  haproxyMs: "HAProxy ms",
  lostWrites: "lost writes",
  twoPrimariesMs: "two primaries ms",
  refusedWrites: "refused writes",
  closedConnections: "closed connections",
  failovers: "failovers",
};
const OUTAGES = ["ioredisMs", "haproxyMs"] as const;
const HARMS = ["refusedWrites", "closedConnections", "failovers", "lostWrites"] as const;
/** With a shorter `down_after`, the operator has asked for a failover in a fault of 3 s. */
const HARMLESS_FROM_MS = 5_000;

export function failoverReport(results: readonly FailoverResult[], rounds: number): string {
  const failures = results.filter(({ fault }) => !fault.isHarmless);
  const harmless = results.filter(({ fault }) => fault.isHarmless);
  const incomplete = results
    .filter(({ clusterduck, sentinel }) => Math.min(clusterduck.length, sentinel.length) < rounds)
    .map(({ fault, downAfterMs }) => [fault.title, `${downAfterMs / 1_000} s`]);
  return [
    figuresOf("failure", failures, ["announcedMs", ...OUTAGES, "lostWrites", "twoPrimariesMs"]),
    figuresOf("harmless fault", harmless, [...HARMS, ...OUTAGES]),
    tableOf(["goal", "down_after", "measured", "at most", ""], results.flatMap(goalsOf)),
    tableOf([`fewer than ${rounds} trials were measured`, "down_after"], incomplete),
  ].join("");
}

export function harmsOf(sample: FailoverSample): number {
  return HARMS.reduce((sum, column) => sum + sample[column], 0);
}

function figuresOf(title: string, results: readonly FailoverResult[], columns: readonly Column[]): string {
  const cells = (samples: readonly FailoverSample[]): string[] =>
    columns.map((column) => {
      const values = samples.map((sample) => sample[column]).filter((value) => !Number.isNaN(value));
      if (values.length === 0) return "-";
      const partial = values.length < samples.length ? ` in ${values.length} of ${samples.length}` : "";
      return `${median(values).toFixed(0)} (${Math.max(...values).toFixed(0)})${partial}`;
    });
  return tableOf(
    [`${title}: median (worst)`, "down_after", "", ...columns.map((column) => TITLES[column])],
    results.flatMap(({ fault, downAfterMs, clusterduck, sentinel }) => [
      [fault.title, `${downAfterMs / 1_000} s`, "clusterduck", ...cells(clusterduck)],
      ["", "", "Sentinel", ...cells(sentinel)],
    ]),
  );
}

function goalsOf({ fault, downAfterMs, clusterduck, sentinel }: FailoverResult): string[][] {
  const { title, isHarmless, ratiosMax } = fault;
  const row = (what: string, value: number, goal: number, digits: number): string[] => [
    `${title}: ${what}`,
    `${downAfterMs / 1_000} s`,
    value.toFixed(digits),
    goal.toFixed(digits),
    value <= goal ? "met" : "missed",
  ];
  if (clusterduck.length === 0) return [];
  if (isHarmless && downAfterMs >= HARMLESS_FROM_MS)
    return [row("trials with any harm", clusterduck.filter((sample) => harmsOf(sample) !== 0).length, 0, 0)];
  if (ratiosMax === undefined) return [];
  return OUTAGES.map((column) => {
    const of = (samples: readonly FailoverSample[]): number =>
      median(samples.map((sample) => sample[column]));
    return row(
      `median ${TITLES[column]}, ratio to Sentinel`,
      of(clusterduck) / of(sentinel),
      ratiosMax[column],
      2,
    );
  });
}

function tableOf(header: readonly string[], rows: readonly string[][]): string {
  return rows.length === 0 ? "" : `${textTable(header, rows)}\n`;
}
