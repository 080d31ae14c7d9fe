import { reconnectTimeMs } from "../../fleet/fleet.js";
import type { StateView } from "../../state/model.js";

/** Tracks when agents disconnected from this coordinator. Times are monotonic milliseconds. */
export class AgentAbsences {
  /** When this coordinator started. */
  readonly startedAtMs: number;
  /** When each agent disconnected. Has no entry for an agent that is connected, or has not connected yet. */
  readonly lostAtMs = new Map<string, number>();
  readonly #state: Pick<StateView, "agents">;

  constructor(state: Pick<StateView, "agents">, startedAtMs: number) {
    this.#state = state;
    this.startedAtMs = startedAtMs;
  }

  /** When all agents have had enough time to connect after this coordinator's start. */
  get allExpectedAtMs(): number {
    return this.startedAtMs + reconnectTimeMs(this.#state.agents.size);
  }
}
