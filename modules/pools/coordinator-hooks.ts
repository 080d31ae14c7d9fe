import type { Closers } from "../../common/async/closers.js";
import type { PoolOrder } from "../../common/model/pool.js";
import type { AgentSession } from "../../coordinator/fleet/fleet.js";
import { AgentTopic } from "../../common/async/topic.js";
import type { CoordinatorCore, CoordinatorHooks } from "../../coordinator/module.js";
import type { Replica } from "../../coordinator/replica/replica.js";
import { definitionOf } from "../../coordinator/state/commands.js";
import type { StateView } from "../../coordinator/state/model.js";
import { shouldRun } from "../../coordinator/state/nodes/pool-servers.js";
import { poolConfigEffects } from "./config-effects.js";
import type { PoolAgent } from "./plan.js";
import { poolChores } from "./plan.js";
import { poolProblems, poolServerTexts } from "./pool-text.js";
import { decodePoolReports, encodePoolOrders } from "./wire.js";

export function coordinatorPoolsHooks(
  { replica, clock }: CoordinatorCore,
  closers: Closers,
): CoordinatorHooks {
  const orders = closers.own(new AgentTopic(clock, (listener) => onPoolChange(replica, listener)));
  const reports = new WeakMap<object, PoolAgent["poolServers"]>();
  const withReports = (agent: AgentSession): PoolAgent => {
    const poolServers = reports.get(agent.process);
    return poolServers === undefined ? agent : { ...agent, poolServers };
  };
  return {
    connect: (link) => {
      const { id, hello, lanes, process } = link;
      let isInvolved = hello.serverCommands.length > 0;
      const send = lanes.addFlag("poolOrders", () => {
        // Even empty orders would start the module on an agent that has nothing to do with pools.
        isInvolved ||= [...replica.state.poolServers.values()].some(({ agentId }) => agentId === id);
        if (!isInvolved) return null;
        // All coordinators apply the same log, so the agent follows the orders with the highest index.
        const value = encodePoolOrders({ index: replica.state.index, servers: ordersFor(id, replica.state) });
        return { message: { case: "poolOrders", value } };
      });
      orders.subscribe(link, send);
      send();
      return { heartbeat: ({ poolWords }) => reports.set(process, decodePoolReports(poolWords)) };
    },
    chores: (input) => poolChores({ ...input, agents: input.agents.map(withReports) }),
    problems: poolProblems,
    explainCluster: poolServerTexts,
    configEffects: poolConfigEffects,
  };
}

function onPoolChange(replica: Replica, listener: () => void): () => void {
  const subscriptions = [
    replica.onReplaced(listener),
    replica.onApplied(({ command, result }) => {
      if (command !== null && result.isAccepted && definitionOf(command).updates.includes("pools"))
        listener();
    }),
  ];
  return () => {
    for (const unsubscribe of subscriptions) unsubscribe();
  };
}

function ordersFor(agentId: string, { poolServers }: StateView): readonly PoolOrder[] {
  return [...poolServers.values()]
    .filter((server) => server.agentId === agentId && shouldRun(server))
    .map(({ id, cluster, command, isSpare, phase }) => ({
      id,
      cluster,
      command,
      isSpare,
      isReplaced: phase === "missing",
    }));
}
