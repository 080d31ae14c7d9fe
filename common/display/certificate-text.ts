import { expiryDay } from "../model/node-certificate.js";
import type { CertificateReport } from "../model/node-certificate.js";
import type { NoticeText } from "./incident-text.js";

/** Describes a node certificate's expiry. It has no relative time, so it stays true while an alert is open. */
export function certificateText(report: CertificateReport): NoticeText {
  const { cluster, addrs, nodes, endsAtMs, sinceMs, phase } = report;
  const day = expiryDay(endsAtMs);
  const names = nodes > addrs.length ? [...addrs, `${nodes - addrs.length} more`] : addrs;
  const list = new Intl.ListFormat("en-GB").format(names);
  const owner = nodes === 1 ? list : `${nodes} nodes`;
  const subject = `The TLS certificate of ${list} in ${cluster}`;
  if (phase === "resolved")
    return {
      title: `${cluster}: certificate expiry resolved for ${owner}`,
      text: `${subject} with the expiry date ${day} was replaced or is no longer checked.`,
    };
  const verb = endsAtMs > sinceMs ? "expires" : "expired";
  return {
    title: `${cluster}: the certificate of ${owner} ${verb} on ${day}`,
    text: `${subject} ${verb} on ${day} at ${new Date(endsAtMs).toISOString().slice(11, 19)} UTC.`,
  };
}
