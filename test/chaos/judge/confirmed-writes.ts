/** Rule 2: no write that `WAIT 1` confirmed is lost if a server that holds it responds to the coordinators within `down_after`. */
import type { Write } from "../history.js";
import { SETTINGS, waitCommand } from "../schedule.js";
import type { Host } from "../schedule.js";
import { hasLostOffset, isUnattended, isUnidentified } from "./assumptions.js";
import { countWrites } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { promotionMs } from "./reigns.js";
import type { Reign } from "./reigns.js";
import { lengthOf, periodsOf } from "./timeline.js";

/** Each lost write counts against the first later primary from whose dataset the final one descends. */
export function judgeConfirmedWrites(evidence: Evidence): readonly Breach[] {
  const { timeline, reigns } = evidence;
  const isInUse = inUseAtEnd(evidence);
  // Of two concurrent writers, one has to lose its writes. Rule 1 reports them.
  const hadRival = ({ host, endedMs }: Write): boolean =>
    reigns.some(
      (each) => each.host !== host && each.first.endedMs <= endedMs && endedMs <= each.last.endedMs,
    );
  const unexplained = new Set(lostConfirmedWrites(evidence).filter((write) => !hadRival(write)));
  return reigns
    .filter(({ first }) => isInUse(first.id))
    .flatMap((reign): readonly Breach[] => {
      const { host, first } = reign;
      const missing = [...unexplained].filter(({ endedMs }) => endedMs <= first.sentMs);
      for (const write of missing) unexplained.delete(write);
      if (missing.length === 0) return [];
      const [best] = timeline.servers
        .filter((holder) => holder !== host)
        .map((holder) => ({
          holder,
          count: countAvailable(evidence, holder, missing, reign),
          excuse: excuseOf(evidence, holder, reign, missing),
        }))
        .filter(({ count }) => count > 0)
        .sort(
          (left, right) =>
            Number(left.excuse !== null) - Number(right.excuse !== null) || right.count - left.count,
        );
      if (best === undefined) return [];
      const text = `${host} became the primary without ${countWrites(best.count)} that ${waitCommand(evidence.history.setup)} had confirmed and ${best.holder} held`;
      return [{ atMs: first.endedMs, text, excuse: best.excuse }];
    });
}

function excuseOf(
  evidence: Evidence,
  holder: Host,
  { first }: Reign,
  missing: readonly Write[],
): Breach["excuse"] {
  const isStray = (write: Write): boolean => isUnattended(evidence, write.host, write.endedMs);
  if (isStray(first) || missing.every(isStray)) return "starts-fenced";
  const untilMs = first.endedMs + SETTINGS.downAfterMs;
  if (hasLostOffset(evidence, holder, { fromMs: missing[0]?.endedMs ?? 0, untilMs }))
    return "restart-keeps-data";
  return isUnidentified(evidence, holder, untilMs) || isUnidentified(evidence, holder, first.endedMs)
    ? "agent-runs"
    : null;
}

export function lostConfirmedWrites(evidence: Evidence): readonly Write[] {
  const isInUse = inUseAtEnd(evidence);
  return evidence.history.writes.filter(({ id, isConfirmed }) => isConfirmed && !isInUse(id));
}

/** Whether the last primary has a write at the end. If it has lost its own last write, or was never read, any copy counts. */
function inUseAtEnd({ history, datasets, reigns }: Evidence): (id: number) => boolean {
  const last = history.writes.findLast(({ isAcknowledged }) => isAcknowledged);
  const reign = reigns.findLast(({ host }) => host === last?.host);
  const wasRead = reign === undefined || datasets.nextRead(reign.host, reign.first.sentMs) !== undefined;
  if (last === undefined || !wasRead || !datasets.endsWith(last.host, last.id))
    return (id) => datasets.isKept(id);
  return (id) => datasets.endsWith(last.host, id);
}

/** How many of the writes a server offered at the promotion, or after a silence that was shorter than `down_after`. */
function countAvailable(evidence: Evidence, holder: Host, writes: readonly Write[], reign: Reign): number {
  const { timeline, datasets, history } = evidence;
  const { reactionMs } = LIMITS;
  const promotedMs = promotionMs(history, timeline, reign);
  const around = { fromMs: promotedMs - SETTINGS.downAfterMs, untilMs: promotedMs + SETTINGS.downAfterMs };
  const responsive = periodsOf(around, (atMs) => timeline.responds(holder, atMs)).filter(
    (period) => lengthOf(period) >= reactionMs,
  );
  const before = responsive.findLast(({ fromMs }) => fromMs <= promotedMs - reactionMs);
  const deadlineMs = Math.max(
    promotedMs,
    Math.min(promotedMs, before?.untilMs ?? -Infinity) + SETTINGS.downAfterMs,
  );
  const all = datasets.readsOf(holder);
  // The last read before the promotion shows what the server had at it, unless the server may have flushed since.
  const previous = all.findLast(({ endedMs }) => endedMs < promotedMs);
  const firstMs = history.setup.disklessLoad === "flush-before-load" ? promotedMs : (previous?.endedMs ?? 0);
  // A server that responded throughout did not offer the writes that reached it only after the promotion.
  const next = all.find(({ sentMs }) => sentMs >= promotedMs && sentMs <= (before?.untilMs ?? -Infinity));
  const lastMs = Math.min(next?.endedMs ?? Infinity, deadlineMs + reactionMs);
  const reads = all.filter(
    ({ endedMs }) =>
      endedMs >= firstMs &&
      endedMs <= lastMs &&
      responsive.some(
        ({ fromMs, untilMs }) =>
          fromMs <= endedMs && Math.max(endedMs, promotedMs) <= untilMs && fromMs + reactionMs <= deadlineMs,
      ),
  );
  return writes.filter(({ id }) => reads.some((read) => datasets.shows(read, id))).length;
}
