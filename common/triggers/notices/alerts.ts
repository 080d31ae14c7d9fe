/** Converts notices to alerts of Alertmanager's API v2. Pure. */
import { certificateText } from "../../display/certificate-text.js";
import { callerName, incidentText } from "../../display/incident-text.js";
import { lostAgentsText } from "../../display/lost-agents-text.js";
import type { LostAgentsReport } from "../../model/lost-agents.js";
import type { IncidentReport } from "../../model/incident.js";
import { expiryDay } from "../../model/node-certificate.js";
import type { CertificateReport } from "../../model/node-certificate.js";
import { fullDiskText } from "./full-disk.js";
import type { FullDiskReport } from "./full-disk.js";
import type { Notice } from "./notice.js";

/** How long Alertmanager keeps an alert firing after it was last sent. */
export const ALERT_VALID_MS = 300_000;

/** A larger difference from the Date header is a clock offset, not rounding or latency. */
const CLOCK_TOLERANCE_MS = 2_000;

type Labels = Readonly<Record<string, string>>;

/** An alert before conversion to Alertmanager's format. Times are Unix milliseconds of our clock. */
export type Alert = {
  /** The alert's identity. It names no receiver, so that the members of an Alertmanager cluster can deduplicate it. */
  readonly labels: Labels;
  readonly annotations: Labels;
  readonly sinceMs: number;
  readonly end: { readonly expiresInMs: number } | { readonly resolvedAtMs: number };
};

/** Converts any notice to an alert. @param configured The receiver's `labels`. */
export function alertOf(notice: Notice, configured: Labels, nowMs: number): Alert {
  const { title, text, cluster, incident, failover, event, isTest } = notice;
  if (incident !== null) return incidentAlert(incident, { cluster, atMs: notice.atMs }, configured);
  if (notice.certificate !== undefined) return certificateAlert(notice.certificate, notice.atMs, configured);
  if (notice.agents !== undefined) return lostAgentsAlert(notice.agents, notice.atMs, configured);
  if (notice.disk !== undefined) return fullDiskAlert(notice.disk, notice.atMs, configured);
  // A test carries the time of the last log entry, which may be days old.
  const sinceMs = isTest ? nowMs : notice.atMs;
  const identity = isTest
    ? { event: "test" }
    : failover === undefined
      ? {
          event: event.type,
          event_index: String(event.index),
          ...(event.node === null ? {} : { node: event.node }),
        }
      : { failover: failover.id };
  return {
    // Alertmanager does not notify again for changed annotations, so a later report must differ in a label.
    labels: labelsOf(configured, { cluster }, { ...identity, reported: iso(sinceMs) }),
    annotations: { summary: title, description: text },
    sinceMs,
    end: { expiresInMs: ALERT_VALID_MS },
  };
}

/** The alert for an incident. Its labels never change. The phase "over" means resolved. */
export function incidentAlert(
  incident: IncidentReport,
  { cluster, atMs }: Pick<Notice, "cluster" | "atMs">,
  configured: Labels,
): Alert {
  const { id, phase, sinceMs, acknowledged, firstReportedMs } = incident;
  // Annotations replace the previous ones, so they describe the whole incident and not its latest change.
  const { title, text } = incidentText({ ...incident, phase: phase === "over" ? phase : "opened" }, atMs);
  return {
    labels: labelsOf(
      configured,
      { cluster, incident: id },
      firstReportedMs === undefined ? {} : { reported: iso(firstReportedMs) },
    ),
    annotations: {
      summary: title,
      description: text,
      ...(acknowledged === null ? {} : { acknowledged_by: callerName(acknowledged.by) }),
    },
    sinceMs,
    end: phase === "over" ? { resolvedAtMs: atMs } : { expiresInMs: ALERT_VALID_MS },
  };
}

/** The alert for expiring certificates. It has its own `alertname`, so a route can treat it as less urgent. */
export function certificateAlert(report: CertificateReport, atMs: number, configured: Labels): Alert {
  const { cluster, addrs, nodes, endsAtMs, sinceMs, phase } = report;
  const { title, text } = certificateText(report);
  return {
    labels: labelsOf(
      configured,
      { alertname: "ClusterduckNodeCertificateExpiring", cluster },
      {
        expires: expiryDay(endsAtMs),
        ...(nodes === 1 ? { node: addrs.join() } : {}),
        reported: iso(sinceMs),
      },
    ),
    annotations: { summary: title, description: text },
    sinceMs,
    end: phase === "resolved" ? { resolvedAtMs: atMs } : { expiresInMs: ALERT_VALID_MS },
  };
}

/** The alert for lost agents. It has no `cluster` label, because agents belong to no cluster. */
export function lostAgentsAlert(report: LostAgentsReport, atMs: number, configured: Labels): Alert {
  const { title, text } = lostAgentsText(report);
  return {
    labels: labelsOf(configured, { alertname: "ClusterduckAgentLost" }, { reported: iso(report.reportedMs) }),
    annotations: { summary: title, description: text },
    sinceMs: report.reportedMs,
    end: report.phase === "resolved" ? { resolvedAtMs: atMs } : { expiresInMs: ALERT_VALID_MS },
  };
}

function fullDiskAlert(report: FullDiskReport, atMs: number, configured: Labels): Alert {
  const { coordinator, sinceMs, phase } = report;
  const { title, text } = fullDiskText(report);
  return {
    labels: labelsOf(
      configured,
      { alertname: "ClusterduckDiskFull" },
      { coordinator, reported: iso(sinceMs) },
    ),
    annotations: { summary: title, description: text },
    sinceMs,
    end: phase === "resolved" ? { resolvedAtMs: atMs } : { expiresInMs: ALERT_VALID_MS },
  };
}

/**
 * An alert with its times on Alertmanager's clock. Alertmanager treats an `endsAt` in its future as firing and then
 * keeps the later of two ends, so a resolution that is one millisecond early would be ignored.
 * @param theirsMs From the Date header: rounded down, so never ahead of Alertmanager.
 */
export function postableAlert(
  { labels, annotations, sinceMs, end }: Alert,
  { oursMs, theirsMs }: { readonly oursMs: number; readonly theirsMs: number },
): object {
  const offsetMs = Math.abs(theirsMs - oursMs) > CLOCK_TOLERANCE_MS ? theirsMs - oursMs : 0;
  const endMs =
    "resolvedAtMs" in end ? Math.min(end.resolvedAtMs + offsetMs, theirsMs) : theirsMs + end.expiresInMs;
  // Alertmanager rejects an alert that ends before it starts.
  const startMs = Math.min(sinceMs + offsetMs, theirsMs, endMs);
  return { labels, annotations, startsAt: iso(startMs), endsAt: iso(endMs) };
}

/** `fixed` overrides configured labels. A clashing `identity` label is prefixed: routes may use the configured one. */
function labelsOf(configured: Labels, fixed: Labels, identity: Labels): Labels {
  const renamed = Object.entries(identity).map(
    ([name, value]) => [Object.hasOwn(configured, name) ? `clusterduck_${name}` : name, value] as const,
  );
  return { ...configured, alertname: "ClusterduckIncident", ...fixed, ...Object.fromEntries(renamed) };
}

function iso(atMs: number): string {
  return new Date(atMs).toISOString();
}
