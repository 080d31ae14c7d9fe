import type { Clock } from "../../common/async/clock.js";
import { stalledMs } from "../../common/async/deadline.js";
import { counted } from "../../common/text/plural.js";
import type { FleetAgent } from "./agent.js";
import type { FleetTuning } from "./fleet.js";

export type SilenceHandlers = {
  readonly onSilent: (agent: FleetAgent, cause: string) => void;
  readonly onForgotten: (agent: FleetAgent) => void;
};

/** Detects agents that miss their heartbeats. Time during which this coordinator was stalled does not count. */
export class SilenceWatch {
  readonly #clock: Clock;
  readonly #tuning: FleetTuning;
  readonly #agents: () => Iterable<FleetAgent>;
  readonly #handlers: SilenceHandlers;
  readonly #intervalMs: number;
  #cancel: () => void;
  #lastCheckMs: number;

  constructor(
    clock: Clock,
    tuning: FleetTuning,
    agents: () => Iterable<FleetAgent>,
    handlers: SilenceHandlers,
  ) {
    this.#clock = clock;
    this.#tuning = tuning;
    this.#agents = agents;
    this.#handlers = handlers;
    this.#intervalMs = tuning.heartbeatMinMs / 2;
    this.#lastCheckMs = clock.monotonicMs();
    this.#cancel = clock.after(this.#intervalMs, () => this.#check());
  }

  close(): void {
    this.#cancel();
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    const extensionMs = stalledMs(nowMs - this.#lastCheckMs, this.#intervalMs);
    this.#lastCheckMs = nowMs;
    this.#cancel = this.#clock.after(this.#intervalMs, () => this.#check());
    for (const agent of [...this.#agents()]) {
      // Capped at now for an agent heard since the stall. Otherwise its next silence would be detected late.
      agent.lastHeardMs = Math.min(nowMs, agent.lastHeardMs + extensionMs);
      const silentMs = nowMs - agent.lastHeardMs;
      if (agent.connection === null) {
        if (silentMs > this.#tuning.forgetAfterMs) this.#handlers.onForgotten(agent);
      } else if (silentMs > this.#tuning.heartbeatsMissed * agent.heartbeatIntervalMs) {
        this.#handlers.onSilent(agent, `it missed ${counted(this.#tuning.heartbeatsMissed, "heartbeat")}`);
      }
    }
  }
}
