/** The wording of a fence, shared by events, notifications and both status commands. */
import type { FenceCause, FenceReport } from "../model/redis/fence.js";
import { formatOutage } from "../text/duration.js";
import { formatUtcTime } from "../text/time-format.js";
import type { NoticeText } from "./incident-text.js";

export const FENCE_CAUSE_TEXTS: Readonly<Record<FenceCause, string>> = {
  expired: "its lease expired, and its agent could not rule out the promotion of a replica",
  replaced: "the leader chose another primary",
  restarted: "it restarted, and may hold less data than the other nodes",
  external: "it started fenced, or the leader or an operator fenced it",
};

export function fenceText({ cluster, addr, reason, sinceMs, end }: FenceReport, nowMs: number): NoticeText {
  const subject = `${cluster}: the primary ${addr}`;
  const start = `${subject} was fenced at ${formatUtcTime(sinceMs, nowMs)}`;
  const why = `Reason: ${FENCE_CAUSE_TEXTS[reason]}.`;
  if (end === null)
    return { title: `${subject} is fenced`, text: `${start} and stopped accepting writes. ${why}` };
  const duration = formatOutage(end.atMs - sinceMs);
  return {
    title: `${subject} was fenced for ${duration}`,
    text: `${start}; writes resumed${end.primary === addr ? "" : ` on ${end.primary}`} after ${duration}. ${why}`,
  };
}
