/** The wording of an incident, shared by notifications, events, trigger variables and `duckctl incidents`. */
import { groupBy } from "../group-by.js";
import { formatCause } from "./cause-text.js";
import { formatSpan } from "../text/duration.js";
import type { AffectedCluster, IncidentReport, UnhealthyNode } from "../model/incident.js";
import { describeCounts } from "./node-counts.js";
import { proxySummary, withProxyFailures } from "./proxy-failure-text.js";
import { counted } from "../text/plural.js";
import { andList } from "../text/name-list.js";
import { formatUtcTime } from "../text/time-format.js";

/** The wording of a notification. */
export type NoticeText = {
  /** A short form, for a list, an email subject or a small screen. */
  readonly title: string;
  readonly text: string;
};

/** The most names in a list. A longer list ends with "and N more". */
const NAMED_MAX = 4;

/** Describes an incident in its current phase. @param nowMs Unix milliseconds. */
export function incidentText(report: IncidentReport, nowMs: number): NoticeText {
  const { phase, sinceMs, untilMs, clusters, acknowledged, aside } = report;
  const names = shortList(clusters.map(({ name }) => name));
  // Only the incident has a start time: its nodes may have failed later.
  const status = [
    ...perCluster(clusters, (cluster) =>
      withProxyFailures(cluster, clusterStatus(cluster, clusters.length > 1), "present"),
    ),
    `The incident began at ${formatUtcTime(sinceMs, nowMs)}`,
  ].join(". ");
  switch (phase) {
    case "opened":
      return { title: `${names}: ${summaryOf(clusters)}`, text: `${status}.` };
    case "worse":
      return { title: `${names}: now ${summaryOf(clusters)}`, text: `Update: ${status}.` };
    case "unacknowledged":
      return {
        title: `${names}: ${summaryOf(clusters)} (not acknowledged)`,
        text: `Not acknowledged: ${status}.`,
      };
    case "acknowledged": {
      const until =
        acknowledged?.untilMs == null
          ? ""
          : `. Escalation is paused until ${formatUtcTime(acknowledged.untilMs, nowMs)}`;
      const caller = callerName(acknowledged?.by ?? "");
      return {
        title: `${names}: acknowledged`,
        text: `${caller} acknowledged the incident in ${names}${until}.`,
      };
    }
    case "over": {
      // Not "healthy again": removing or setting aside the failed nodes also resolves an incident.
      const resolved = `resolved after ${formatSpan((untilMs ?? nowMs) - sinceMs)}`;
      const worst = perCluster(
        clusters,
        (cluster) => withProxyFailures(cluster, clusterPeak(cluster), "past"),
        "were",
      ).join("; ");
      const rest =
        aside === undefined
          ? ""
          : ` ${counted(aside, "unhealthy node is", "unhealthy nodes are")} set aside.`;
      return {
        title: `${names}: ${resolved}`,
        text: `The incident in ${names} was ${resolved}. At the worst point, ${worst}.${rest}`,
      };
    }
  }
}

/** Like `formatCause`, but drops a system error such as `(connect ECONNREFUSED 10.0.0.1:80)`. */
export function shortCause(cause: string): string {
  return formatCause(cause.replace(/ \((?:connect|read|write|getaddrinfo) E[A-Z_][^()]*\)$/, ""));
}

/** Extracts `alice` from `api:client "alice" at 10.0.0.7:50312`. */
export function callerName(by: string): string {
  return /"([^"]+)"/.exec(by)?.[1] ?? by.replace(/^api:/, "");
}

/** `a, b, c and 4 more` */
export function shortList(names: readonly string[]): string {
  return andList(names, NAMED_MAX);
}

/** `2 of 5 nodes down`, `1 of 3 nodes down, no primary` */
function summaryOf(clusters: readonly AffectedCluster[]): string {
  const total = (field: "nodes" | "lost"): number => clusters.reduce((sum, each) => sum + each[field], 0);
  const down = clusters.flatMap(({ examples }) => examples).filter(({ state }) => state === "down");
  // Only the examples have a known state: the other nodes may be degraded.
  const state = down.length === total("lost") ? "down" : "unhealthy";
  return [
    ...(total("lost") === 0 ? [] : [`${total("lost")} of ${counted(total("nodes"), "node")} ${state}`]),
    ...(clusters.some(({ lacksPrimary }) => lacksPrimary) ? ["no primary"] : []),
    ...proxySummary(clusters),
  ].join(", ");
}

function perCluster(
  clusters: readonly AffectedCluster[],
  describe: (cluster: AffectedCluster) => string,
  verb: "are" | "were" = "are",
): readonly string[] {
  if (clusters.length <= NAMED_MAX) return clusters.map(describe);
  const others = clusters.slice(NAMED_MAX - 1).map(({ name }) => name);
  return [
    ...clusters.slice(0, NAMED_MAX - 1).map(describe),
    `${others.length} more clusters ${verb} affected (${shortList(others)})`,
  ];
}

function clusterStatus(cluster: AffectedCluster, isOneOfSeveral: boolean): string {
  const { name, nodes, lost, healthy, lacksPrimary } = cluster;
  if (lost === 0) return `${name} has no healthy primary`;
  const failed = describeFailedNodes(cluster, ["is", "are"]);
  if (lost === nodes) return `${failed}. No healthy nodes remain`;
  // Records of older coordinators do not count the healthy nodes.
  const left =
    healthy === undefined
      ? `${nodes - lost} of ${nodes} nodes ${nodes - lost === 1 ? "remains" : "remain"}`
      : describeCounts({ nodes, healthy, setAside: 0 }, isOneOfSeveral ? name : undefined);
  return `${failed}. ${left}${lacksPrimary ? ". There is no healthy primary" : ""}`;
}

function clusterPeak(cluster: AffectedCluster): string {
  return cluster.lost === 0
    ? `${cluster.name} had no healthy primary`
    : describeFailedNodes(cluster, ["was", "were"]);
}

/** `A and B in web are down (refused); C is degraded (slow); 7 more nodes are unhealthy` */
function describeFailedNodes(
  { name, lost, examples }: AffectedCluster,
  [is, are]: readonly [string, string],
): string {
  const clauses = [...groupBy(examples, describeCondition)].map(([condition, nodes], at) => {
    const addrs = shortList(nodes.map(({ addr }) => addr));
    return `${addrs}${at === 0 ? ` in ${name}` : ""} ${nodes.length === 1 ? is : are} ${condition}`;
  });
  const more = lost - examples.length;
  if (more > 0) clauses.push(`${counted(more, `more node ${is}`, `more nodes ${are}`)} unhealthy`);
  return clauses.join("; ");
}

function describeCondition({ state, cause, isOutlier }: UnhealthyNode): string {
  if (isOutlier) return `failing requests (${cause})`;
  // The cause of a node that flap damping holds back describes its last successful check.
  if (state !== "down" && state !== "degraded") return "out of rotation (flapping)";
  return cause === "" ? state : `${state} (${shortCause(cause)})`;
}
