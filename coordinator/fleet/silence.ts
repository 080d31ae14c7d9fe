import type { Clock } from "../../common/async/clock.js";
import { stalledMs } from "../../common/async/deadline.js";
import { nextRoundMs } from "../../common/async/repeat.js";
import { counted } from "../../common/text/plural.js";
import type { FleetAgent } from "./agent.js";
import type { FleetTuning } from "./fleet.js";

type SilenceHandlers = {
  readonly onSilent: (agent: FleetAgent, cause: string) => void;
  /** Called for an agent that has been disconnected for `forgetAfterMs`, so that the caller can forget it. */
  readonly onExpired: (agent: FleetAgent) => void;
};

export function isResponsive(
  agent: FleetAgent,
  nowMs: number,
  tuning: Pick<FleetTuning, "heartbeatsMissed">,
): boolean {
  return nowMs <= responsiveUntilMs(agent, tuning);
}

function responsiveUntilMs(
  agent: FleetAgent,
  { heartbeatsMissed }: Pick<FleetTuning, "heartbeatsMissed">,
): number {
  // An agent that fences a server never slows its heartbeat.
  const excusedUntilMs = agent.guardedRunIds.length === 0 ? agent.mayBeSilentUntilMs : -Infinity;
  return Math.max(excusedUntilMs, agent.lastMessageAtMs + heartbeatsMissed * agent.heartbeatIntervalMs);
}

/**
 * Detects agents that miss their heartbeats. Time during which this coordinator was stalled does not count. Returns a
 * function that stops the watch.
 */
export function watchSilence(
  clock: Clock,
  tuning: FleetTuning,
  agents: () => Iterable<FleetAgent>,
  { onSilent, onExpired }: SilenceHandlers,
): () => void {
  let dueMs = nextRoundMs(clock.monotonicMs(), tuning.heartbeatMinMs);
  const check = (): void => {
    const nowMs = clock.monotonicMs();
    const extensionMs = stalledMs(nowMs - dueMs, 0);
    let earliestMs = Infinity;
    for (const agent of [...agents()]) {
      // Capped at now if a message arrived since the stall. Otherwise the next silence would be detected late.
      agent.lastMessageAtMs = Math.min(nowMs, agent.lastMessageAtMs + extensionMs);
      agent.mayBeSilentUntilMs += extensionMs;
      if (agent.connection === null) {
        if (nowMs - agent.lastMessageAtMs > tuning.forgetAfterMs) onExpired(agent);
      } else if (!isResponsive(agent, nowMs, tuning)) {
        onSilent(agent, `it missed ${counted(tuning.heartbeatsMissed, "heartbeat")}`);
      } else earliestMs = Math.min(earliestMs, responsiveUntilMs(agent, tuning));
    }
    const isClose = earliestMs - nowMs < tuning.heartbeatMinMs;
    dueMs = nextRoundMs(Math.max(nowMs, dueMs), tuning.heartbeatMinMs / (isClose ? 2 : 1));
    cancel = clock.after(Math.ceil(dueMs - nowMs), check);
  };
  let cancel = clock.after(Math.ceil(dueMs - clock.monotonicMs()), check);
  return () => cancel();
}
