/** When each server accepted writes, and when none did. */
import type { History, Write } from "../history.js";
import type { Host } from "../schedule.js";
import type { Period, Timeline } from "./timeline.js";

/** An unbroken series of writes that one process acknowledged to its plain client. */
export type Reign = {
  readonly host: Host;
  readonly writes: Write[];
  readonly first: Write;
  readonly last: Write;
  /** The write that failed next. Undefined if the series lasted until the end, or the client missed a restart. */
  readonly failed: Write | undefined;
};

/** In the order of their first writes. */
export function reignsOf({ writes }: History, timeline: Timeline): readonly Reign[] {
  const reigns: Reign[] = [];
  const open = new Map<Host, { -readonly [Key in keyof Reign]: Reign[Key] }>();
  for (const write of writes.filter(({ client }) => client === "plain")) {
    const { host } = write;
    const reign = open.get(host);
    if (!write.isAcknowledged) {
      if (reign !== undefined) reign.failed = write;
      open.delete(host);
    } else if (reign !== undefined && !hasRestarted(timeline, reign.last, write)) {
      reign.writes.push(write);
      reign.last = write;
    } else {
      const next = { host, writes: [write], first: write, last: write, failed: undefined };
      open.set(host, next);
      reigns.push(next);
    }
  }
  return reigns;
}

function hasRestarted(timeline: Timeline, last: Write, next: Write): boolean {
  const between = { fromMs: last.endedMs, untilMs: next.sentMs };
  return timeline
    .downtimes(next.host, between)
    .some(({ fromMs, untilMs }) => fromMs >= last.sentMs && untilMs <= next.endedMs);
}

/** The times from each write of the application to its next one, or to the end. The first starts with the first fault. */
export function outagesOf({ servedMs, stepsMs: [firstMs = 0], endMs }: History): readonly Period[] {
  const times = [firstMs, ...servedMs.filter((atMs) => atMs > firstMs)];
  return times.map((fromMs, at) => ({ fromMs, untilMs: times[at + 1] ?? endMs }));
}

type Overlap = { readonly earlier: Reign; readonly later: Reign; readonly period: Period };

export function overlapsOf(reigns: readonly Reign[]): readonly Overlap[] {
  return reigns.flatMap((earlier, at) =>
    reigns.slice(at + 1).flatMap((later) => {
      const period = overlapOf(earlier, later);
      return period === null ? [] : [{ earlier, later, period }];
    }),
  );
}

/** The period in which two servers both accepted writes that were sent in it. */
function overlapOf(earlier: Reign, later: Reign): Period | null {
  // A stalled server may acknowledge a write that waited in its socket. That write was sent before the promotion.
  const late = earlier.writes.find(({ sentMs }) => sentMs >= later.first.endedMs);
  if (earlier.host === later.host || late === undefined) return null;
  const untilMs = Math.min(earlier.last.sentMs, later.last.endedMs);
  return { fromMs: Math.min(late.sentMs, untilMs), untilMs };
}

/** With `min-replicas-to-write`, a primary accepts its first write only when a replica has joined it. */
export function promotionMs({ reads, setup }: History, timeline: Timeline, { host, first }: Reign): number {
  if (!setup.needsReplica) return first.endedMs;
  const startedMs = timeline.downtimes(host, { untilMs: first.endedMs }).at(-1)?.untilMs ?? -Infinity;
  const earlier = reads.filter(
    (read) => read.host === host && read.endedMs >= startedMs && read.endedMs <= first.endedMs,
  );
  return earlier[earlier.findLastIndex(({ isPrimary }) => isPrimary !== true) + 1]?.endedMs ?? first.endedMs;
}
