/** Whether the schedule broke an assumption. */
import { STARVED_PAUSE_MAX_MS } from "../schedule.js";
import type { Host } from "../schedule.js";
import type { Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { lengthOf, periodsOf, ticks } from "./timeline.js";
import type { Period } from "./timeline.js";

/** When each restart was no longer unattended. The rules ask for every write. */
const attendedMs = new WeakMap<Period, number>();

/**
 * `starts-fenced`: the server restarted unfenced, and by `atMs` its agent had not had the time to fence it. A server is
 * in that state from its start until it and its agent have both run undisturbed for the reaction time.
 */
export function isUnattended({ history, timeline }: Evidence, host: Host, atMs: number): boolean {
  if (history.setup.startsFenced) return false;
  const start = timeline.downtimes(host, { untilMs: atMs }).at(-1);
  if (start === undefined) return false;
  if (!attendedMs.has(start)) {
    const calmMs = ticks({ fromMs: start.untilMs, untilMs: history.endMs }).find((fromMs) => {
      const period = { fromMs, untilMs: fromMs + LIMITS.reactionMs };
      return timeline.of(host, "agent", period).length + timeline.of(host, "redis", period).length === 0;
    });
    attendedMs.set(start, (calmMs ?? Infinity) + LIMITS.reactionMs);
  }
  return atMs < (attendedMs.get(start) ?? Infinity);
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

/** `restart-keeps-data`: in this period the server restarted from an AOF. */
export function hasLostOffset({ history, timeline }: Evidence, host: Host, period: Period): boolean {
  return history.setup.persistence.startsWith("aof") && timeline.exitOf(host, period) !== undefined;
}
