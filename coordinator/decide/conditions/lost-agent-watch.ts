import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { lostAgentReceivers } from "../../state/agents/lost-agents.js";
import type { Command } from "../../state/commands.js";
import { allows } from "../../state/features.js";
import type { AgentRecord, StateView } from "../../state/model.js";
import type { LostAgentsCondition } from "../../state/tier/model.js";
import { clusterConfig } from "../../state/state.js";

/** A restart or an upgrade of an agent takes less time than this. */
const WAIT_MIN_MS = 10_000;
/** A new leader reports no loss for this long: twice an agent's longest pause between connection attempts. */
const AFTER_ELECTION_MS = 20_000;
/** The minimum interval between new alerts, and between partial recoveries. */
const REPORT_EVERY_MS = 60_000;

/**
 * Decides when lost agents and their return are reported. Agents that are lost at about the same time share one
 * condition, which shrinks as they return. A later loss gets its own, so an open alert never hides it.
 */
export class LostAgentWatch {
  /** Times are Unix milliseconds. */
  #leaderSinceMs: number | null = null;
  /** When this leader first saw each unreported loss. Unlike the agent's `sinceMs`, it excludes maintenance. */
  #unreported = new Map<string, number>();
  #improvedAtMs = -Infinity;

  /** The commands to propose now. Only the leader calls it. */
  changes(state: StateView, wallMs: number): readonly Command[] {
    this.#leaderSinceMs ??= wallMs;
    if (!allows(state, "lostAgentReports")) return [];
    const open = [...state.conditions.values()].filter((each) => each.kind === "lostAgents");
    const reported = new Set(open.flatMap(({ agents }) => agents));
    const unreported = [...state.agents.values()].filter(
      (agent) => isMissed(agent) && !reported.has(agent.id),
    );
    this.#unreported = new Map(unreported.map(({ id }) => [id, this.#unreported.get(id) ?? wallMs]));
    if (open.length === 0 && unreported.length === 0) return [];

    const times = lostAgentReceivers(state).map(
      ({ cluster }) => clusterConfig(state, cluster)?.incidents ?? CONFIG_DEFAULTS.incidents,
    );
    const settleMs = times.length === 0 ? 0 : Math.min(...times.map((each) => each.settleMs));
    // Infinite without receivers.
    const waitMs = Math.max(WAIT_MIN_MS, Math.min(...times.map((each) => each.waitMs)));
    const mayOpen =
      wallMs - this.#leaderSinceMs >= AFTER_ELECTION_MS &&
      open.every(({ reportedMs }) => Math.abs(wallMs - reportedMs) >= REPORT_EVERY_MS);
    return [
      ...open.flatMap((condition) => this.#recovery(state, condition, { settleMs, wallMs })),
      ...(mayOpen ? this.#newLoss({ waitMs, wallMs }) : []),
    ].map((condition) => ({ type: "noteCondition", condition, isOver: condition.agents.length === 0 }));
  }

  /** Forgets what was pending. Call it while this coordinator is not the leader. */
  reset(): void {
    this.#leaderSinceMs = null;
    this.#unreported.clear();
  }

  #newLoss({ waitMs, wallMs }: { waitMs: number; wallMs: number }): LostAgentsCondition[] {
    const lostFor = (spanMs: number): string[] =>
      [...this.#unreported].filter(([, sinceMs]) => wallMs - sinceMs >= spanMs).map(([id]) => id);
    const agents = lostFor(waitMs).sort();
    const awaitsOthers = agents.length < this.#unreported.size && lostFor(2 * waitMs).length === 0;
    if (agents.length === 0 || awaitsOthers) return [];
    return [{ kind: "lostAgents", coordinator: "", reportedMs: Math.round(wallMs), agents }];
  }

  #recovery(
    state: StateView,
    condition: LostAgentsCondition,
    { settleMs, wallMs }: { settleMs: number; wallMs: number },
  ): LostAgentsCondition[] {
    const records = condition.agents.flatMap((id) => state.agents.get(id) ?? []);
    const agents = records.filter(isMissed).map(({ id }) => id);
    const isSettling = records.some(
      (agent) => agent.state === "connected" && wallMs - agent.sinceMs < settleMs,
    );
    if (isSettling || agents.length === condition.agents.length) return [];
    if (agents.length > 0) {
      if (wallMs - this.#improvedAtMs < REPORT_EVERY_MS) return [];
      this.#improvedAtMs = wallMs;
    }
    return [{ ...condition, agents }];
  }
}

function isMissed({ state, drain }: AgentRecord): boolean {
  return state === "lost" && drain === undefined;
}
