/** Traffic schedules and runs as text. */
import { seconds } from "../judge/finding.js";
import type { ClientRequest, TrafficRun } from "./history.js";
import { isBad } from "./judge.js";
import { PROXIES } from "./schedule.js";
import type { Span, TrafficFault, TrafficSchedule } from "./schedule.js";

export function describeTrafficSchedule({ setup, faults }: TrafficSchedule): readonly string[] {
  const { servers, loadPercent, leader, triggerMs } = setup;
  return [
    `servers on ${servers.join(" ")} at ${loadPercent}% load, leader on ${leader}, the trigger takes ${seconds(triggerMs)}`,
    ...faults.flatMap((fault, at) => {
      const { atMs, durationMs, flapMs, isOmitted } = fault;
      const flaps = flapMs === undefined ? "" : `, on and off every ${seconds(flapMs)}`;
      const lasts = durationMs === "lasting" ? durationMs : `for ${seconds(durationMs)}`;
      return isOmitted ? [] : [`${at + 1}. at ${seconds(atMs)}: ${describeAction(fault)}${flaps}, ${lasts}`];
    }),
  ];
}

export function describeAction(action: TrafficFault | Span): string {
  const hosts = action.hosts.join(" ");
  switch (action.kind) {
    case "fail":
      return `${action.what} fail on ${hosts}`;
    case "overload":
      return `${action.loadPercent}% load on ${hosts}`;
    case "poison":
      return "requests that every server drops";
    case "cut":
      return `cut ${action.peers.join(" ")} ${{ in: "->", both: "<->", server: "-> server on" }[action.scope]} ${hosts}`;
    case "powerLoss":
      return `power loss of ${hosts}`;
    case "fullDisk":
      return `full disk on ${hosts}`;
    case "proxyRestart":
      return "crash all proxies";
    case "deploy":
      return `${action.rounds} x rolling restart of ${hosts}`;
    case "nodes":
      return `configure the nodes ${hosts} with port ${action.port}`;
    case "wrongCheck":
      return "configure a wrong check";
    case "settings":
      return "configure new proxy settings";
    case "restore":
      return "restore a snapshot";
    default:
      return `${action.kind} ${action.program} on ${hosts}`;
  }
}

/** One row of requests per second, between the faults and events. */
export function describeTimeline({ history, events }: TrafficRun): readonly string[] {
  const bySecond: ClientRequest[][] = [];
  for (const request of history.requests) (bySecond[Math.floor(request.sentMs / 1_000)] ??= []).push(request);
  const rows = bySecond.flatMap((requests, second) => [
    [`${second}`, ...PROXIES.map((name) => describeRequests(requests.filter(({ proxy }) => proxy === name)))],
  ]);
  const table = [["second", ...PROXIES], ...rows];
  const widthOf = (column: number): number => Math.max(...table.map((row) => row[column]?.length ?? 0));
  const [heading = "", ...lines] = table.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widthOf(column)))
      .join(" | ")
      .trimEnd(),
  );
  return [
    "Each cell has the hosts that served good requests, and then the bad requests as COUNT*OUTCOME@HOST.",
    heading,
    ...inTimeOrder([...lines, ...events]),
    ...(history.ending.status?.problems ?? []).map((problem) => `PROBLEM at the end: ${problem}`),
  ];
}

export function inTimeOrder(lines: readonly string[]): readonly string[] {
  return lines.toSorted((left, right) => Number.parseFloat(left) - Number.parseFloat(right));
}

function describeRequests(requests: readonly ClientRequest[]): string {
  const serving = new Set(requests.filter((each) => !isBad(each)).map(({ server }) => server?.slice(1)));
  const bad = requests
    .filter(isBad)
    .map(
      ({ outcome, server }) => (outcome === "200" ? "slow" : outcome) + (server === null ? "" : `@${server}`),
    );
  const counts = [...new Set(bad)]
    .sort()
    .map((kind) => `${bad.filter((each) => each === kind).length}*${kind}`);
  return [[...serving].sort().join("") || "-", ...counts].join(" ");
}
