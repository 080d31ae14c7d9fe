/** Proposes the leader's housekeeping commands for agents, modules and nodes, and retries those that fail. */
import type { Clock } from "../../../common/async/clock.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Replica } from "../../replica/replica.js";
import { scanPauseMs } from "../../fleet/fleet.js";
import type { Fleet, AgentSession } from "../../fleet/fleet.js";
import type { StateView } from "../../state/model.js";
import { agentChores, nodeChores } from "../housekeeping.js";
import type { Chore } from "../../state/commands.js";
import type { AgentAbsences } from "./agent-absences.js";

export type ChoreInput = {
  readonly state: StateView;
  readonly agents: readonly AgentSession[];
  /** How long an agent has been disconnected. */
  readonly awayMs: (agentId: string) => number;
  /** The leader's Unix time. */
  readonly nowMs: number;
};

export type ChoreRunnerOptions = {
  readonly moduleChores?: (input: ChoreInput) => readonly Chore[];
  readonly replica: Replica;
  readonly fleet: Fleet;
  readonly absences: AgentAbsences;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Requests a call of `run` by this monotonic time. */
  readonly wakeAt: (atMs: number) => void;
};

/** The delay before a failed or rejected command is proposed again. */
const RETRY_MS = 2_000;
/** After all hosts restart, agents have this long to connect before their pool servers are replaced by empty ones. */
const STARTUP_GRACE_MS = 60_000;
/** How often to search for node chores, such as expired overrides and nodes to purge. */
const NODE_CHORES_MS = 1_000;
/** Multiplies the pause between rounds while nothing changes, and while the agents are connecting after a start. */
const IDLE_PAUSE_FACTOR = 4;

export class ChoreRunner {
  readonly #options: ChoreRunnerOptions;
  /** When each chore may be proposed again. Infinity while it is in flight. */
  readonly #blockedUntilMs = new Map<string, number>();
  #hasChanged = true;
  #lastRoundMs = -Infinity;
  #nodeChoresAtMs = -Infinity;

  constructor(options: ChoreRunnerOptions) {
    this.#options = options;
  }

  /** Call when the state has changed, or an agent has connected or disconnected. */
  invalidate(): void {
    this.#hasChanged = true;
  }

  /** Proposes the housekeeping commands (chores) that are due. Call it only on the leader. */
  run(): void {
    const { replica, fleet, absences, clock, wakeAt } = this.#options;
    const { state } = replica;
    const { lostAtMs, startedAtMs, allExpectedAtMs } = absences;
    const nowMs = clock.monotonicMs();
    const leaderNowMs = clock.wallMs();
    const isUrgent = this.#hasChanged && nowMs >= allExpectedAtMs;
    const dueMs = this.#lastRoundMs + scanPauseMs(state.agents.size) * (isUrgent ? 1 : IDLE_PAUSE_FACTOR);
    if (nowMs < dueMs) return wakeAt(dueMs);
    this.#lastRoundMs = nowMs;
    this.#hasChanged = false;
    const agents = fleet.sessions();
    const awayMs = (id: string): number => nowMs - (lostAtMs.get(id) ?? startedAtMs + STARTUP_GRACE_MS);
    const chores = [
      ...agentChores(state, agents, (id) => lostAtMs.get(id) ?? allExpectedAtMs, nowMs),
      ...(this.#options.moduleChores?.({ state, agents, nowMs: leaderNowMs, awayMs }) ?? []),
    ];
    if (nowMs >= this.#nodeChoresAtMs) {
      this.#nodeChoresAtMs = nowMs + NODE_CHORES_MS;
      chores.push(...nodeChores(state, leaderNowMs));
    }
    for (const [key, untilMs] of this.#blockedUntilMs) if (untilMs <= nowMs) this.#blockedUntilMs.delete(key);
    for (const chore of chores) if (!this.#blockedUntilMs.has(chore.key)) void this.#propose(chore);
  }

  async #propose({ key, command }: Chore): Promise<void> {
    const { replica, clock, logger, wakeAt } = this.#options;
    this.#blockedUntilMs.set(key, Infinity);
    let problem = "";
    try {
      const { result } = await replica.propose(command, "leader");
      if (!result.isAccepted) problem = result.message;
    } catch (thrown) {
      problem = messageOf(thrown);
    }
    if (problem === "") {
      this.#blockedUntilMs.delete(key);
      // The next chore may depend on this one.
      return wakeAt(clock.monotonicMs());
    }
    logger.warn("chore.failed", { chore: key, command: command.type, message: problem });
    this.#blockedUntilMs.set(key, clock.monotonicMs() + RETRY_MS);
  }
}
