/** The wording of failed client requests, shared by events, incidents, status, `explain` and the web UI. */
import type { RequestEvidence, RequestTally } from "../model/requests.js";
import { formatSpan } from "../text/duration.js";
import { counted } from "../text/plural.js";

/** `31 of 33 requests failed in 6 s` */
export function failedRequestsText({
  failed,
  requests,
  windowMs,
}: RequestTally & { readonly windowMs: number }): string {
  return `${failed} of ${counted(requests, "request")} failed in ${formatSpan(windowMs)}`;
}

export function requestEvidenceText(evidence: RequestEvidence): string {
  const { failed, requests } = evidence.peers;
  if (evidence.requests === 0)
    return `the proxies reported no requests to it in ${formatSpan(evidence.windowMs)}, while the other nodes served ${requests - failed}`;
  const comparison = requests === 0 ? "" : `, compared with ${failed} of ${requests} on the other nodes`;
  return failedRequestsText(evidence) + comparison;
}
