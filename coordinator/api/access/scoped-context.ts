import type { Grant } from "../../../common/auth/roles.js";
import { NodeRecords } from "../../state/nodes/node-records.js";
import type { ControlContext } from "../context.js";
import { isEventVisible } from "./event-visibility.js";

/**
 * Restricts the context to the clusters that a caller may see. Text that covers several clusters, such as the status
 * headline, must be built from this context, because it cannot be filtered afterwards.
 */
export function scopedContext(
  { clusters }: Pick<Grant, "clusters">,
  context: ControlContext,
): ControlContext {
  if (clusters === null) return context;
  const { replica, balancers, declarations } = context;
  const { state } = replica;
  const { config, nodes, runs, events, rollouts } = state;
  const isInScope = ({ cluster }: { readonly cluster: string }): boolean => clusters.includes(cluster);
  const visibleBalancers = pick(config.value.balancers, (balancer) =>
    balancer.clusters.some((name) => clusters.includes(name)),
  );
  const value = {
    clusters: pick(config.value.clusters, ({ name }) => clusters.includes(name)),
    balancers: visibleBalancers,
  };
  return {
    ...context,
    replica: {
      state: {
        ...state,
        config: { ...config, value },
        nodes: NodeRecords.from([...nodes].filter(([, node]) => isInScope(node))),
        runs: new Map([...runs].filter(([, run]) => isInScope(run))),
        restarts: new Map([...state.restarts].filter(([, restart]) => isInScope(restart))),
        conditions: new Map(
          [...state.conditions].filter(([, each]) => !("cluster" in each) || isInScope(each)),
        ),
        events: events.filter((event) => isEventVisible({ clusters }, event, state)),
        rollouts: new Map(
          [...rollouts].filter(([, { balancer }]) => Object.hasOwn(visibleBalancers, balancer)),
        ),
      },
      propose: async (...proposal) => replica.propose(...proposal),
      onApplied: (callback) => replica.onApplied(callback),
      onReplaced: (callback) => replica.onReplaced(callback),
      readBarrier: async () => replica.readBarrier(),
    },
    balancers: {
      balancers: () => balancers.balancers().filter(({ name }) => Object.hasOwn(visibleBalancers, name)),
      reload: (name) => balancers.reload(name),
    },
    declarations: {
      waitingOf: (agentId) => declarations.waitingOf(agentId).filter(isInScope),
      sourceProblemsOf: (agentId) => declarations.sourceProblemsOf(agentId).filter(isInScope),
      effectsOf: (next) => {
        const { admitted, evicted } = declarations.effectsOf(next);
        return { admitted: admitted.filter(isInScope), evicted: evicted.filter(isInScope) };
      },
    },
  };
}

function pick<T>(
  records: Readonly<Record<string, T>>,
  isWanted: (record: T) => boolean,
): Readonly<Record<string, T>> {
  return Object.fromEntries(Object.entries(records).filter(([, record]) => isWanted(record)));
}
