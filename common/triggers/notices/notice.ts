import { certificateText } from "../../display/certificate-text.js";
import { failoverText, failoverTitle } from "../../display/failover-text.js";
import { fenceText } from "../../display/fence-text.js";
import { shortList, shortCause, incidentText } from "../../display/incident-text.js";
import type { FailoverReport } from "../../model/redis/failover.js";
import type { FenceReport } from "../../model/redis/fence.js";
import { lostAgentsText } from "../../display/lost-agents-text.js";
import type { LostAgentsReport } from "../../model/lost-agents.js";
import type { IncidentReport } from "../../model/incident.js";
import type { CertificateReport } from "../../model/node-certificate.js";
import { counted } from "../../text/plural.js";
import { fullDiskText } from "./full-disk.js";
import type { FullDiskReport } from "./full-disk.js";

/** The subject of an event or notice. At most one is set. */
type SubjectReports = {
  /** A completed change of the primary. */
  readonly failover?: FailoverReport;
  /** Certificates of nodes expire, or were renewed. */
  readonly certificate?: CertificateReport;
  /** The primary is or was fenced. */
  readonly fence?: FenceReport;
  /** Agents are lost, or have returned. */
  readonly agents?: LostAgentsReport;
  readonly disk?: FullDiskReport;
  /** Resolves the PagerDuty alert that this run sent for the event at this time. */
  readonly page?: { readonly run: string; readonly atMs: number };
};

/** The content of a notification, independent of the type of receiver. */
export type Notice = SubjectReports & {
  /** A short summary, such as a mail subject. */
  readonly title: string;
  /** Full sentences in plain text. */
  readonly text: string;
  readonly cluster: string;
  readonly atMs: number;
  /** The incident that the notice reports, or null. */
  readonly incident: IncidentReport | null;
  readonly isTest: boolean;
  /** Groups all notifications about one incident. Unique across installations. */
  readonly thread: string;
  /** Distinguishes events that have the same time. `index` is that of the log entry, and `node` an address. */
  readonly event: { readonly type: string; readonly index: number; readonly node: string | null };
  /** The node addresses that the text may contain. */
  readonly addrs: ReadonlySet<string>;
};

/** The fields of an action's JSON input that notifications use. */
type ActionEvent = SubjectReports & {
  readonly run: string;
  readonly type: string;
  readonly cluster: string;
  readonly index: number;
  readonly atMs: number;
  readonly activeAddrs: readonly string[];
  readonly allAddrs: readonly string[];
  readonly node: { readonly addr: string; readonly to: string; readonly cause: string } | null;
  readonly incident?: IncidentReport;
  /** The text of a test notification. */
  readonly test?: string;
};

/** Builds the notice for an event. @param input The event as JSON. */
export function noticeOf(input: string): Notice {
  const event = JSON.parse(input) as ActionEvent;
  const { type, index, node, allAddrs, incident } = event;
  const failed = incident?.clusters.flatMap(({ examples }) => examples.map(({ addr }) => addr)) ?? [];
  return {
    ...contentOf(event),
    event: { type, index, node: node?.addr ?? null },
    addrs: new Set([...allAddrs, ...failed, ...(event.certificate?.addrs ?? [])]),
  };
}

function contentOf(event: ActionEvent): Omit<Notice, "event" | "addrs"> {
  const { atMs, incident, failover, certificate, fence, agents, disk, page } = event;
  // Receivers identify an incident by the cluster in which it began, so the notice always names that one.
  const cluster = incident?.began ?? event.cluster;
  const base = { cluster, atMs, incident: null, isTest: false };
  if (failover !== undefined && event.test === undefined) {
    const title = `${failoverTitle(failover)}${titleSuffix(failover)}`;
    const text = failoverText(failover, atMs);
    const thread = `clusterduck-${cluster}-failover-${failover.id}-${failover.atMs}`;
    return { ...base, title, text, failover, thread };
  }
  if (agents !== undefined) {
    const thread = `clusterduck-agents-${agents.reportedMs}`;
    return { ...base, ...lostAgentsText(agents), agents, thread };
  }
  if (disk !== undefined) {
    const thread = `clusterduck-disk-${disk.coordinator}-${disk.sinceMs}`;
    return { ...base, ...fullDiskText(disk), disk, thread };
  }
  if (fence !== undefined) {
    const thread = `clusterduck-${cluster}-fence-${fence.id}`;
    return { ...base, ...fenceText(fence, atMs), fence, thread };
  }
  if (certificate !== undefined) {
    const thread = `clusterduck-${cluster}-certificate-${certificate.endsAtMs}-${certificate.sinceMs}`;
    return { ...base, ...certificateText(certificate), certificate, thread };
  }
  if (incident === undefined || event.test !== undefined) {
    const thread = `clusterduck-${cluster}-${(page ?? event).run}-${(page ?? event).atMs}`;
    return { ...base, ...textOf(event), isTest: event.test !== undefined, ...(page && { page }), thread };
  }
  // Two installations can use the same incident ID, so the start time makes the key unique.
  const thread = `clusterduck-${cluster}-${incident.id}-${incident.sinceMs}`;
  return { ...base, ...incidentText(incident, atMs), incident, thread };
}

/** Distinguishes a later report of the same failover from the first one. */
function titleSuffix({ lostBytes, backups }: FailoverReport): string {
  if ((lostBytes ?? 0) > 0) return " (writes were lost)";
  return backups.length > 0 ? " (a dataset was backed up)" : "";
}

function textOf(event: ActionEvent): Pick<Notice, "title" | "text"> {
  const { type, cluster, activeAddrs, allAddrs, node, test } = event;
  if (test !== undefined) return { title: `${cluster}: test notification`, text: `${test}.` };
  if (node !== null && type === "primary") {
    const title = `${node.addr} is now the primary of ${cluster}`;
    return { title, text: `${title}.` };
  }
  const nodes = counted(allAddrs.length, "node");
  if (type === "nodes") return { title: `${cluster} now has ${nodes}`, text: `${cluster} now has ${nodes}.` };
  // A throttled run carries only the last of several events, so the text also names the other nodes.
  const active = new Set(activeAddrs);
  const out = allAddrs.filter((addr) => !active.has(addr));
  const outText = out.some((addr) => addr !== node?.addr) ? ` Out of rotation: ${shortList(out)}.` : "";
  if (node !== null) {
    const title = `${node.addr} in ${cluster} is ${node.to}`;
    return { title, text: `${title}${node.cause === "" ? "" : ` (${shortCause(node.cause)})`}.${outText}` };
  }
  const title = `${cluster} now has ${active.size} of ${nodes} in rotation`;
  return { title, text: `${title}.${outText}` };
}

/** The command that the reader can run next. */
export function hintOf({ incident, failover, agents }: Notice, quote = ""): readonly string[] {
  if (agents !== undefined && agents.phase !== "resolved")
    return [`Details: ${quote}duckctl agents list${quote}`];
  if (failover !== undefined) return [`Details: ${quote}duckctl failovers show ${failover.id}${quote}`];
  const needsAck = incident !== null && incident.phase !== "over" && incident.phase !== "acknowledged";
  return needsAck ? [`To acknowledge: ${quote}duckctl incidents ack ${incident.id}${quote}`] : [];
}
