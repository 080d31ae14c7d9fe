import type { Clock } from "../../common/async/clock.js";
import { stalledMs } from "../../common/async/deadline.js";
import { repeatEvery } from "../../common/async/repeat.js";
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
  { heartbeatsMissed }: Pick<FleetTuning, "heartbeatsMissed">,
): boolean {
  // An agent that fences a server never slows its heartbeat.
  const isExcused = nowMs < agent.mayBeSilentUntilMs && agent.guardedRunIds.length === 0;
  return isExcused || nowMs - agent.lastMessageAtMs <= heartbeatsMissed * agent.heartbeatIntervalMs;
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
  const intervalMs = tuning.heartbeatMinMs / 2;
  let lastCheckMs = clock.monotonicMs();
  return repeatEvery(clock, intervalMs, () => {
    const nowMs = clock.monotonicMs();
    const extensionMs = stalledMs(nowMs - lastCheckMs, intervalMs);
    lastCheckMs = nowMs;
    for (const agent of [...agents()]) {
      // Capped at now if a message arrived since the stall. Otherwise the next silence would be detected late.
      agent.lastMessageAtMs = Math.min(nowMs, agent.lastMessageAtMs + extensionMs);
      agent.mayBeSilentUntilMs += extensionMs;
      const silentMs = nowMs - agent.lastMessageAtMs;
      if (agent.connection === null) {
        if (silentMs > tuning.forgetAfterMs) onExpired(agent);
      } else if (!isResponsive(agent, nowMs, tuning)) {
        onSilent(agent, `it missed ${counted(tuning.heartbeatsMissed, "heartbeat")}`);
      }
    }
  });
}
