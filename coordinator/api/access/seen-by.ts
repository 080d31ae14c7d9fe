import type { Grant } from "../../../common/auth/roles.js";
import { NodeRecords } from "../../state/nodes/node-records.js";
import type { ControlContext } from "../context.js";
import { hearsOf } from "./hears-of.js";

/**
 * What the control service knows, as far as it is about the clusters that somebody may see. Sentences that tell of many
 * clusters at once are written from this: what they say of others could not be taken out again.
 */
export function seenBy({ clusters }: Pick<Grant, "clusters">, context: ControlContext): ControlContext {
  if (clusters === null) return context;
  const { replica, balancers, declarations } = context;
  const { state } = replica;
  const { config, nodes, runs, events, rollouts } = state;
  const isOwn = ({ cluster }: { readonly cluster: string }): boolean => clusters.includes(cluster);
  const ownBalancers = pick(config.value.balancers, (balancer) =>
    balancer.clusters.some((name) => clusters.includes(name)),
  );
  const value = {
    clusters: pick(config.value.clusters, ({ name }) => clusters.includes(name)),
    balancers: ownBalancers,
  };
  return {
    ...context,
    replica: {
      state: {
        ...state,
        config: { ...config, value },
        nodes: NodeRecords.from([...nodes].filter(([, node]) => isOwn(node))),
        runs: new Map([...runs].filter(([, run]) => isOwn(run))),
        events: events.filter((event) => hearsOf({ clusters }, event, state)),
        rollouts: new Map([...rollouts].filter(([, { balancer }]) => Object.hasOwn(ownBalancers, balancer))),
      },
      propose: async (...wish) => replica.propose(...wish),
      onApplied: (callback) => replica.onApplied(callback),
      onReplaced: (callback) => replica.onReplaced(callback),
      readBarrier: async () => replica.readBarrier(),
    },
    balancers: {
      balancers: () => balancers.balancers().filter(({ name }) => Object.hasOwn(ownBalancers, name)),
      reload: (name) => balancers.reload(name),
    },
    declarations: { waitingOf: (agentId) => declarations.waitingOf(agentId).filter(isOwn) },
  };
}

function pick<T>(
  records: Readonly<Record<string, T>>,
  isWanted: (record: T) => boolean,
): Readonly<Record<string, T>> {
  return Object.fromEntries(Object.entries(records).filter(([, record]) => isWanted(record)));
}
