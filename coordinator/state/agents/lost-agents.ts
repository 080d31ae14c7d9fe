/** The content and the receivers of notifications about lost agents. */
import type { NotifyAction } from "../../../common/config/schema/triggers/notify.js";
import type { AgentList, LostAgentsReport } from "../../../common/model/lost-agents.js";
import type { StateView } from "../model.js";
import type { LostAgentsCondition } from "../tier/model.js";
import { clusterConfig, stableJson } from "../state.js";

const NAMED_AGENTS_MAX = 10;

type LostAgentReceiver = {
  readonly cluster: string;
  readonly trigger: string;
  /** The position of `receiver` among the trigger's actions. */
  readonly action: number;
  readonly receiver: NotifyAction;
};

/** Each distinct receiver once. An agent belongs to no cluster, so a receiver runs in the first cluster that has it. */
export function lostAgentReceivers(state: Pick<StateView, "config">): readonly LostAgentReceiver[] {
  const distinct = new Map<string, LostAgentReceiver>();
  for (const cluster of Object.keys(state.config.value.clusters).sort()) {
    for (const { id: trigger, on, escalateAfterMs, actions } of clusterConfig(state, cluster)?.triggers ??
      []) {
      if (!on.includes("incident") || escalateAfterMs !== undefined) continue;
      for (const [action, receiver] of actions.entries()) {
        if (receiver.type !== "notify" || receiver.lost_agents === false) continue;
        const key = stableJson(receiver);
        if (!distinct.has(key)) distinct.set(key, { cluster, trigger, action, receiver });
      }
    }
  }
  return [...distinct.values()];
}

/** @param before The agents that were lost according to the previous report. */
export function lostAgentsReport(
  state: Pick<StateView, "agents">,
  { agents, reportedMs }: LostAgentsCondition,
  before: readonly string[] = [],
): LostAgentsReport {
  const listOf = (ids: readonly string[]): AgentList => ({
    count: ids.length,
    names: ids.slice(0, NAMED_AGENTS_MAX).map((id) => {
      const host = state.agents.get(id)?.host ?? id;
      return host === id ? id : `${id} on ${host}`;
    }),
  });
  const stillLost = new Set(agents);
  const ended = before.filter((id) => !stillLost.has(id));
  const isConnected = (id: string): boolean => state.agents.get(id)?.state === "connected";
  return {
    phase: agents.length === 0 ? "resolved" : ended.length === 0 ? "lost" : "improved",
    reportedMs,
    lost: listOf(agents),
    returned: listOf(ended.filter(isConnected)),
    dismissed: listOf(ended.filter((id) => !isConnected(id))),
  };
}
