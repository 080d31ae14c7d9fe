/** Whether the schedule broke an assumption. */
import type { Write } from "../history.js";
import { SAVE_EVERY_MS, SETTINGS, STARVED_PAUSE_MAX_MS } from "../schedule.js";
import type { Host } from "../schedule.js";
import type { Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { lengthOf, periodsOf, ticks } from "./timeline.js";
import type { Period } from "./timeline.js";

/**
 * `starts-fenced`: the server restarted unfenced, and by `atMs` its agent had not had the time to fence it. A server is
 * in that state from its start until it and its agent have both run undisturbed for the reaction time.
 */
export function isUnattended({ history, timeline }: Evidence, host: Host, atMs: number): boolean {
  if (history.setup.startsFenced) return false;
  const start = timeline.downtimes(host, { untilMs: atMs }).at(-1);
  if (start === undefined) return false;
  return ticks({ fromMs: start.untilMs, untilMs: atMs - LIMITS.reactionMs }).every((fromMs) => {
    const period = { fromMs, untilMs: fromMs + LIMITS.reactionMs };
    return timeline.of(host, "agent", period).length + timeline.of(host, "redis", period).length > 0;
  });
}

/**
 * `agent-runs`: at `atMs` neither its agent nor the coordinators could have fenced a server that was replaced at
 * `replacedMs`. A starved agent is late by one pause at most.
 */
export function isUnfenceable({ timeline }: Evidence, host: Host, replacedMs: number, atMs: number): boolean {
  const period = { fromMs: atMs - LIMITS.reactionMs, untilMs: atMs };
  const mayBePaused = period.fromMs - replacedMs <= STARVED_PAUSE_MAX_MS;
  return (
    timeline.of(host, "agent", period).some(({ state }) => state !== "starved" || mayBePaused) &&
    // The coordinators may have to elect a leader first.
    !timeline.isReachable(host, { fromMs: atMs - LIMITS.aftermathMs, untilMs: atMs })
  );
}

/**
 * `agent-runs`: the periods in which the coordinators have lost a server's agent to a fault of the agent itself, so they
 * cannot rely on it. A host that loses power or freezes is no such fault: it looks like a partitioned one, whose agent fences.
 */
export function periodsWithoutAgent({ timeline, history }: Evidence, host: Host): readonly Period[] {
  const isLost = (atMs: number): boolean => !timeline.reachesMajority(host, "agent", atMs);
  return periodsOf({ fromMs: 0, untilMs: history.endMs }, isLost, LIMITS.reactionMs).flatMap(
    ({ fromMs, untilMs }) =>
      timeline
        .of(host, "agent", { fromMs: fromMs - LIMITS.reactionMs, untilMs })
        .filter(({ cause }) => ["crash", "stop", "stall"].includes(cause))
        .map((fault) => ({ fromMs: Math.max(fromMs, fault.fromMs), untilMs })),
  );
}

/** When each restart had been in sight of the agent and the coordinators for long enough. */
const identifiedMs = new WeakMap<Period, number>();

/** `agent-runs`: the server has restarted, and its agent has not told the coordinators so. */
export function isUnidentified({ timeline, history }: Evidence, host: Host, atMs: number): boolean {
  const exit = timeline.downtimes(host, { untilMs: atMs }).at(-1);
  if (exit === undefined || exit.untilMs > atMs) return false;
  if (!identifiedMs.has(exit)) {
    const isSeen = (tickMs: number): boolean =>
      timeline.runs(host, "agent", tickMs) && timeline.responds(host, tickMs);
    const seen = periodsOf({ fromMs: exit.untilMs, untilMs: history.endMs }, isSeen).find(
      (period) => lengthOf(period) >= LIMITS.reactionMs,
    );
    identifiedMs.set(exit, (seen?.fromMs ?? Infinity) + LIMITS.reactionMs);
  }
  return atMs < (identifiedMs.get(exit) ?? Infinity);
}

/**
 * `replica-known`: before the primary's last write, the server had been the primary, been down, or lagged by `max_lag`,
 * and has not replicated in sight of the coordinators for long enough since.
 */
export function isRejoining({ history, timeline, datasets }: Evidence, host: Host, last: Write): boolean {
  const acknowledged = history.writes.filter(
    ({ isAcknowledged, endedMs }) => isAcknowledged && endedMs <= last.endedMs,
  );
  const absences = acknowledged.map((write) => {
    const copy = datasets.copiesOf(write.id).find((each) => each.host === host);
    const arrivedMs = Math.min(copy?.fromMs ?? write.endedMs, last.endedMs);
    const isLate = arrivedMs - write.endedMs > SETTINGS.maxLagMs - LIMITS.reactionMs;
    return write.host === host || isLate ? arrivedMs : -Infinity;
  });
  const exits = timeline
    .downtimes(host, { untilMs: last.endedMs })
    .flatMap(({ fromMs, untilMs }) => (fromMs < last.sentMs ? untilMs : []));
  const sinceMs = [...absences, ...exits].reduce(
    (latest, each) => Math.max(latest, each),
    history.setup.primary === null ? 0 : -Infinity,
  );
  if (host === last.host || sinceMs === -Infinity) return false;
  const isInSight = (atMs: number): boolean =>
    datasets.readsOf(host).findLast(({ endedMs }) => endedMs <= atMs)?.link === "up" &&
    timeline.reachesMajority(host, "redis", atMs) &&
    timeline.reachesMajority(last.host, "redis", atMs) &&
    timeline.reachesMajority(last.host, "agent", atMs);
  return !periodsOf({ fromMs: sinceMs, untilMs: last.endedMs }, isInSight).some(
    (period) => lengthOf(period) >= LIMITS.rejoinMs,
  );
}

/**
 * `starts-fenced`: in this period the server restarted from an RDB file, saved it, and exited again. A server that starts
 * as a primary takes a new replication ID, and Redis remembers only one earlier ID.
 */
export function hasLostHistory({ history, timeline }: Evidence, host: Host, period: Period): boolean {
  const { startsFenced, persistence } = history.setup;
  const exits = timeline.downtimes(host, period);
  const hasSaved = exits.some(({ fromMs, cause }) => {
    const uptimeMs =
      fromMs - Math.max(...exits.flatMap((each) => (each.fromMs < fromMs ? each.untilMs : [])));
    return uptimeMs > 0 && uptimeMs < Infinity && (cause === "stop" || uptimeMs >= SAVE_EVERY_MS);
  });
  return !startsFenced && persistence === "rdb" && hasSaved;
}

/** `restart-keeps-data`: in this period the server restarted from an AOF. */
export function hasLostOffset({ history, timeline }: Evidence, host: Host, period: Period): boolean {
  return history.setup.persistence.startsWith("aof") && timeline.exitOf(host, period) !== undefined;
}

/** `restart-keeps-data`: the last primary was resumed from an AOF, and the server has not synced since, so they share no offset. */
export function sharesNoOffset(evidence: Evidence, host: Host, last: Write): boolean {
  const { history, timeline, datasets } = evidence;
  if (isUnattended(evidence, last.host, last.endedMs)) return false;
  const start = timeline
    .downtimes(last.host, { untilMs: last.endedMs })
    .findLast(({ untilMs }) => untilMs <= last.sentMs);
  if (host === last.host || start === undefined || !history.setup.persistence.startsWith("aof")) return false;
  return !datasets
    .readsOf(host)
    .some(({ link, sentMs }) => link === "up" && start.untilMs < sentMs && sentMs <= last.endedMs);
}
