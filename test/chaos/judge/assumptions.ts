/** Whether the schedule broke an assumption. */
import { STARVED_PAUSE_MAX_MS } from "../schedule.js";
import type { Host } from "../schedule.js";
import type { Evidence } from "./finding.js";
import { LIMITS } from "./limits.js";
import { periodsOf, ticks } from "./timeline.js";
import type { Period } from "./timeline.js";

/**
 * `starts-fenced`: the server restarted unfenced, and by `atMs` its agent had not had the time to fence it. A server is
 * in that state from its start until it and its agent have both run undisturbed for the reaction time.
 */
export function isUnattended({ history, timeline }: Evidence, host: Host, atMs: number): boolean {
  if (history.setup.startsFenced) return false;
  const start = timeline
    .of(host, "redis", { fromMs: -Infinity, untilMs: atMs })
    .findLast(({ state }) => state === "down");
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
  return periodsOf({ fromMs: 0, untilMs: history.endMs }, isLost, LIMITS.reactionMs).filter(({ fromMs }) =>
    timeline
      .of(host, "agent", { fromMs: fromMs - LIMITS.reactionMs, untilMs: fromMs + LIMITS.reactionMs })
      .some(({ cause }) => ["crash", "stop", "stall"].includes(cause)),
  );
}
