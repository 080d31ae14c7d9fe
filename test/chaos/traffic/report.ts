/** The totals of many traffic schedules. */
import { ENDING_RULES } from "./judge.js";
import type { TrafficJudgement } from "./judge.js";
import { MANAGED, PROXIES, spansOf } from "./schedule.js";
import type { Proxy, TrafficSchedule } from "./schedule.js";

export type TrafficResult = TrafficJudgement & { readonly schedule: TrafficSchedule };

export function trafficReport(results: readonly TrafficResult[]): string {
  const violating = (name: string): number =>
    results.filter(({ violations }) => violations.some(({ rule }) => rule === name)).length;
  const badRows = (title: string, part: readonly TrafficResult[]): (string | number)[][] => {
    const total = (proxy: Proxy): number => part.reduce((sum, { bad }) => sum + bad[proxy], 0);
    const rival = total("plain-haproxy");
    return [
      [title, ...PROXIES.map(total)],
      [
        "  relative to plain-haproxy",
        ...PROXIES.map((proxy) => (rival === 0 ? "-" : `${Math.round((100 * total(proxy)) / rival)}%`)),
      ],
    ];
  };
  const truthful = results.filter(({ schedule }) => !hasFalseAlarm(schedule));
  const rows = [
    ["", ...PROXIES],
    ["Requests", ...PROXIES.map(() => results.reduce((sum, { sent }) => sum + sent, 0))],
    ...badRows("Bad requests", results),
    [
      "  bad at every proxy",
      ...PROXIES.map(() => results.reduce((sum, each) => sum + each.badEverywhere, 0)),
    ],
    ...badRows(`In the ${truthful.length} without a false alarm`, truthful),
    ["Schedules worse than the rival", ...MANAGED.map(violating)],
    [],
    ["Schedules", results.length],
    ["  with a violation", results.filter(({ violations }) => violations.length > 0).length],
    ...ENDING_RULES.map((rule) => [`  with a false ending: ${rule}`, violating(rule)]),
  ];
  return rows
    .map(
      ([title = "", ...cells]) =>
        `${(String(title).padEnd(32) + cells.map((cell) => String(cell).padStart(15)).join("")).trimEnd()}\n`,
    )
    .join("");
}

/** Checks that fail on working servers can cost a plain HAProxy all requests, and so dominate the totals. */
function hasFalseAlarm(schedule: TrafficSchedule): boolean {
  return spansOf(schedule).some(
    (span) => span.kind === "wrongCheck" || (span.kind === "fail" && span.what === "checks"),
  );
}
